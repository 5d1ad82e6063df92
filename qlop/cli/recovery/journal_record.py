"""Get a missing guest or a gap into the journal, because an order refers to that record."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from qlop.adapters.settings.settings import Settings
from qlop.cli.client import usable_manifests
from qlop.cli.client.daemon_poll import DaemonPoll
from qlop.cli.own_reads import own_cycles
from qlop.daemon.wiring import for_commands
from qlop.daemon.wiring.reading import stored_records
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import History

POLL_S: Final = 1.0
PATIENCE_S: Final = 60.0
"""A daemon reads the cluster at least once in this time, unless its interval was raised."""


def wait(settings: Settings, is_recorded: Callable[[History], bool]) -> None:
    """Wait until the daemon has written a record. Without one, run cycles that change nothing."""
    poll = DaemonPoll(
        settings.socket_file,
        afterwards="No order was given. Run this command again.",
        has_standby=settings.standby is not None,
    )
    end_s = poll.now() + PATIENCE_S

    def is_over(history: History) -> bool:
        return is_recorded(history) or poll.now() > end_s

    if not poll.has_daemon():
        asyncio.run(_observe(settings, is_over))
        return
    for _ in poll.replies("status", pause_s=POLL_S):
        if is_over(fold(stored_records(settings))):
            return


async def _observe(settings: Settings, is_over: Callable[[History], bool]) -> None:
    async with for_commands.read_write(settings, await usable_manifests.find(settings)) as parts:
        parts.cycle_runner.allow = lambda plan: replace(plan, actions=())
        await own_cycles.run(parts, lambda _: is_over(parts.cycle_runner.history()))
