"""After a window with work, one message says what was done and what is left."""

from dataclasses import replace

import pytest

from qlop.features.software.show import round_news
from qlop.model.action.verb import Verb
from qlop.model.features.software import PatchedGuest, PatchRound, PatchState
from qlop.model.history.deed import Deed
from qlop.model.plan.nights import Nights, ScheduledChange
from qlop.model.status.window_work import WindowWork
from qlop.model.times.windows import Opening
from qlop.model.verdict import Converged, Held, Hold
from qlop.reporting.problems import window_news
from tests.adapters.journal.records import at, finished, intended
from tests.reporting.render import worlds

TONIGHT = Opening(name="night", since=at(60), until=at(120))
TOMORROW = Opening(name="night", since=at(1500), until=at(1560))
OLD_REBOOT = intended(10, Verb.REBOOT, subject="db", fingerprint="old")
REBOOT = intended(61, Verb.REBOOT, subject="db")
RECORDS = (OLD_REBOOT, finished(15, OLD_REBOOT), REBOOT, finished(61.5, REBOOT))
DEEDS = (
    Deed(at=at(15), subject="db", service="db", what="moved"),
    Deed(at=at(61.5), subject="db", service="db", what="rebooted"),
)
DONE = "Done: db (rebooted, down for 30s)."
CURRENT = PatchedGuest(name="web", vmid=101, state=PatchState.CURRENT)
NIGHTLY_ROUND = PatchRound(opened_at=at(60), next_at=at(1500), guests=(CURRENT,))


def guest(name, reason=None, **more):
    verdict = Held(reason=reason, message=f"{reason.value}.") if reason else Converged()
    return replace(worlds.subject(name, 101 + len(name), verdict), **more)


def cycle(minute, *guests, opening=None, **more):
    """Return a status in which each guest with a hold waits for ``opening``."""
    waiting = (each.name for each in guests if opening and not each.is_ready)
    nights = Nights(
        changes=tuple(ScheduledChange(guest=name, opening=opening) for name in waiting)
    )
    return replace(
        worlds.STATUS, at=at(minute), subjects=guests, nights=nights, deeds=DEEDS, **more
    )


def messages(*cycles):
    """Return each message with the minute of the first cycle that has it."""
    work = WindowWork()
    told = {}
    for status in cycles:
        work = window_news.followed(work, status, lambda _: RECORDS)
        for problem in round_news.problems(replace(status, last_window=work.last)):
            told.setdefault(problem.key, (status.at, problem.title, *problem.details))
    return [*told.values()]


BY_DAY = cycle(0, guest("db", Hold.WINDOW), guest("wiki", Hold.WINDOW), opening=TONIGHT)


@pytest.mark.parametrize(
    ("wiki", "opening", "counts", "line"),
    [
        (guest("wiki", Hold.WINDOW), TOMORROW, "1 left", "Left: wiki. qlop goes on at 2026-11-25 05:00 UTC."),
        (guest("wiki", Hold.FUSE), None, "1 left", "Left: wiki. fuse."),
    ],
)  # fmt: skip
def test_message_comes_once_after_the_window(wiki, opening, counts, line):
    later = (cycle(minute, guest("db"), wiki, opening=opening) for minute in (119, 120, 121))

    told = messages(BY_DAY, *later)

    assert told == [(at(120), f"Maintenance window: {counts}, 1 done.", line, DONE)]


@pytest.mark.parametrize(
    "before",
    [
        pytest.param(cycle(30, guest("db"), guest("wiki")), id="made-by-day"),
        pytest.param(cycle(30, guest("db", Hold.APPROVAL)), id="approval-withdrawn"),
    ],
)
def test_window_without_work_has_no_message(before):
    assert messages(BY_DAY, before, cycle(120, guest("db"), guest("wiki"))) == []


def test_change_that_is_reverted_in_the_window_is_no_work():
    assert messages(BY_DAY, cycle(120, guest("wiki"))) == []


def test_end_of_a_suspension_is_no_window():
    suspended = cycle(0, guest("db", Hold.SUSPENDED), opening=replace(TONIGHT, name=""))

    assert messages(suspended, cycle(120, guest("db"))) == []


@pytest.mark.parametrize(
    "before",
    [
        pytest.param([BY_DAY, cycle(59, guest("db", Hold.LOCKED))], id="backup-hides-the-change"),
        pytest.param([cycle(0, guest("db", Hold.SUSPENDED), opening=TONIGHT)], id="suspended"),
        pytest.param(
            [cycle(0, guest("db", Hold.WINDOW), opening=replace(TONIGHT, name=""))], id="approved"
        ),
    ],
)
def test_work_is_told_however_it_has_waited(before):
    assert messages(*before, cycle(120, guest("db")))[0][2:] == (DONE,)


@pytest.mark.parametrize(("back", "told_at"), [(125, 125), (140, 130)])
def test_message_waits_ten_minutes_for_a_busy_guest(back, told_at):
    busy = worlds.subject("db", 101, Converged(), in_flight=True)
    later = (
        cycle(minute, busy if minute < back else guest("db")) for minute in (120, 125, 130, 140)
    )

    assert [message[0] for message in messages(BY_DAY, *later)] == [at(told_at)]


def test_round_of_patching_in_the_same_window_shares_the_message():
    busy = worlds.subject("db", 101, Converged(), in_flight=True)
    ended = replace(NIGHTLY_ROUND, ended_at=at(125))

    told = messages(
        BY_DAY,
        cycle(120, guest("db"), patching=NIGHTLY_ROUND),
        cycle(125, busy, patching=ended),
        cycle(1500, guest("db"), patching=replace(NIGHTLY_ROUND, opened_at=at(1500))),
    )

    title = "Patching: 1 up to date. Other changes: 1 done."
    assert told == [(at(125), title, DONE, "Up to date: web.")]


@pytest.mark.parametrize(
    "times", [{"ended_at": at(100)}, {"opened_at": at(120)}, {"opened_at": None}]
)
def test_round_of_another_window_does_not_delay_the_message(times):
    after = cycle(120, guest("db"), patching=replace(NIGHTLY_ROUND, **times))

    assert messages(BY_DAY, after) == [(at(120), "Maintenance window: 1 done.", DONE)]
