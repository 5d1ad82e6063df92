"""Measure what an idle cycle costs, against the bare cost of the same reads."""

import asyncio
import gc
import resource
import time
from collections.abc import Awaitable, Callable
from dataclasses import asdict, dataclass
from statistics import median
from typing import Any, override

from bench import serve, worlds
from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.cycle.controller.cycle import CycleRunner
from qlop.cycle.observer.observer import Observer
from qlop.cycle.planner import planner
from qlop.daemon.wiring import features
from qlop.model.history.records import History
from qlop.ports import Json, PveApi, PveCall
from qlop.reporting.telemetry.clock import SystemClock, SystemIds
from qlop.reporting.telemetry.metrics import CycleOutcome, Metrics
from tests.local_manifests import Manifests

ROUNDS = 45


@dataclass(frozen=True, slots=True, kw_only=True)
class Idle:
    """What was measured for one number of guests.

    Seconds are medians; ``cpu`` is this process's, the cluster's not counted. ``bare`` is
    the same client making the same reads and throwing the answers away.
    """

    guests: int
    calls_per_cycle: float
    cycle_cpu_s: float
    bare_cpu_s: float
    cycle_wall_s: float
    bare_wall_s: float
    cpu_ratio: float
    wall_ratio: float
    plan_s: float
    scrape_cpu_s: float
    scrape_mb: float
    resident_mb: float


class Recording(PveApi):
    """Keeps the calls that go through."""

    def __init__(self, api: ProxmoxerApi) -> None:
        self._api = api
        self.calls: list[PveCall] = []

    @override
    async def call(self, call: PveCall) -> Json:
        """Pass ``call`` on."""
        self.calls.append(call)
        return await self._api.call(call)


def measure(guests: int) -> dict[str, Any]:
    """Return the figures for ``guests`` guests."""
    with serve.serving(guests) as served:
        api = ProxmoxerApi(served.api())
        try:
            return asdict(asyncio.run(_measure(api, guests)))
        finally:
            api.close()


def cycle_runner(api: PveApi, manifests: Manifests) -> CycleRunner:
    """Return a runner that has not observed anything yet, and changes nothing."""
    clock, history = SystemClock(), History()
    return CycleRunner(
        manifests=manifests,
        observer=Observer(api, clock),
        executor=None,
        history=lambda: history,
        clock=clock,
        ids=SystemIds(1),
        is_leading=lambda: True,
        on_event=lambda _: None,
    )


async def converge(runner: CycleRunner, guests: int) -> None:
    """Run cycles until all guests are ready. One is enough, unless the reads take too long."""
    deadline = time.monotonic() + serve.STARTUP_S
    while (found := (await runner.cycle(read_manifests=False, act=False)).status).ready < guests:
        if time.monotonic() > deadline:
            first = next(one for one in found.subjects if not one.is_ready)
            raise RuntimeError(f"not converged: {first}")


async def _measure(real: ProxmoxerApi, guests: int) -> Idle:
    api = Recording(real)
    manifests = Manifests(lambda: worlds.manifests(guests))
    manifests.load()
    runner = cycle_runner(api, manifests)
    metrics = Metrics(version="bench", gauges=features.GAUGES)
    await converge(runner, guests)

    async def cycle() -> None:
        result = await runner.cycle(read_manifests=False, act=False)
        metrics.cycle_finished(CycleOutcome.SUCCEEDED, 0.1)
        metrics.publish(result.status, queued=0)
        assert result.plan is not None
        assert not result.plan.actions

    async def bare() -> None:
        await asyncio.gather(
            *(
                real.call(call)
                for call in (
                    read_calls.resources(),
                    read_calls.cluster_status(),
                    read_calls.cluster_tasks(),
                    read_calls.cluster_log(),
                )
            )
        )

    gc.collect()
    before = len(api.calls)
    cycles, bares = await _paired(cycle, bare)
    assert runner.last is not None
    source = runner.last.inputs
    assert source is not None
    planned = []
    for _ in range(5):
        start = time.perf_counter()
        planner.plan(source)
        planned.append(time.perf_counter() - start)
    start = time.process_time()
    scrape_mb = len(metrics.render()) / 1e6
    scrape_cpu_s = time.process_time() - start
    cycle_cpu, cycle_wall = _medians(cycles)
    bare_cpu, bare_wall = _medians(bares)
    return Idle(
        guests=guests,
        calls_per_cycle=(len(api.calls) - before) / (ROUNDS + 1),
        cycle_cpu_s=cycle_cpu,
        bare_cpu_s=bare_cpu,
        cycle_wall_s=cycle_wall,
        bare_wall_s=bare_wall,
        cpu_ratio=cycle_cpu / bare_cpu,
        wall_ratio=cycle_wall / bare_wall,
        plan_s=median(planned),
        scrape_cpu_s=scrape_cpu_s,
        scrape_mb=scrape_mb,
        resident_mb=resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024,
    )


_Cost = tuple[float, float]


async def _paired(
    one: Callable[[], Awaitable[None]], other: Callable[[], Awaitable[None]]
) -> tuple[list[_Cost], list[_Cost]]:
    """Run the two in turn, after one of each that is not counted, and return their costs."""
    await _cost(one)
    await _cost(other)
    ones, others = [], []
    for _ in range(ROUNDS):
        ones.append(await _cost(one))
        others.append(await _cost(other))
    return ones, others


async def _cost(work: Callable[[], Awaitable[None]]) -> _Cost:
    cpu, wall = time.process_time(), time.perf_counter()
    await work()
    return time.process_time() - cpu, time.perf_counter() - wall


def _medians(costs: list[_Cost]) -> _Cost:
    return median(cpu for cpu, _ in costs), median(wall for _, wall in costs)
