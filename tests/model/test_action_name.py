"""An id names its action. An order can have any text as its id."""

import pytest

from qlop.model.action.action_id import action_name, does
from qlop.model.action.verb import Verb
from qlop.model.action.verb_words import infinitive
from qlop.model.subject import SubjectKind


@pytest.mark.parametrize(
    ("action", "subject", "verb"),
    [
        ("web/start/abc", "web", Verb.START),
        ("image/pve1/add/remove/abc", "image/pve1/add", Verb.REMOVE),
        ("web/of-a-newer-version/abc", "web", None),
        ("abc", "", None),
    ],
)
def test_id_has_a_subject_a_verb_and_a_fingerprint(action, subject, verb):
    name = action_name(action)

    assert (name.subject, name.verb, name.fingerprint) == (subject, verb, "abc")


def test_guest_with_the_name_of_a_kind_is_no_object():
    assert does("ha/vm:100/remove/abc", Verb.REMOVE, SubjectKind.HA_RESOURCE)
    assert not does("ha/remove/abc", Verb.REMOVE, SubjectKind.HA_RESOURCE)


@pytest.mark.parametrize(
    ("action", "words"),
    [
        ("web/start/abc", "start the guest"),
        ("web/write-file/abc", "write a file in the guest"),
        ("ha/ct:10001/edit/abc", "change HA resource ct:10001"),
        ("web/defragment/abc", "defragment the guest"),
    ],
)
def test_id_says_in_words_what_its_action_does(action: str, words: str) -> None:
    assert infinitive(action) == words
