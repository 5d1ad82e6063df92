"""Probe the access to services when it is due, and record the results."""

from collections.abc import Callable
from datetime import timedelta

from qlop.controller.cycle import CycleRunner
from qlop.features.firewall.run import proof
from qlop.model.observed.firewall import access_of
from qlop.model.plan.firewall import AccessStatus
from qlop.ports import PathProber

PAUSE = timedelta(seconds=10)


async def run(cycle_runner: CycleRunner, prober: PathProber, on_proof: Callable[[], None]) -> None:
    """Probe one service after another, until this is cancelled. Only the active qlop probes."""
    while cycle_runner.executor is not None:
        await cycle_runner.clock.sleep(PAUSE)
        for status in _due(cycle_runner):
            if status not in _due(cycle_runner):
                continue
            result = await proof.prove(prober, cycle_runner.clock, status)
            if status in _due(
                cycle_runner
            ):  # Otherwise the rules or the guests have changed meanwhile.
                cycle_runner.executor.note([result])
                on_proof()


def _due(cycle_runner: CycleRunner) -> list[AccessStatus]:
    last = cycle_runner.last
    if last is None or not last.status.access or not cycle_runner.is_leading():
        return []
    changing = cycle_runner.history().objects_in_flight
    return [
        one
        for one in last.status.access
        if one.is_due and access_of(one.service).object_id not in changing
    ]
