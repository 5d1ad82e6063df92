"""Measure what the plans for the failure of each node cost, and how long they delay other work.

The daemon's clock skips idle time, but counts CPU time. So it shows delays as an idle machine would.
"""

import asyncio
import gc
import time
from typing import Any, NamedTuple, override

from qlop.cli.start import DAEMON_GC_THRESHOLD
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.site_restore import Rehearsal, RehearsalSteps
from qlop.model.status.event import Event, EventKind
from qlop.recovery.site_restore.rehearsal import rehearse
from qlop.upkeep.background import in_background
from qlop.watch.risks.run.kept_rehearsal import PAUSE_PER_GUEST, at_once
from tests.virtual_time import VirtualTimeLoop, now_s
from tests.watch.risks.large_site import FIRST, LargeSite, large_spec

SIZES = (250, 2500)
TICK_S = 0.02
SETTLE_S = 100


class _WorkingLoop(VirtualTimeLoop):
    def __init__(self) -> None:
        self._began_s = time.process_time()
        super().__init__()

    @override
    def time(self) -> float:
        return super().time() + time.process_time() - self._began_s


class _Planner:
    """Rehearses while it is on. Otherwise it returns ``rows``, which costs nothing."""

    def __init__(self) -> None:
        self.is_on = self.is_working = False
        self.rows: Rehearsal = {}

    def __call__(self, source: PlanInput, cycle: Plan | None) -> RehearsalSteps:
        if self.is_on:
            self.is_working = True
            self.rows = yield from rehearse(source, cycle)
            self.is_working = False
        return self.rows


class _Waits(NamedTuple):
    loop_s: float
    """The longest wait for the event loop, which renews the lease and serves the page."""
    start_s: float
    """The longest time from a noticed crash to the start."""


def measure(*sizes: int) -> list[dict[str, Any]]:
    """Return a row for each size. ``growth`` compares its CPU time with that of the first size."""
    gc.set_threshold(DAEMON_GC_THRESHOLD)
    rows = []
    for guests in sizes or SIZES:
        with asyncio.Runner(loop_factory=_WorkingLoop) as runner:
            rows.append(runner.run(_measure(guests)))
    wanted = "under 1 s more than without, growth 15 for ten times the guests"
    return [{**row, "growth": row["cpu_s"] / rows[0]["cpu_s"], "wanted": wanted} for row in rows]


async def _measure(guests: int) -> dict[str, Any]:
    planner = _Planner()
    site = LargeSite(large_spec(guests), days=7, planner=planner)
    async with site.running():
        await asyncio.sleep(SETTLE_S * 1.5)
        last = site.runner.last
        assert last is not None
        assert last.inputs is not None
        began_s = time.process_time()
        planner.rows = at_once(rehearse(last.inputs, last.plan))
        cpu_s = time.process_time() - began_s
        assert sum(not row.stays for row in planner.rows.values()) == guests
        await asyncio.sleep(guests * PAUSE_PER_GUEST.total_seconds())
        without = await _two_crashes(site, planner, FIRST + 1)
        planner.is_on = True
        beside = await _two_crashes(site, planner, FIRST + 3)
    assert not site.errors, site.errors
    return {
        "guests": guests,
        "cpu_s": cpu_s,
        "loop_s": beside.loop_s,
        "loop_without_s": without.loop_s,
        "start_s": beside.start_s,
        "start_without_s": without.start_s,
    }


async def _two_crashes(site: LargeSite, planner: _Planner, vmid: int) -> _Waits:
    """Crash a guest, which begins a rehearsal, and then another one."""
    waits = []

    async def tick() -> None:
        while True:
            due_s = now_s() + TICK_S
            await asyncio.sleep(TICK_S)
            waits.append(now_s() - due_s)

    async with in_background(tick()):
        first_s = await _start_s(site, vmid)
        assert planner.is_working == planner.is_on
        second_s = await _start_s(site, vmid + 1)
        await asyncio.sleep(SETTLE_S)
    return _Waits(loop_s=max(waits), start_s=max(first_s, second_s))


async def _start_s(site: LargeSite, vmid: int) -> float:
    started = asyncio.Event()

    def note(event: Event) -> None:
        if event.kind is EventKind.ACTION_STARTED and f"start g{vmid}" in event.message:
            started.set()

    site.on_event, crashed_s = note, now_s()
    site.crash(vmid)
    await asyncio.wait_for(started.wait(), SETTLE_S)
    return now_s() - crashed_s
