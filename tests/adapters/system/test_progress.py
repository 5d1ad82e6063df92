"""Work without progress is cancelled or reported, and a wait with a reason is not."""

import asyncio

import pytest

from qlop.adapters.system import progress
from qlop.model import bugs
from qlop.upkeep.background import Hangs, in_background
from tests import virtual_time

HOUR_S = 3600


def end_of(work, *, changes=False, may_rest=True) -> tuple[str, bool]:
    """Return how the work has ended, and whether it was ever reported."""
    hangs, reported = Hangs(), []

    async def main() -> str:
        progress.WATCHES.set(hangs.watches)
        async with in_background(hangs.run(lambda: reported.extend(hangs.overdue))):
            try:
                async with progress.watched(bugs.CYCLE, changes=changes, may_rest=may_rest):
                    await work()
            except progress.HangError as error:
                return f"cancelled in {bugs.origin_of(error).frames[-2][2]}"
        return "done"

    return virtual_time.run(main()), bool(reported)


async def sleeps():
    await asyncio.sleep(HOUR_S)


async def asks_for_ever():
    while True:
        with progress.waiting():
            await asyncio.sleep(0.1)


async def has_a_resting_subtask():
    async with in_background(rests()):
        await asyncio.sleep(HOUR_S)


async def rests():
    await progress.rest(asyncio.sleep(HOUR_S))


async def works_in_pieces():
    for _ in range(60):
        await asyncio.sleep(60)
        progress.made()


async def waits_for_slow_answers():
    async def ask():
        async with progress.within(HOUR_S):
            await asyncio.sleep(HOUR_S / 2)

    await asyncio.gather(ask(), ask())


async def waits_for_its_turn():
    turns = progress.Turns(0)
    asyncio.get_running_loop().call_later(HOUR_S, turns.release)
    await turns.acquire()


async def is_paused():
    virtual_time.pause_process(HOUR_S)
    await asyncio.sleep(30)


async def begins_changes():
    progress.begin_changes()
    await asyncio.sleep(HOUR_S)


@pytest.mark.parametrize("work", [sleeps, asks_for_ever, has_a_resting_subtask])
def test_hang_is_cancelled_and_names_its_place(work):
    assert end_of(work) == (f"cancelled in {work.__name__}", False)


@pytest.mark.parametrize(
    "work", [rests, works_in_pieces, waits_for_slow_answers, waits_for_its_turn, is_paused]
)
def test_delay_with_a_reason_is_no_hang(work):
    assert end_of(work) == ("done", False)


@pytest.mark.parametrize(("work", "changes"), [(sleeps, True), (begins_changes, False)])
def test_work_that_changes_something_is_only_reported(work, changes):
    assert end_of(work, changes=changes) == ("done", True)


def test_sleep_is_no_progress_for_a_cycle():
    assert end_of(rests, may_rest=False) == ("cancelled in rest", False)


def test_cycle_that_only_waits_for_answers_is_not_slow_for_ever():
    hangs = Hangs()

    async def main() -> list[bool]:
        progress.WATCHES.set(hangs.watches)
        found = []
        async with in_background(hangs.run(lambda: None)), progress.watched(bugs.CYCLE):
            for seconds in (600, HOUR_S):
                with progress.waiting():
                    await asyncio.sleep(seconds)
                found.append(hangs.is_slow(bugs.CYCLE))
        return found

    assert virtual_time.run(main()) == [True, False]
