"""Probe the access to services when it is due, and record the results."""

from collections.abc import Callable
from datetime import timedelta

from qlop.controller.cycle import CycleRunner
from qlop.executor.access import proof
from qlop.model.observed.firewall import access_of
from qlop.model.plan.access import AccessStatus
from qlop.ports import PathProber

PAUSE = timedelta(seconds=10)


async def run(engine: CycleRunner, prober: PathProber, on_proof: Callable[[], None]) -> None:
    """Probe one service after another, until this is cancelled. Only the active qlop probes."""
    while engine.executor is not None:
        await engine.clock.sleep(PAUSE)
        for status in _due(engine):
            if status not in _due(engine):
                continue
            result = await proof.prove(prober, engine.clock, status)
            if status in _due(engine):  # Otherwise the rules or the guests have changed meanwhile.
                engine.executor.note([result])
                on_proof()


def _due(engine: CycleRunner) -> list[AccessStatus]:
    last = engine.last
    if last is None or not last.status.access or not engine.is_leading():
        return []
    changing = engine.history().objects_in_flight
    return [
        one
        for one in last.status.access
        if one.is_due and access_of(one.service).object_id not in changing
    ]
