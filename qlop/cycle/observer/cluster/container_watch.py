"""Notice edits of containers soon. PVE has no task and no line in the cluster log for them."""

from datetime import timedelta
from typing import NoReturn

from qlop.adapters.system import progress
from qlop.cycle.observer.cluster.guest_reader import GuestReader
from qlop.ports import Clock

PERIOD = timedelta(minutes=1)
PAUSE_MIN = timedelta(seconds=2)
"""Limits the calls on a large site, where a round takes longer than ``PERIOD``."""


@progress.watched()
async def run(reader: GuestReader, clock: Clock) -> NoReturn:
    """Read the containers of ``WantedReads.edits_of`` in turn. Never returns."""
    while True:
        vmids = reader.watched_containers()
        if not vmids:
            await clock.sleep(PERIOD)
        for vmid in vmids:
            await clock.sleep(max(PAUSE_MIN, PERIOD / len(vmids)))
            await reader.read_again(vmid)
