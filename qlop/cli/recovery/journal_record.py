"""Get a missing guest or a gap into the journal, because an order refers to that record."""

import asyncio
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from qlop.cli import daemon_client
from qlop.controller.cycle import CycleResult
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import History
from qlop.settings.settings import Settings
from qlop.wiring import for_commands
from qlop.wiring.reading import stored_records

POLL_S: Final = 1.0
PATIENCE_S: Final = 60.0
"""A daemon reads the cluster at least once in this time, unless its interval was raised."""


def wait(settings: Settings, is_recorded: Callable[[History], bool]) -> None:
    """Wait until the daemon has written a record. Without one, run cycles that change nothing."""
    end_s = time.monotonic() + PATIENCE_S
    if daemon_client.ask(settings.socket_file, "time-zone") is None:
        asyncio.run(_observe(settings, is_recorded, end_s))
        return
    while not is_recorded(fold(stored_records(settings))) and time.monotonic() < end_s:
        time.sleep(POLL_S)


async def _observe(
    settings: Settings, is_recorded: Callable[[History], bool], end_s: float
) -> None:
    errors = list[Exception]()
    async with for_commands.read_write(settings, lambda _: None) as parts:

        def on_cycle(_result: CycleResult, _seconds: float) -> None:
            if is_recorded(parts.cycle_runner.history()) or time.monotonic() > end_s:
                parts.stop()

        def on_error(error: Exception) -> None:
            errors.append(error)
            parts.stop()

        parts.cycle_runner.allow = lambda plan: replace(plan, actions=())
        await parts.run(on_cycle=on_cycle, on_error=on_error)
    if errors:
        raise errors[0]
