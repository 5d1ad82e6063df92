"""Run the whole daemon in virtual time, until it is idle or killed."""

import asyncio
import zlib
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta

from pvesim.cluster_spec import DEFAULT_TOKEN
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.action.action_id import approval_key
from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.ids import OrderId
from qlop.model.orders.orders import Approve, Order
from qlop.model.plan.plan import Planned
from qlop.model.reading import Known
from qlop.model.verdict import Act, Held, Hold
from qlop.ports import Journal, Prober, PveApi
from tests.adapters.journal.memory_order_book import MemoryOrderBook
from tests.local_manifests import Manifests
from tests.virtual_time import VirtualClock
from tests.whole_daemon import WholeDaemon

TIME_LIMIT = timedelta(hours=3)
"""The daemon must be idle within this time, even after the longest backoff."""

HELD_FOR = timedelta(minutes=20)
"""A hold that only a person can end counts as final after this time."""

TEMPORARY_HOLDS = frozenset(
    {
        Hold.OBSERVATION_INCOMPLETE,
        Hold.NO_QUORUM,
        Hold.NODE_OFFLINE,
        Hold.CONFIG_UNREAD,
        Hold.POWER_UNKNOWN,
        Hold.TASK_RUNNING,
        Hold.IN_FLIGHT,
        Hold.AMBIGUOUS,
        Hold.BACKOFF,
        Hold.BUDGET,
        Hold.TOMBSTONED,
        Hold.AUDIT,
    }
)
"""Holds that end by themselves when the cluster is healthy."""


def _is_all_seen(result: CycleResult) -> bool:
    assert result.inputs is not None
    guests = result.inputs.observed.guests.values()
    return not result.status.gaps and all(isinstance(one.config, Known) for one in guests)


class Killed(BaseException):
    """The process was killed. It runs and writes nothing more."""


@dataclass(slots=True)
class IdleCheck:
    """Finds out when the daemon is idle: all guests are converged, or held for a person.

    A hold for one of ``accepted_holds`` is an expected end.
    """

    accepted_holds: frozenset[Hold] = frozenset()
    since: timedelta | None = None

    def is_over(self, result: CycleResult, now: timedelta) -> bool:
        subjects = result.status.subjects
        waiting = [one for one in subjects if not one.is_ready]
        if result.plan is None or result.plan.on_guests or not _is_all_seen(result):
            self.since = None
            return False
        if not waiting:
            return result.status.quorate
        held = [one.verdict for one in waiting if isinstance(one.verdict, Held)]
        if len(held) == len(waiting) and all(one.reason in self.accepted_holds for one in held):
            return result.status.quorate
        if len(held) < len(waiting) or any(one.reason in TEMPORARY_HOLDS for one in held):
            self.since = None
            return False
        self.since = self.since if self.since is not None else now
        return now - self.since >= HELD_FOR


@dataclass(slots=True, kw_only=True)
class DaemonRun:
    """A daemon with the given API, prober, journal and manifests."""

    api: PveApi
    prober: Prober
    journal: Journal
    manifests: str
    accepted_holds: frozenset[Hold] = frozenset()
    orders: tuple[Order, ...] = ()
    approves: bool = False
    """A person approves each request and each offer at once."""
    seed: int = 0
    last: CycleResult | None = None
    cycles: int = 0
    errors: list[Exception] = field(default_factory=list)
    audit_findings: list[str] = field(default_factory=list)
    """Plans that the audit rejected."""

    async def run_until_idle(self, *, at_least: timedelta = timedelta()) -> None:
        """Run until nothing is left to do, except for a person."""
        idle = IdleCheck(self.accepted_holds)
        began = asyncio.get_running_loop().time()

        def over(result: CycleResult) -> bool:
            spent = timedelta(seconds=asyncio.get_running_loop().time() - began)
            is_idle = idle.is_over(result, spent)
            return spent > TIME_LIMIT or (is_idle and spent >= at_least)

        await self.run_until(over)

    async def run_until(self, is_over: Callable[[CycleResult], bool]) -> None:
        """Run until ``is_over`` returns true for a cycle.

        Raises:
            Killed: the daemon was killed.
        """

        def done(result: CycleResult) -> None:
            self.last = result
            self.cycles += 1
            self.audit_findings += [
                found.message for found in result.status.findings if "audit-" in found.code
            ]
            asked = (*result.status.awaiting_approval, *result.status.offers)
            if self.approves and asked:
                self.orders += (approval_of(asked[0], len(self.orders)),)
                book.append(self.orders[-1])
            elif is_over(result):
                daemon.loop.stop()

        book = MemoryOrderBook()
        for order in self.orders:
            book.append(order)
        daemon = WholeDaemon(
            book=book,
            api=self.api,
            prober=self.prober,
            journal=self.journal,
            manifests=Manifests(self._tree),
            clock=VirtualClock(),
            caller=DEFAULT_TOKEN.partition("=")[0],
            on_cycle=done,
            on_error=self.errors.append,
            seed=self.seed,
        )
        is_killed = False
        try:
            await daemon.run()
        except* Killed:
            is_killed = True
        if is_killed:
            raise Killed

    def _tree(self) -> SourceTree:
        text = self.manifests.encode()
        file = SourceFile(path="all.yaml", content=text, size_bytes=len(text))
        return SourceTree(root="desired-state", files=(file,))

    def summary(self) -> str:
        """Return the result of the last cycle, for failure messages."""
        if self.last is None:
            return "no cycle"
        status = self.last.status
        lines = [f"{one.name}: {_verdict_text(one.verdict)}" for one in status.subjects]
        lines += [f"gap: {gap}" for gap in status.gaps]
        lines += [f"finding: {found.code} {found.message}" for found in status.findings]
        lines += [f"cycle failed: {error!r}" for error in self.errors]
        return f"{self.cycles} cycles; stalled: {status.stalled!r}; " + "; ".join(lines)


def approval_of(asked: Planned, number: int) -> Approve:
    now, name = VirtualClock().now(), OrderId(f"approval-{number}")
    until, action = now + timedelta(hours=3), approval_key(asked.action)
    return Approve(id=name, at=now, by="siti", reason="", until=until, action=action)


def _verdict_text(verdict: object) -> str:
    match verdict:
        case Held(reason=reason, message=message):
            return f"held {reason.value}: {message}"
        case Act(actions=actions):
            return f"acts: {', '.join(actions)}"
        case _:
            return "converged"


def seed_of(name: str) -> int:
    """Return the seed of a case. It depends only on the name, so that the case is repeatable."""
    return zlib.crc32(name.encode())
