"""Tell people that the last run has failed, before the code that may have caused this runs again.

A file exists while the daemon runs, and a normal stop removes it. So it also shows an endless loop
that systemd has ended.
"""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Final

import structlog

from qlop.adapters.settings.settings import Settings
from qlop.adapters.state import table
from qlop.adapters.state.store import StateFile, StateStore
from qlop.cycle.controller.cycle_without_plan import CyclesWithoutPlan
from qlop.cycle.controller.manifests.reader_process import ManifestProcess
from qlop.daemon.wiring import assembly, cluster_access, features, watcher
from qlop.model import bugs
from qlop.model.status.status import Status
from qlop.model.value_class import value_class
from qlop.ports import PortError
from qlop.reporting.notify import destination
from qlop.reporting.notify.destination import Destination
from qlop.reporting.notify.message import Message
from qlop.reporting.notify.notifier import Notifier
from qlop.reporting.telemetry import log as logs
from qlop.reporting.telemetry import machine, systemd
from qlop.reporting.telemetry.bug_log import BugLog
from qlop.reporting.telemetry.clock import SystemClock
from qlop.reporting.telemetry.metrics import Metrics
from qlop.sources.git_mirror import GitMirror
from qlop.upkeep.background import in_background
from qlop.upkeep.lease.file_lease import FileLease
from qlop.upkeep.own_files import RETRY_S, Send
from qlop.version import full_version

LOOP_ENDS_AFTER_S: Final = 3600.0
"""The failure of a run that has lasted so long is news again."""
OBSERVATION_S: Final = 60.0

_BODY: Final = (
    "The last run of qlop could not start, has stopped answering, or was killed. Guests keep"
    " running, and PVE's own backup jobs and HA go on. While the restarts go on, qlop may miss an"
    " outage, and may not start, heal, change or back up any guest. This message is not repeated."
    " `systemctl status qlop` shows whether qlop works again, and `journalctl -u qlop` the cause."
)

log = structlog.get_logger(__name__)


@value_class
class Run:
    """A run that has not stopped normally. After a reboot or an upgrade, it no longer matters."""

    boot: str = ""
    version: str = ""
    told: tuple[str, ...] = ()
    """The destinations that know of this loop of restarts."""


class Restarts:
    """Follows the runs of one daemon."""

    def __init__(self, settings: Settings, send: Send = destination.send, *, watch: bool) -> None:
        self._settings = watcher.settings_for(settings) if watch else settings
        self._send = send
        self._watch = watch
        self._kind = table.WATCHER_RUN if watch else table.RUN
        self._store = StateStore(settings.journal.parent, watches=watch, saves=True)
        self._file = StateFile(self._store, self._kind, Run)
        self._run = Run(boot=machine.boot_id(), version=full_version())

    @contextlib.asynccontextmanager
    async def noted(self) -> AsyncIterator[None]:
        """Report a failed last run. Then count this run as failed, until the block ends normally."""
        # Commands take the lease too, so only a lock of its own shows a daemon that still runs.
        with self._locked(Path(f"{self._settings.lease_file}.run")) as is_only_daemon:
            if not is_only_daemon:
                yield
                return
            has_failed = self._begin()
            if has_failed:
                await self._report()
            async with (
                in_background(self._follow_up()) if has_failed else contextlib.nullcontext()
            ):
                yield
            with contextlib.suppress(OSError):
                self._store.path(self._kind).unlink()

    @contextlib.contextmanager
    def _locked(self, file: Path) -> Iterator[bool]:
        lock = FileLease(file)
        is_free = False
        with contextlib.suppress(PortError):  # The daemon reports its disk itself.
            is_free = cluster_access.acquire(lock, self._settings)
        try:
            yield is_free
        finally:
            lock.release()

    def _begin(self) -> bool:
        """Store this run. Return whether people must hear of the last one."""
        last = self._file.load(Run())
        has_failed = replace(last, told=()) == self._run
        self._save(last if has_failed else self._run)
        # Without the file, each restart would send the message again.
        return has_failed and self._store.is_saved and self._settings.notify.urls is not None

    async def _report(self) -> None:
        logs.set_up(form=self._settings.log.format, level=self._settings.log.level)
        await self._tell()
        # The daemon meets the same bug, and logs it without secrets.
        unlogged = BugLog(SystemClock().now, lambda _: None, is_logged=False)
        with bugs.handled_by(unlogged), bugs.contained(bugs.CYCLE):
            status = await asyncio.wait_for(self._observe(), OBSERVATION_S)
            systemd.notify(systemd.MORE_TIME)
            with self._locked(self._settings.lease_file) as has_lease:
                if has_lease and status.is_read:  # A standby has no valid token.
                    await Notifier(self._settings.notify, self._store).send_outages(status)
        systemd.notify(systemd.MORE_TIME)

    async def _observe(self) -> Status:
        """Read the cluster once, without a plan. Nothing is written."""
        settings = self._settings
        metrics = Metrics(version=self._run.version)
        source = GitMirror(settings.git, settings.git_directory).source if settings.git else None
        reader = ManifestProcess(source or settings.desired_state)
        if self._watch:
            state = StateStore(settings.journal.parent, watches=True)
            opened = watcher.components(settings, metrics, lambda _: None, SystemClock(), state)
        else:
            opened = assembly.components(settings, metrics, None, lambda _: None, manifests=reader)
        with contextlib.closing(reader), opened as parts:
            try:
                features.add_tasks(parts)  # None runs, but they know the guests that are off.
                if self._watch:
                    return (await parts.cycle_runner.cycle(read_manifests=False, act=False)).status
                await reader.refresh()
                return (await CyclesWithoutPlan(parts.cycle_runner).result()).status
            finally:
                await parts.close()

    async def _follow_up(self) -> None:
        """Try the destinations again that were down, until the loop counts as ended."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LOOP_ENDS_AFTER_S):
                while True:
                    await asyncio.sleep(RETRY_S)
                    await self._tell()
        self._save(replace(self._run, told=()))

    async def _tell(self) -> None:
        await asyncio.gather(*map(self._tell_destination, self._untold()))

    async def _tell_destination(self, to: Destination) -> None:
        title = f"qlop on {socket.gethostname()} has failed, and starts again"
        if failure := await self._send(to, Message(title=title, body=_BODY, kind="failure")):
            log.warning("notification not sent", to=to.name, error=failure)
        else:
            self._save(replace(self._run, told=(*self._run.told, to.id)))

    def _untold(self) -> list[Destination]:
        destinations = destination.destinations(self._settings.notify)
        return [to for to in destinations if to.id not in self._run.told]

    def _save(self, run: Run) -> None:
        self._run = run
        self._file.save(run)
