"""Read the cluster once, without a plan and without the tasks of the daemon. Nothing is written."""

import asyncio
import contextlib
from typing import Final

from qlop.adapters.settings.settings import Settings
from qlop.adapters.state.store import StateStore
from qlop.cycle.controller.cycle_without_plan import CyclesWithoutPlan
from qlop.cycle.controller.manifests.reader_process import ManifestProcess
from qlop.daemon.wiring import assembly, features, watcher
from qlop.model.status.status import Status
from qlop.ports import PortError
from qlop.reporting.telemetry.clock import SystemClock
from qlop.reporting.telemetry.metrics import Metrics
from qlop.sources.git_mirror import GitMirror
from qlop.version import full_version

LIMIT_S: Final = 60.0
"""Crashed guests wait for the daemon meanwhile."""


async def status(settings: Settings, *, watch: bool) -> Status | None:
    """Return the status, None if it can't be made in time."""
    clock, metrics = SystemClock(), Metrics(version=full_version())
    source = GitMirror(settings.git, settings.git_directory).source if settings.git else None
    manifests = ManifestProcess(source or settings.desired_state, clock)
    if watch:
        state = StateStore(settings.journal.parent, watches=True)
        opened = watcher.components(settings, metrics, lambda _: None, clock, state)
    else:
        opened = assembly.components(settings, metrics, None, lambda _: None, manifests=manifests)
    with (
        contextlib.suppress(PortError, TimeoutError),
        contextlib.closing(manifests),
        opened as parts,
    ):
        try:
            features.add_tasks(parts)  # They don't run, but know which guests are off on purpose.
            async with asyncio.timeout(LIMIT_S):
                if watch:
                    return (await parts.cycle_runner.cycle(read_manifests=False, act=False)).status
                await manifests.refresh()
                return (await CyclesWithoutPlan(parts.cycle_runner).result()).status
        finally:
            await parts.close()
    return None
