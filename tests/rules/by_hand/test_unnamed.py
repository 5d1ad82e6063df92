"""A setting that no manifest names is a person's change, unless qlop may have written it."""

from dataclasses import replace

import pytest

from qlop.cycle.planner import planner
from qlop.model.history.by_hand import Watched
from qlop.model.plan.keeping import Writing
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.by_hand import detection, unnamed
from tests import builders as b

KEEPS = replace(b.ALLOW_ALL_CHANGES, asks_by_hand=True, keeps_by_hand=True)


def inputs_with(declared: dict[str, str], present: dict[str, str]):
    want = b.desired_guest(change_policy=KEEPS, options=declared)
    guest = b.guest(config=b.config(b.mark(), options=present))
    source = b.plan_input(b.desired(want), b.observed(guest))
    return replace(source, writing=Writing(refusal="")), want, guest


def record_before_a_write_of_tags() -> Watched:
    source, want, guest = inputs_with({}, {})
    known = detection.watch(PlanBuilder(source), want, guest)
    source, _, _ = inputs_with({"tags": "prod"}, {})
    source = replace(source, history=replace(source.history, watched={guest.vmid: known}))
    (record,) = planner.plan(source).seen.watched
    return record


@pytest.mark.parametrize(
    ("present", "by_hand"),
    [
        pytest.param({"protection": "1"}, {"protection"}, id="another-option"),
        pytest.param({"tags": "prod"}, set(), id="the-written-option"),
        pytest.param({"ciupgrade": "0"}, set(), id="sent-with-a-write"),
    ],
)
def test_write_of_qlop_hides_only_its_own_options(present, by_hand):
    source, want, guest = inputs_with({}, present)
    before = record_before_a_write_of_tags()

    assert unnamed.earlier_values(PlanBuilder(source), want, guest, before).keys() == by_hand


def test_older_record_of_a_write_hides_all_options():
    source, want, guest = inputs_with({}, {"protection": "1"})
    before = replace(record_before_a_write_of_tags(), expected={unnamed.WATCHED: "*"})

    assert unnamed.earlier_values(PlanBuilder(source), want, guest, before) == {}
