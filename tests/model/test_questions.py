"""Each field of ``Questions`` is joined and compared."""

from dataclasses import fields, replace

import pytest

from qlop.model.plan.questions import NONE, Questions

EXAMPLES = {frozenset: frozenset({1}), bool: True, str: "ani"}


@pytest.mark.parametrize("field", fields(Questions), ids=lambda field: field.name)
def test_each_question_is_kept_and_needs_its_answer(field):
    hint = "make it a frozenset, bool or str that is empty by default"
    assert type(field.default) in EXAMPLES, hint
    assert not field.default, hint
    asked = replace(NONE, **{field.name: EXAMPLES[type(field.default)]})

    assert NONE.joined(asked) == asked.joined(NONE) == asked.joined(asked) == asked
    assert asked.is_answered_by(replace(asked))
    assert NONE.is_answered_by(asked)
    assert not asked.is_answered_by(NONE)


def test_sets_are_united_and_the_first_name_stays():
    one, other = Questions(vmids=frozenset({1})), Questions(vmids=frozenset({2}))
    ani, budi = Questions(past_of="ani"), Questions(past_of="budi")

    assert one.joined(other) == Questions(vmids=frozenset({1, 2}))
    assert one.is_answered_by(one.joined(other))
    assert not one.joined(other).is_answered_by(one)
    assert ani.joined(budi) == ani
    assert not ani.is_answered_by(budi)
