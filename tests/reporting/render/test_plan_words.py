"""The summaries of plans and reports count like with like, and say what they mean."""

import pytest

from qlop.model.features.drain import NodeFailure, UnplacedGuest
from qlop.model.ids import NodeName, VmId
from qlop.model.outcomes.key_outcome import KeyOutcome, TakesEffect
from qlop.model.plan.preview import nodes_no_worse
from qlop.model.subject import Subject, SubjectKind
from qlop.reporting.render import subject_tally
from qlop.reporting.render.outcomes import meaning_text


def test_guests_and_files_are_counted_apart():
    guests = ["web-1", "web-2"]
    files = ["image/local:iso/a.iso", "file/web-1/etc/motd"]

    assert subject_tally.text([*files, *guests]) == "2 guests and 2 files"
    assert subject_tally.with_verb(guests[:1], "wait") == "1 guest waits"


def test_replaced_guest_is_counted_as_a_guest():
    guests = ["web-1", "web-2@10001"]

    assert subject_tally.with_verb(guests, "wait") == "2 guests wait"


@pytest.mark.parametrize("kind", [kind for kind in SubjectKind if kind is not SubjectKind.GUEST])
def test_nothing_else_is_counted_as_a_guest(kind):
    subjects = [str(Subject(kind, "a")), "web"]

    assert subject_tally.text(subjects).startswith("1 guest and 1 ")


def test_summary_begins_with_the_guests_that_keep_an_old_key():
    def outcome(guest: str, result: TakesEffect) -> KeyOutcome:
        return KeyOutcome(guest=guest, key="cloudInit.sshKeys", outcome=result)

    kept = [outcome(guest, TakesEffect.NEW_GUEST_ONLY) for guest in ("erp", "lis")]

    assert meaning_text([outcome("dns", TakesEffect.NO_EFFECT), *kept]) == (
        "erp, lis still accept their old SSH keys; dns does not get the change of cloudInit.sshKeys"
    )


def failure(*names: str) -> list[NodeFailure]:
    guests = (UnplacedGuest(name=name, vmid=VmId(100), message="", remedy="") for name in names)
    return [NodeFailure(node=NodeName("pve3"), unplaced=tuple(guests))]


@pytest.mark.parametrize(
    ("before", "after", "edited", "is_standing"),
    [
        (failure("pharmacy"), failure("pharmacy"), ["wiki"], True),
        (failure("pharmacy"), failure("pharmacy"), ["pharmacy"], False),
        (failure("pharmacy"), failure("pharmacy", "lis"), ["wiki"], False),
        (failure(), failure("pharmacy"), ["wiki"], False),
        ([], failure("pharmacy"), ["wiki"], False),
    ],
)
def test_lack_of_room_is_told_if_the_edit_touches_it(before, after, edited, is_standing):
    assert bool([*nodes_no_worse(before, after, edited)]) is is_standing
