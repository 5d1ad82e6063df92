"""Make sure that only one qlop changes the cluster, also if they run on different machines.

The lease is a text in PVE or etcd, which is replaced only if nobody has changed it since it was
read. The holder writes a new text every few seconds, and before each change. Another qlop takes
over if the text stays the same for long, by its own steady clock. No times are compared between
machines. A host name or machine id can't identify the holder, because a copied VM has the same.
"""

import asyncio
import re
import secrets
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from enum import Enum

from qlop.adapters.system import progress
from qlop.model.bugs import Hides, Part, PartKind
from qlop.model.cluster.privileges import LEASE_FREE, LEASE_HELD
from qlop.model.messages.finding import Finding
from qlop.model.reading import Absent, Known, Reading, Unknown
from qlop.ports import ErrorKind, LeaseStore, PortError
from qlop.upkeep.background import Task, in_background
from qlop.upkeep.lease.fence import Fence

RENEW_S = 5.0
VALID_S = 20.0
"""The holder starts no change later than this after it has sent its last successful renewal."""
TAKEOVER_S = 30.0
"""Ten seconds more, for changes that are on their way and for clocks with different speeds."""
RETRY_S = 2.0
UNAVAILABLE_RETRY_S = 60.0
FIRST_ANSWER_S = 3.0
"""Without an answer the daemon begins to observe after this time, so that it can show the reason."""
RELEASE_S = 2.0
"""A daemon that stops does not wait longer. The next one then waits for ``TAKEOVER_S``."""

KEEPING = Part(PartKind.TASK, "the lease", Hides.NOTHING)

WRITE_ATTEMPTS = 3
"""A change of any other directory mapping makes a write fail, too."""
FENCE_STEPS = 2
"""One token is expired, and one is made valid. The lease is renewed before and after each."""
TEXTS_OF_LIVE_HOLDER = 3
"""Two texts do not prove that their writer runs: its last write may have arrived late."""
OWN_TEXTS_KEPT = 16
_JOURNAL_END = re.compile(r" written=(\d{1,10})\b")


class LeaseState(Enum):
    """What this qlop knows about the lease."""

    UNKNOWN = "unknown"
    UNAVAILABLE = "unavailable"
    """The lease is not set up. qlop works without it."""
    OURS = "ours"
    OTHERS = "others"


class ClusterLease:
    """The lease as one process sees it. ``on_change`` is called when ``obstacle`` changes."""

    def __init__(
        self,
        store: LeaseStore,
        *,
        holder: str,
        standby_wait: timedelta,
        fence: Fence | None = None,
        steady: Callable[[], float] = time.monotonic,
    ) -> None:
        """Prepare. ``holder`` names this process for people, in one line of ASCII."""
        self._store = store
        self.fence = fence
        """None without a hot standby."""
        self.process = secrets.token_hex(4)
        self._holder = holder
        self._standby_wait_s = max(standby_wait.total_seconds(), TAKEOVER_S)
        self._steady = steady
        self._lock = progress.Turns()
        self._rounds = 0
        self._has_tried = asyncio.Event()
        self._own: deque[str] = deque(maxlen=OWN_TEXTS_KEPT)
        """The last texts that were sent. PVE may have written one whose answer was lost."""
        self._valid_until: float | None = None
        """None if this process never had the lease."""
        self._other: tuple[str, float] | None = None
        """The last text of another qlop, and when it was first read."""
        self._other_texts = 0
        self._error = "there is no answer yet"
        self._lacks = ""
        self.state = LeaseState.UNKNOWN
        self.on_change: Callable[[], None] = lambda: None
        self.on_loss: Callable[[], None] = lambda: None
        """Called when the lease turns out to belong to another qlop."""
        self._own_end: Callable[[], datetime | None] = lambda: None
        self._journal_end: datetime | None = None
        self._inherited_end: datetime | None = None
        self.note: Callable[[], Awaitable[str]] | None = None
        """Returns what a successor must know, for the end of each text."""
        self.missing: Callable[[str], str] = lambda _: ""
        """Returns why this qlop can't take over from the writer of a text, empty if it can."""

    @contextmanager
    def following(self, journal_end: Callable[[], datetime | None]) -> Iterator[None]:
        """Write the time of the newest record into each text. With None, the last time stays."""
        self._own_end = journal_end
        try:
            yield
        finally:
            self._note_own_end()
            self._own_end, self._inherited_end = lambda: None, self._journal_end

    def _note_own_end(self) -> None:
        if self._other is None:  # Otherwise this VM may just have woken up from a snapshot.
            self._journal_end = self._own_end() or self._journal_end

    def last_journal_end(self) -> Reading[datetime]:
        """Return the end of the journal in the text of the last run. A restored journal ends before it."""
        if self.state is LeaseState.UNKNOWN:
            return Unknown(self._error)
        return Known(self._inherited_end) if self._inherited_end is not None else Absent()

    def is_held_by(self, process: str) -> bool:
        """Return whether this other process wrote the text that was read last."""
        text = self._other[0] if self.state is LeaseState.OTHERS and self._other else ""
        return f" #{process}." in text

    def abandoned_text(self) -> str | None:
        """Return the text of another qlop if it may be replaced by now, else None."""
        if self._other is None:
            return None
        text, since = self._other
        is_new_process = self._other_texts == 1 and self._valid_until is None
        if text.partition(" #")[0] == LEASE_FREE and (is_new_process or self.fence is not None):
            return text
        wait_s = self._standby_wait_s if self.is_standby else TAKEOVER_S
        return text if self._steady() - since >= wait_s else None

    def awaited(self) -> str:
        """Return what the daemon must wait for before its cycles, empty if nothing.

        A standby has no valid API token, so it also waits if the holder is unknown.
        """
        if self.state is LeaseState.OTHERS:
            return f"another qlop: {self.obstacle()}"
        must_wait = self.fence is not None and self.state is not LeaseState.OURS
        return f"the lease: {self._error}" if must_wait else ""

    @property
    def is_standby(self) -> bool:
        """Return whether another qlop was seen renewing the lease."""
        return self._other_texts >= TEXTS_OF_LIVE_HOLDER

    def obstacle(self) -> str:
        """Return why this qlop must not change the cluster now, empty if it may."""
        if self.state is LeaseState.UNAVAILABLE:
            return ""
        if self._error:
            return f"the lease can't be confirmed: {self._error}"
        if self.state is LeaseState.OTHERS and self._other is not None:
            text = "".join(filter(str.isprintable, self._other[0].partition(" #")[0][:120]))
            if self._lacks:
                reason = (
                    f"the lease says '{text}'; this qlop can't take over, because {self._lacks}"
                )
                remedy = ". If the other machine is lost, run `qlop take-over`"
                return reason + (remedy if self.abandoned_text() is not None else "")
            wait_s = self._standby_wait_s if self.is_standby else TAKEOVER_S
            return f"the lease says '{text}'; this qlop takes over {wait_s:.0f} s after its last change"
        is_valid = self._valid_until is not None and self._steady() < self._valid_until
        return "" if is_valid else "the lease was not renewed in time"

    def findings(self) -> tuple[Finding, ...]:
        """Return a warning if qlop works without the lease."""
        finding = Finding.warning(
            "no-lease",
            f"qlop works without a lease in the cluster, because {self._error}",
            hint="A second qlop could change guests at the same time. Run `qlop doctor`.",
        )
        return (finding,) if self.state is LeaseState.UNAVAILABLE else ()

    async def confirm(self) -> str:
        """Renew the lease before a change, and return the obstacle.

        The clock is not enough for this: it stands still while a VM is paused.
        """
        if self.state is not LeaseState.UNAVAILABLE:
            with progress.waiting():  # A hang in here is one of the lease, not of the action.
                async with progress.watched(KEEPING, changes=True):
                    await self.refresh()
        return self.obstacle()

    async def refresh(self) -> None:
        """Renew the lease, or take it if this is allowed. Callers that wait share one renewal."""
        asked_after = self._rounds
        async with self._lock:
            if self._rounds > asked_after:
                return
            before = self.state, self.obstacle()
            self._rounds += 1
            try:
                await self._take_or_renew()
                self._error = ""
            except PortError as error:
                await self._note_error(error)
            except asyncio.CancelledError:
                self._rounds -= 1
                raise
        self._has_tried.set()
        if self.state is LeaseState.OTHERS and before[0] is not LeaseState.OTHERS:
            self.on_loss()
        if (self.state, self.obstacle()) != before:
            self.on_change()

    async def run(self) -> None:
        """Refresh the lease regularly. Never returns."""
        while True:
            await self.refresh()
            if self.state is LeaseState.UNAVAILABLE:
                await progress.rest(asyncio.sleep(UNAVAILABLE_RETRY_S))
            else:
                await progress.rest(asyncio.sleep(RETRY_S if self.obstacle() else RENEW_S))

    @asynccontextmanager
    async def kept(self) -> AsyncIterator[None]:
        """Refresh the lease until the context ends. Then release it."""
        try:
            async with in_background(
                Task(KEEPING.name, self.run, hides=KEEPING.hides, changes=True).keep_running()
            ):
                with suppress(TimeoutError):
                    async with asyncio.timeout(FIRST_ANSWER_S):
                        await self._has_tried.wait()
                yield
        finally:
            await self.release()

    async def release(self) -> None:
        """Let the next qlop begin at once, if the lease is still that of this process."""
        was_ours = self.state is LeaseState.OURS
        self.state, self._error = LeaseState.UNKNOWN, "qlop is stopping"
        if not was_ours:
            return
        with suppress(PortError, TimeoutError):
            async with asyncio.timeout(RELEASE_S):
                for _ in range(WRITE_ATTEMPTS):
                    entry = await self._store.read()
                    text = await self._new_text(LEASE_FREE)
                    if entry.text not in self._own or await self._store.write(text, entry.digest):
                        return

    async def _take_or_renew(self) -> None:
        for _ in range(WRITE_ATTEMPTS + (FENCE_STEPS if self.fence is not None else 0)):
            entry = await self._store.read()
            if entry.text in self._own:
                self._own.remove(entry.text)  # Failed writes must not push it out.
                self._own.append(entry.text)
            elif not self._may_take(entry.text):
                self.state = LeaseState.OTHERS
                return
            change = await self.fence.next_change() if self.fence is not None else None
            if change is not None:
                self._error = "the API tokens are being switched"
            text, sent_at = await self._new_text(f"{LEASE_HELD} {self._holder}"), self._steady()
            self._own.append(text)
            if not await self._store.write(text, entry.digest):
                continue
            self._other, self._other_texts = None, 0
            self._own.clear()
            self._own.append(text)
            if self.fence is None or change is None:
                self.state, self._valid_until = LeaseState.OURS, sent_at + VALID_S
                return
            await self.fence.send(change)
        raise PortError(ErrorKind.CONFLICT, "others are changing it, or other directory mappings")

    async def _new_text(self, head: str) -> str:
        """Return a unique text. An equal one would keep the digest, and two writers could succeed."""
        self._note_own_end()
        end = f" written={int(self._journal_end.timestamp())}" if self._journal_end else ""
        note = await self.note() if self.note is not None else ""
        return f"{head} #{self.process}.{secrets.token_hex(6)}{end}{note}"

    def _may_take(self, text: str) -> bool:
        """Note the text of another qlop, and return whether it may be replaced now."""
        if self._other is None or self._other[0] != text:
            self._other = text, self._steady()
            self._other_texts += 1
        end = _JOURNAL_END.search(text)
        self._journal_end = datetime.fromtimestamp(int(end[1]), UTC) if end else None
        self._inherited_end = self._journal_end
        self._lacks = self.missing(text)
        return not self._lacks and self.abandoned_text() is not None

    async def _note_error(self, error: PortError) -> None:
        reason = self._store.why_unavailable(error)
        is_in_use = self._valid_until is not None or self.state is LeaseState.OTHERS
        if reason and not is_in_use and self.fence is None:
            self.state, self._error = LeaseState.UNAVAILABLE, reason
        elif self.state is not LeaseState.UNAVAILABLE:
            self._error = f"{reason}. Run `qlop doctor`" if reason else str(error)
        if self.is_standby and self._other is not None:
            # The holder may have the same problem. It gets the time to come back.
            self._other = self._other[0], self._steady()
        if self._own and not reason:
            await self._store.choose_server()
