"""Let the daemon work only while it has its own files, the lease on them, and that of the cluster."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from datetime import timedelta
from functools import partial

import structlog

from qlop.daemon.shared import Shared
from qlop.daemon.wiring import (
    cluster_access,
    watcher,
)
from qlop.model.status.status import BEFORE_FIRST_CYCLE
from qlop.ports import PortError
from qlop.upkeep.lease.cluster_lease import ClusterLease
from qlop.upkeep.lease.file_lease import FileLease

STANDBY_POLL = timedelta(seconds=2)
"""How often a qlop without the lease tries to get it."""

LEASE = "the lease, which another qlop holds"

log = structlog.get_logger(__name__)


class Leases:
    """Waits for each lease, and runs the work of the daemon while it holds them."""

    def __init__(
        self,
        shared: Shared,
        *,
        active: Callable[[], AbstractAsyncContextManager[None]],
        manage: Callable[[ClusterLease], Awaitable[None]],
        run_watcher: Callable[[], Awaitable[None]],
    ) -> None:
        """``active`` is entered for each time with the lease. ``manage`` runs cycles within it."""
        self._shared = shared
        self._active = active
        self._manage = manage
        self._run_watcher = run_watcher

    async def run(self) -> None:
        """Run, except while the disk or the journal is broken. A standby gets the lease then."""
        if not self._shared.state.saves:
            await self._run_with_file_lease()
            return
        while not self._shared.stopping.is_set() and await self._shared.own_files.await_repair(
            self._wait_for
        ):
            self._shared.has_broken_files = False
            try:
                await self._run_with_file_lease()
            except PortError:
                if not self._shared.own_files.are_broken():
                    raise

    async def _run_with_file_lease(self) -> None:
        lease = FileLease(self._shared.settings.lease_file)
        other = watcher.OTHER_WATCHER if self._shared.watch else LEASE
        if self._shared.state.saves and not await self._wait_for(
            lambda: "" if cluster_access.acquire(lease, self._shared.settings) else other
        ):
            return
        self._shared.is_past_file_lease = True
        try:
            await (self._run_watcher() if self._shared.watch else self._run_with_cluster_lease())
        finally:
            lease.release()

    async def _run_with_cluster_lease(self) -> None:
        """Run cycles, except while a qlop on another machine holds the lease."""
        async with (
            cluster_access.cluster_lease(self._shared.settings, self._shared.metrics) as lease,
            self._shared.standby.running(lease, self._shared.tasks)
            if self._shared.act
            else contextlib.nullcontext(),
            lease.kept() if self._shared.act else contextlib.nullcontext(),
        ):
            awaited: Callable[[], str] = partial(self._awaited, lease) if self._shared.act else str
            while self._may_go_on() and await self._wait_for(awaited):
                async with self._active():
                    while self._may_go_on() and not awaited():
                        await self._manage(lease)

    def _may_go_on(self) -> bool:
        return not (self._shared.stopping.is_set() or self._shared.has_broken_files)

    def _awaited(self, lease: ClusterLease) -> str:
        awaited = lease.awaited()
        if awaited and lease.is_standby:  # Another qlop works, so this time is no gap.
            self._shared.relieved_until = self._shared.clock.now()
        return awaited

    async def _wait_for(self, awaited: Callable[[], str]) -> bool:
        """Wait until ``awaited`` returns nothing. Return False if a signal stops the daemon before."""
        while text := awaited():
            if text != self._shared.waits_for:
                log.warning("standby", waiting_for=text)
            self._shared.started_at = self._shared.clock.now()
            self._shared.waits_for = text
            self._shared.last = self._shared.parts = self._shared.fleet = None
            self._shared.cycle_error = ""
            self._shared.metrics.publish(BEFORE_FIRST_CYCLE, queued=0)
            self._shared.notify_systemd(f"waiting for {text}")
            try:
                async with asyncio.timeout(STANDBY_POLL.total_seconds()):
                    await self._shared.stopping.wait()
            except TimeoutError:
                continue
            return False
        self._shared.started_at = self._shared.clock.now()
        self._shared.waits_for = ""
        return not self._shared.stopping.is_set()
