"""A person learns when another silence outlasts the one that was just given or revoked."""

from datetime import timedelta

import pytest

from qlop.cycle.command_rules import silence_ends
from qlop.model.orders.orders import EVERYTHING, Silence
from tests import builders as b


def silence(name, start_hours, end_hours):
    return Silence(
        id=name,
        at=b.NOW,
        by="siti",
        reason="",
        since=b.NOW + timedelta(hours=start_hours),
        until=b.NOW + timedelta(hours=end_hours),
        scope=EVERYTHING,
    )


OWN = silence("own", 0, 2)


def notes(named, stored, **silences_by_guest):
    covered = [{"name": name, "silences": ids} for name, ids in silences_by_guest.items()]
    return list(silence_ends.notes([named], stored, covered, b.NOW))


@pytest.mark.parametrize(
    "other",
    [silence("other", 0, 5), silence("other", 1, 5), silence("other", 2, 5)],
    ids=["from-the-start", "overlapping", "adjoining"],
)
def test_longer_silence_is_named_with_its_end_and_its_command(other):
    (note,) = notes(OWN, [other, OWN], web=["own", "other"])

    assert note.startswith("The outages of web stay silenced until 2026-11-24 13:00 UTC")
    assert note.endswith("To end it: `qlop revoke other`.")


@pytest.mark.parametrize(
    "other", [silence("other", 0, 1), silence("other", 3, 5)], ids=["shorter", "after-a-gap"]
)
def test_silence_that_does_not_delay_the_messages_gets_no_note(other):
    assert notes(OWN, [OWN, other], web=["own", "other"]) == []


def test_note_names_only_the_guests_with_both_silences():
    both = ["own", "other"]
    stored = [OWN, silence("other", 0, 5)]

    (note,) = notes(OWN, stored, web=both, db=both, lab=["own"], mail=["other"])

    assert [name for name in ("web", "db", "lab", "mail") if name in note] == ["web", "db"]


def test_chain_of_silences_ends_with_the_last_one():
    stored = [silence("third", 4, 8), silence("second", 1, 5), OWN]

    (note,) = notes(OWN, stored, web=["own", "second", "third"])

    assert "until 2026-11-24 16:00 UTC, by order third" in note


def test_planned_silence_is_compared_from_its_own_start():
    planned = silence("own", 3, 4)

    (note,) = notes(planned, [planned, silence("other", 2, 5)], web=["own", "other"])

    assert "by order other" in note


def test_revoked_silence_gets_a_note_only_if_another_one_is_in_force():
    (note,) = notes(OWN, [silence("other", 0, 1)], web=["own", "other"])

    assert "until 2026-11-24 09:00 UTC, by order other" in note
    assert notes(OWN, [silence("other", 1, 5)], web=["own", "other"]) == []
