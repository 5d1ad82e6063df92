"""Cycles run at intervals and on request, also after a failed cycle."""

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from itertools import pairwise
from typing import override

import pytest
from structlog.testing import capture_logs

from qlop.adapters.pve.reads.limits import WantedReads
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.controller.loop import MIN_GAP, Loop, Triggers
from qlop.cycle.planner import planner
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import Power
from qlop.model.history.records import JournalRecord
from qlop.model.observed.state import Observed
from tests import builders as b
from tests.cycle.controller.fake_parts import FakeObserver, Setup

WANT = b.desired(b.desired_guest())
ON = b.observed(b.guest())


class VirtualClock:
    """A clock that shows the time of the event loop."""

    def now(self) -> datetime:
        return b.NOW + timedelta(seconds=asyncio.get_running_loop().time())

    async def sleep(self, span: timedelta) -> None:
        await asyncio.sleep(span.total_seconds())


@dataclass(slots=True)
class FixedIds:
    """Ids with a given jitter."""

    value: float = 0.5

    def cycle_id(self) -> str:
        return "cycle"

    def jitter(self) -> float:
        return self.value


class FailingObserver(FakeObserver):
    """Fails in the first and third observation, as with a bug."""

    @override
    async def observe(self, wanted: WantedReads) -> Observed:
        self.interests.append(wanted)
        if len(self.interests) in {1, 3}:
            raise ZeroDivisionError
        return self.observations[0]


class WaitingObserver(FakeObserver):
    """Waits for an answer that never comes."""

    @override
    async def observe(self, wanted: WantedReads) -> Observed:
        await asyncio.Event().wait()
        raise AssertionError("there is no answer")


@dataclass(slots=True)
class LoopSetup:
    """A loop, and the times of its cycles."""

    desired: Desired | None = WANT
    jitter: float = 0.5
    observer: FakeObserver | None = None
    interval: timedelta | None = None
    observation: Observed = ON
    records: Sequence[JournalRecord] = ()
    cycles: list[float] = field(default_factory=list)
    errors: list[Exception] = field(default_factory=list)
    setup: Setup = field(init=False)
    loop: Loop = field(init=False)

    def __post_init__(self) -> None:
        self.setup = Setup(self.desired, [self.observation], list(self.records))
        self.setup.cycle_runner = replace(self.setup.cycle_runner, clock=VirtualClock())
        if self.observer is not None:
            self.setup.cycle_runner = replace(self.setup.cycle_runner, observer=self.observer)
        self.loop = Loop(
            cycle_runner=self.setup.cycle_runner,
            triggers=Triggers(),
            clock=VirtualClock(),
            ids=FixedIds(self.jitter),
            on_cycle=self._note,
            on_error=self.errors.append,
            interval=self.interval,
        )

    def _note(self, _: CycleResult, took_s: float) -> None:
        assert took_s == 0.0
        self.cycles.append(round(asyncio.get_running_loop().time(), 3))

    async def run_for(self, seconds: float) -> list[float]:
        async with asyncio.TaskGroup() as group:
            group.create_task(self.loop.run())
            await asyncio.sleep(seconds)
            self.loop.stop()
        return self.cycles


@pytest.mark.parametrize(
    ("case", "cycles"),
    [
        pytest.param(LoopSetup(), [0, 15.1, 30.2, 45.3], id="interval-of-the-manifest"),
        pytest.param(LoopSetup(jitter=0.0), [0, 13.6, 27.2, 40.8, 54.4], id="shortest-interval"),
        pytest.param(LoopSetup(jitter=1.0), [0, 16.6, 33.2, 49.8], id="longest-interval"),
        pytest.param(
            LoopSetup(interval=timedelta(seconds=20)),
            [0, 20.1, 40.2],
            id="interval-of-the-settings",
        ),
        pytest.param(LoopSetup(desired=None), [0, 15.1, 30.2, 45.3], id="without-manifests"),
    ],
)
async def test_cycles_run_at_intervals(case: LoopSetup, cycles: list[float]) -> None:
    assert await case.run_for(55) == cycles


async def test_waiting_cycle_is_cancelled_when_the_loop_stops() -> None:
    case = LoopSetup(observer=WaitingObserver([ON]))

    assert await case.run_for(1) == []
    assert asyncio.get_running_loop().time() == 1
    assert case.errors == []


async def test_many_requests_lead_to_one_cycle() -> None:
    case = LoopSetup()

    async def request() -> None:
        await asyncio.sleep(5)
        for _ in range(50):
            case.loop.triggers.request_cycle()

    async with asyncio.TaskGroup() as group:
        group.create_task(request())
        group.create_task(case.run_for(10))

    assert case.cycles == [0, 5]


async def test_cycles_have_a_minimum_distance_despite_constant_requests() -> None:
    case = LoopSetup()

    async def request() -> None:
        while True:
            case.loop.triggers.request_cycle()
            await asyncio.sleep(0.001)

    async with asyncio.TaskGroup() as group:
        requesting = group.create_task(request())
        cycles = await case.run_for(1)
        requesting.cancel()

    gaps = [after - before for before, after in pairwise(cycles)]
    assert min(gaps) >= MIN_GAP.total_seconds() - 1e-6
    assert 5 <= len(cycles) <= 11


async def test_manifests_are_read_at_start_every_minute_and_on_request() -> None:
    case = LoopSetup()

    async def request() -> None:
        await asyncio.sleep(20)
        case.loop.triggers.request_read()

    async with asyncio.TaskGroup() as group:
        group.create_task(request())
        group.create_task(case.run_for(100))

    assert case.setup.manifests.read == 3


async def test_manifests_are_read_again_after_a_failed_cycle() -> None:
    case = LoopSetup(observer=FailingObserver([ON]))

    cycles = await case.run_for(50)

    assert [type(error) for error in case.errors] == [ZeroDivisionError, ZeroDivisionError]
    assert cycles == [15.1, 45.3]
    assert case.setup.manifests.read == 2


async def test_cycle_runs_at_the_end_of_a_backoff() -> None:
    off = b.observed(b.guest(power=Power.STOPPED))
    start = planner.plan(b.plan_input(WANT, off)).actions[0].id
    failed: list[JournalRecord] = [
        b.intended(action=start),
        b.finished(action=start, succeeded=False),
    ]
    case = LoopSetup(observation=off, records=failed)

    # The interval is 15 s, and 10 s after its failure the start may be tried again.
    assert await case.run_for(11) == [0, 10]
    assert case.setup.executor.started == [start]


async def test_loop_ends_at_once_when_it_is_stopped() -> None:
    case = LoopSetup()

    assert await case.run_for(3) == [0]
    assert asyncio.get_running_loop().time() == 3


async def test_error_while_a_result_is_published_does_not_end_the_loop() -> None:
    case = LoopSetup()

    def publish(_result: CycleResult, _took_s: float) -> None:
        raise OverflowError

    case.loop.on_cycle = publish
    await case.run_for(20)

    assert [type(error) for error in case.errors] == [OverflowError, OverflowError]


def reasons_in(lines):
    return [line["reasons"] for line in lines if line["event"] == "cycle begins"]


async def test_debug_log_says_why_each_cycle_ran(caplog):
    caplog.set_level(logging.DEBUG, "qlop")
    case = LoopSetup()
    case.loop.triggers.request_read("new commit")
    for at_s, reason in [
        (5, "action ended"),
        (5.01, "new order"),
        (5.02, "reload"),
        (5.03, "reload"),
    ]:
        asyncio.get_running_loop().call_later(at_s, case.loop.triggers.request_cycle, reason)

    with capture_logs() as lines:
        await case.run_for(25)

    assert reasons_in(lines) == [
        ["start"],
        ["new commit"],
        ["action ended"],
        ["new order", "reload"],
        ["interval"],
    ]


@pytest.mark.parametrize(("wait_s", "reason"), [(5, "wait ended"), (500, "interval")])
async def test_debug_log_tells_the_end_of_a_wait_from_the_interval(
    caplog, monkeypatch, wait_s, reason
):
    caplog.set_level(logging.DEBUG, "qlop")
    plan = planner.plan
    end = b.NOW + timedelta(seconds=wait_s)
    monkeypatch.setattr(planner, "plan", lambda source: replace(plan(source), reconsider_at=end))

    with capture_logs() as lines:
        await LoopSetup().run_for(min(wait_s, 16) + 0.1)

    assert reasons_in(lines) == [["start"], [reason]]
