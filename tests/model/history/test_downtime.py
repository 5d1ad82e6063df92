"""The journal shows how long qlop's actions interrupted a guest."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.action.verb import Verb
from qlop.model.guest.impact import Impact
from qlop.model.history.downtime import interruptions, usual_downtimes
from qlop.model.history.records import Finished, JournalRecord, Outcome
from qlop.model.ids import ActionId, GuestName
from tests.reporting.render import worlds

WEB = GuestName("web")


def done(
    verb: Verb,
    begin_s: float,
    took_s: float,
    *,
    outcome: Outcome = Outcome.SUCCEEDED,
    impact: Impact = Impact.NONE,
) -> tuple[JournalRecord, ...]:
    """Return the records of an action on a guest."""
    at = worlds.NOW + timedelta(seconds=begin_s)
    action = ActionId(f"{verb.value}/{begin_s}")
    intended = replace(
        worlds.INTENDED, at=at, action=action, verb=verb, subject=WEB, impact=impact
    )
    end = at + timedelta(seconds=took_s)
    return intended, Finished(at=end, action=action, attempt=intended.attempt, outcome=outcome)


@pytest.mark.parametrize(
    ("records", "seconds"),
    [
        pytest.param(done(Verb.REBOOT, 0, 40), [40], id="reboot"),
        pytest.param(
            (*done(Verb.SHUTDOWN, 0, 20), *done(Verb.CONFIGURE, 25, 1), *done(Verb.START, 30, 9)),
            [39],
            id="shutdown-until-start",
        ),
        pytest.param(done(Verb.START, 0, 9), [], id="guest-was-stopped-before"),
        pytest.param(done(Verb.SHUTDOWN, 0, 9), [], id="not-started-yet"),
        pytest.param(done(Verb.REBOOT, 0, 40, outcome=Outcome.FAILED), [], id="failed"),
        pytest.param(done(Verb.MIGRATE, 0, 40, impact=Impact.HOT), [], id="live-migration"),
        pytest.param(done(Verb.MIGRATE, 0, 40, impact=Impact.DOWNTIME), [40], id="restart"),
        pytest.param(done(Verb.REBOOT, 0, -5), [0], id="clock-set-back"),
    ],
)
def test_interruption_is_measured(records: tuple[JournalRecord, ...], seconds: list[int]) -> None:
    assert [one.duration.total_seconds() for one in interruptions(records)] == seconds


def test_usual_downtime_is_the_median_of_the_last_ones() -> None:
    durations = (500, 500, 500, 30, 40, 50, 20, 900)
    records = [
        record
        for number, took_s in enumerate(durations)
        for record in done(Verb.REBOOT, number * 1000, took_s)
    ]

    assert usual_downtimes(records) == {WEB: timedelta(seconds=40)}


@pytest.mark.parametrize(
    ("verb", "without_effect", "then", "seconds"),
    [
        (Verb.REBOOT, True, Verb.START, [500]),
        (Verb.REBOOT, True, Verb.REBOOT, [20]),
        (Verb.REBOOT, False, Verb.START, []),
        (Verb.RESIZE, True, Verb.START, []),
    ],
)
def test_reboot_that_left_its_guest_off_counts_until_the_start(
    verb, without_effect, then, seconds
):
    intended, failed = done(verb, 0, 130, outcome=Outcome.FAILED)
    records = (intended, replace(failed, without_effect=without_effect), *done(then, 480, 20))

    assert [found.duration.total_seconds() for found in interruptions(records)] == seconds
