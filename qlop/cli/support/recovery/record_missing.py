"""Get a missing guest into the journal, because the order for its restore refers to that record."""

import asyncio
import time
from dataclasses import replace
from typing import Final

from qlop.cli.support import daemon_client
from qlop.controller.cycle import CycleResult
from qlop.model.history.folds.fold import fold
from qlop.model.ids import ReplicaId
from qlop.settings.settings import Settings
from qlop.wiring import for_commands
from qlop.wiring.reading import stored_records

POLL_S: Final = 1.0
PATIENCE_S: Final = 60.0
"""A daemon reads the cluster at least once in this time, unless its interval was raised."""


def record_missing(settings: Settings, replica: ReplicaId) -> None:
    """Wait until the daemon has recorded the guest. Without one, run cycles that change nothing."""
    end_s = time.monotonic() + PATIENCE_S
    if daemon_client.ask(settings.socket_file, "time-zone") is None:
        asyncio.run(_observe(settings, replica, end_s))
        return
    while replica not in fold(stored_records(settings)).vanished and time.monotonic() < end_s:
        time.sleep(POLL_S)


async def _observe(settings: Settings, replica: ReplicaId, end_s: float) -> None:
    errors = list[Exception]()
    async with for_commands.read_write(settings, lambda _: None) as parts:

        def on_cycle(_result: CycleResult, _seconds: float) -> None:
            if replica in parts.cycle_runner.history().vanished or time.monotonic() > end_s:
                parts.stop()

        def on_error(error: Exception) -> None:
            errors.append(error)
            parts.stop()

        parts.cycle_runner.allow = lambda plan: replace(plan, actions=())
        await parts.run(on_cycle=on_cycle, on_error=on_error)
    if errors:
        raise errors[0]
