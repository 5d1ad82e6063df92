"""Connect a hot standby to the daemon. Without its settings, nothing happens or is imported."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING

from qlop.adapters.settings.settings import Settings
from qlop.adapters.state.copy import StateCopy
from qlop.adapters.state.store import StateStore
from qlop.model.desired.commit import Commit
from qlop.ports import ErrorKind, PortError
from qlop.reporting.audit_trail.writer import Trail
from qlop.reporting.telemetry.clock import SystemClock
from qlop.upkeep.background import Task, Tasks
from qlop.upkeep.lease.cluster_lease import ClusterLease

if TYPE_CHECKING:
    from qlop.upkeep.lease.standby import Standby

_AFTER_TAKEOVER = """\
This daemon takes over now. All changes are frozen for 7 days.
1. Ask your colleagues for recent orders, such as suspend, freeze or drain. Give them again.
2. Run `qlop confirm-missing`.
3. Check the commit and the waiting changes in `qlop status`. Then run `qlop revoke freeze`."""


class StandbySetup:
    """What the daemon tells its standby, and asks of it."""

    def __init__(self, settings: Settings, trail: Trail, store: StateStore) -> None:
        self._state = StateCopy(store)
        self._settings, self._trail = settings, trail
        self._standby: Standby | None = None
        self._answer: Callable[[bytes], bytes | None] = lambda _: b""

    @asynccontextmanager
    async def running(self, lease: ClusterLease, tasks: Tasks) -> AsyncIterator[None]:
        """Send or receive records until the context ends. Enter it before the lease is used."""
        if self._settings.standby is None:
            yield
            return
        from qlop.upkeep.lease import peer_link, standby  # noqa: PLC0415 - few sites use them

        link = peer_link.PeerLink(self._settings.standby)
        self._standby = standby.Standby(self._settings, lease, link.send, self._state)
        self._answer = partial(link.answer, receive=self._standby.receive)
        try:
            async with tasks.running(
                Task("the standby", self._standby.run, self._standby.findings, changes=True)
            ):
                yield
        finally:
            self._standby = None
            self._answer = lambda _: b""

    @asynccontextmanager
    async def active(self) -> AsyncIterator[bool]:
        """Use the state files, and send their last content at the end. Yield True after a takeover."""
        try:
            yield self._state.begin()
        finally:
            self._state.is_active = False
        if self._standby is not None:
            await self._standby.send_state()

    @property
    def can_relieve(self) -> bool:
        """Return whether the other daemon is ready for a takeover."""
        return self._standby is not None and self._standby.is_peer_waiting

    def answer(self, body: bytes) -> bytes | None:
        """Return the answer to a request of the other daemon, None if somebody else sent it."""
        return self._answer(body)

    def note_active(self, commit: Commit | None) -> None:
        """Note which commit is in force."""
        if self._standby is not None and commit is not None:
            self._standby.commit = commit.id

    async def confirm_orders(self) -> None:
        """Raise ``PortError`` if a takeover could lose the orders that were just stored."""
        if self._standby is not None:
            await self._standby.confirm_orders()

    def take_over(self, by: str, _: str) -> str:
        """Answer ``qlop take-over``."""
        if self._standby is None:
            raise PortError(ErrorKind.INVALID, "This daemon is not a hot standby.")
        self._trail.write_orders([self._standby.force(by, SystemClock().now())])
        return _AFTER_TAKEOVER
