"""Give the standby everything that the active daemon knows: journal, orders, commit and state files.

The active daemon sends its new records, and then writes into the lease how far they go. This
happens before each change. So the standby knows whether its copy is complete, even if the active
daemon is dead. With an incomplete copy it does not take over. The state files follow within
seconds. They allow no change, so a takeover does not wait for them.
If the journal of the active daemon is deleted, the standby takes over and sends its copy back.

The active daemon never waits for the standby, whose failure would otherwise stop it. The two use
their common secret instead of TLS, because certificates would expire.
"""

import asyncio
import contextlib
import re
from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta
from typing import Final

from qlop.adapters.journal import orderbook, replica, sqlite
from qlop.adapters.settings.settings import Settings
from qlop.adapters.state.copy import StateCopy
from qlop.adapters.system import progress
from qlop.model.history.records import GuestsSeen
from qlop.model.ids import OrderId
from qlop.model.messages.finding import Finding
from qlop.model.orders.orders import Freeze
from qlop.model.status.status import STANDBY_NOT_READY
from qlop.ports import ErrorKind, PortError
from qlop.reporting.telemetry.clock import SystemIds
from qlop.sources.git_command import GitError
from qlop.sources.git_mirror import GitMirror
from qlop.upkeep.lease.cluster_lease import RETRY_S, ClusterLease, LeaseState
from qlop.upkeep.lease.peer_link import Receipt, Update

FORCED_FREEZE: Final = timedelta(days=7)
"""After a forced takeover, people have this time to repeat the orders that were lost."""
GIT_RETRY_S: Final = 10.0

_NOTE: Final = re.compile(
    r" journal=(?P<journal>\d{1,15}-\w*) orders=(?P<orders>\d{1,15}-\w*) commit=(?P<commit>[0-9a-f]*)$"
)


class Standby:
    """One of two daemons. It sends while it holds ``lease``, and receives otherwise."""

    def __init__(
        self,
        settings: Settings,
        lease: ClusterLease,
        send: Callable[[Update], Awaitable[Receipt]],
        state: StateCopy,
    ) -> None:
        assert settings.standby is not None, "only created for a standby"
        assert settings.git is not None, "the settings require it"
        self._settings, self._lease, self._send = settings, lease, send
        self._state = state
        self._sending_state = progress.Turns()
        self._peer = settings.standby.peer.authority
        self._tokens = settings.api.token_id, settings.standby.peer_token_id
        self._mirror = GitMirror(settings.git, settings.git_directory)
        self._files = {
            "journal": sqlite.replica(settings.journal),
            "orders": orderbook.replica(settings.orders_file),
        }
        self._required: dict[str, str] = {}
        """The last note in the lease. It stays if a person edits the lease."""
        self._forced_at: str | None = None
        """The text of the lease at which a person has accepted an incomplete copy."""
        self._receipt = Receipt(problem="it has not answered yet")
        self._is_current = False
        """The last update has reached the standby completely."""
        self._sending = progress.Turns()
        self._git_error = ""
        self.commit = ""
        """The commit that is in force here, or would be after a takeover."""
        lease.note, lease.missing = self._note, self._missing

    async def run(self) -> None:
        """Keep the copy current. Never returns."""
        while True:
            if self._lease.state is LeaseState.OURS:
                has_more = True
                while has_more:
                    has_more = await self._send_batch()
                    await self.send_state()
                    progress.made()
            else:
                self._is_current = False
                await self._follow_commit()
            await progress.rest(asyncio.sleep(RETRY_S))

    async def send_state(self) -> None:
        """Send the changed state files, in a request of their own. Its failure delays no record."""
        async with self._sending_state:
            if self._receipt.state is None:
                return
            if files := self._state.missing_in(self._receipt.state):
                process = self._lease.process
                await self._send(
                    Update(process=process, tokens=self._tokens, batches={}, state=files)
                )

    def findings(self) -> tuple[Finding, ...]:
        """Return a warning if the other daemon could not take over."""
        problem = self._why_peer_is_not_ready()
        finding = Finding.warning(
            STANDBY_NOT_READY,
            f"The standby at {self._peer} can't take over: {problem}",
            hint="Guests are not affected. Run `qlop status` on the machine of the standby.",
        )
        return (finding,) if problem else ()

    @property
    def is_peer_waiting(self) -> bool:
        """Return whether the last answer of the other daemon had all that the lease demands."""
        has_all = self._receipt.positions.items() <= self._required.items()
        return has_all and not self._receipt.problem

    def _why_peer_is_not_ready(self) -> str:
        if self._receipt.problem:
            return self._receipt.problem
        if not self._is_current:
            return "its copy is not complete"
        # Only the first fetch shows that the standby can read the repository.
        # A later commit counts when its fetch fails. Otherwise each push would cause a warning.
        if self.commit and not self._receipt.has_manifests:
            return "it has not fetched the manifests yet"
        return ""

    async def confirm_orders(self) -> None:
        """Make sure that no takeover ignores the orders that were just stored.

        Raises:
            PortError: if neither the standby nor the lease has them.
        """
        if obstacle := await self._lease.confirm():
            await self._send_batch()
            if not self._is_current:
                raise PortError(
                    ErrorKind.TRANSIENT,
                    f"Only this machine has them, so a takeover may lose them ({obstacle}). Check"
                    " with `qlop status` on both machines",
                )

    def receive(self, update: Update) -> Receipt:
        """Store the records of the daemon that holds the lease."""
        if update.tokens != self._tokens[::-1]:
            return Receipt(problem="standby.peer_token_id is not api.token_id of the other daemon")
        if not self._lease.is_held_by(update.process):
            return Receipt(problem="it has not seen this daemon in the lease")
        try:
            with sqlite.unused(self._settings.journal):
                for name in self._files.keys() & update.batches.keys():
                    self._files[name].store(update.batches[name])
                self._state.receive(update.state)
                return Receipt(
                    state=self._state.received,
                    positions=self._positions(),
                    problem=self._git_error,
                    has_manifests=bool(self.commit),
                )
        except PortError as error:
            return Receipt(problem=str(error))

    def force(self, by: str, now: datetime) -> Freeze:
        """Allow a takeover with an incomplete copy, and return the freeze that protects guests.

        Raises:
            PortError: if this is not needed, or the files can't be written.
        """
        text = self._lease.abandoned_text()
        if text is None or not self._missing(text):
            state = self._lease.obstacle() or "this daemon is active"
            raise PortError(ErrorKind.CONFLICT, f"A forced takeover is not needed now: {state}.")
        reason = "a standby took over without all records and orders"
        number, until = OrderId(SystemIds().cycle_id()), now + FORCED_FREEZE
        freeze = Freeze(id=number, at=now, by=by, reason=reason, until=until)
        with contextlib.closing(orderbook.SqliteOrderBook(self._settings.orders_file)) as book:
            book.append(freeze)
            confirmed = book.orders().confirmed
        with contextlib.closing(sqlite.SqliteJournal(self._settings.journal)) as journal:
            former = confirmed.id if confirmed is not None else ""
            journal.append(GuestsSeen(at=now, gap=(reason,), former_confirmation=former))
        self._forced_at, self._required = text, {}
        return freeze

    async def _note(self) -> str:
        """Send the new records, and return the end of the next text of the lease."""
        positions = self._own_positions()
        if self._is_current and positions != self._receipt.positions:
            await self._send_batch()
        self._required = {**positions, "commit": self.commit}
        return "".join(f" {name}={value}" for name, value in self._required.items())

    def _missing(self, text: str) -> str:
        """Return what this machine lacks to replace the daemon that wrote ``text``."""
        if text == self._forced_at:
            return ""
        if note := _NOTE.search(text):
            self._required = note.groupdict()
        elif " #" in text and self._lease.is_standby:
            return "the other daemon has no settings for a standby"
        if not self._required:
            is_new = self._files["journal"].position() == replica.EMPTY
            return "it has no copy of the journal yet" if is_new else ""
        for name, file in self._files.items():
            if not file.includes(self._required[name]):
                return f"its copy of the {name} is not complete"
        if self._required["commit"] not in {"", self.commit}:
            return self._git_error or f"it has not fetched commit {self._required['commit']:.10}"
        return ""

    def _positions(self) -> dict[str, str]:
        return {name: file.position() for name, file in self._files.items()}

    def _own_positions(self) -> dict[str, str]:
        """Return the positions. A deleted or restored file must not replace the standby's copy.

        Raises:
            PortError: in that case. The lease is not renewed then, and the standby takes over.
        """
        positions = self._positions()
        for name, position in positions.items():
            before = self._required.get(name, replica.EMPTY)
            if replica.number_of(position) < replica.number_of(before):
                message = f"{self._files[name].path} has lost records, so the standby takes over"
                raise PortError(ErrorKind.INVALID, message)
        return positions

    async def _send_batch(self) -> bool:
        """Send one update, and return whether the next one should follow at once."""
        async with self._sending:
            before = self._receipt.positions
            try:
                positions = self._own_positions()
                batches = {
                    name: file.batch_for(before[name])
                    for name, file in self._files.items()
                    if name in before and before[name] != positions[name]
                }
            except PortError:  # The lease reports it.
                self._is_current = False
                return False
            update = Update(
                process=self._lease.process, tokens=self._tokens, batches=batches, state={}
            )
            self._receipt = await self._send(update)
            self._is_current = self._receipt.positions == positions
            return not self._is_current and self._receipt.positions not in ({}, before)

    async def _follow_commit(self) -> None:
        """Fetch the commit of the active daemon. An older one would undo its changes."""
        wanted = self._required.get("commit", "")
        if wanted in {"", self.commit}:
            self._git_error = ""
            return
        # The last error stays during this try. A gap would restart the delay of its alert.
        try:
            await self._mirror.follow(wanted)
            self.commit = wanted
            self._git_error = ""
        except GitError as error:
            self._git_error = f"commit {wanted:.10} can't be fetched: {error}"
            await asyncio.sleep(GIT_RETRY_S)
