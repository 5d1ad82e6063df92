"""Probe the access to services when it is due, and record the results."""

from collections.abc import Callable, Sequence
from datetime import timedelta

from qlop.features.firewall.run import proof
from qlop.model.features.firewall import AccessProbed, AccessStatus, access_of
from qlop.model.history.records import History
from qlop.ports import Clock, PathProber

PAUSE = timedelta(seconds=10)


async def run_probes(
    access: Callable[[], Sequence[AccessStatus]],
    history: Callable[[], History],
    prober: PathProber,
    clock: Clock,
    on_proof: Callable[[AccessProbed], None],
) -> None:
    """Probe one service after another, until this is cancelled."""

    def due() -> list[AccessStatus]:
        return [
            one
            for one in access()
            if one.is_due and access_of(one.service).object_id not in history().objects_in_flight
        ]

    while True:
        await clock.sleep(PAUSE)
        for status in due():
            if status in due():
                result = await proof.prove(prober, clock, status)
                if status in due():  # Otherwise the rules or the guests have changed meanwhile.
                    on_proof(result)
