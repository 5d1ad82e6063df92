"""Write or remove owner marks, or wait for a running daemon to do it."""

import asyncio
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path

from qlop.adapters.settings.settings import Settings
from qlop.cli.client import daemon_client, usable_manifests
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.own_reads import own_cycles
from qlop.cli.printing import terminal
from qlop.cli.printing.progress import count_bar
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.observer.observer import ObserverCache
from qlop.cycle.planner import adopt_guest
from qlop.daemon.wiring import for_commands
from qlop.daemon.wiring.components import Components
from qlop.model.action import expect
from qlop.model.history.records import Finished, GuestsSeen, Intended, JournalRecord, Outcome
from qlop.model.ids import ActionId, VmId
from qlop.model.plan.plan import Plan
from qlop.model.value_class import value_class
from qlop.ports import ErrorKind, PortError
from qlop.upkeep.background import in_background

TIMEOUT_S = 60.0
"""Stop if no further guest is done for so long. Writing a mark takes a second."""
POLL_INTERVAL = timedelta(seconds=1)


@value_class
class MarkOrder:
    """An order, given at ``at``, to write or remove the owner marks of ``vmids``."""

    vmids: frozenset[VmId]
    owner: str
    """``OURS`` to write the marks, ``UNMANAGED`` to remove them."""
    at: datetime
    done: Callable[[CycleResult], frozenset[VmId]]
    """Return the guests that are done, as an observation of the cluster shows."""
    cache: ObserverCache
    """Data that was read from the cluster before."""


@value_class
class MarkResult:
    """The guests that are done, and the last observation, which shows why others are not."""

    done: frozenset[VmId]
    last: CycleResult | None


@dataclass(slots=True)
class _Deadline:
    """The time limit of the wait. It ends ``TIMEOUT_S`` after the last guest was done."""

    at: float
    done: int = 0

    def is_over(self, done: int, now: float) -> bool:
        if done > self.done:
            self.at, self.done = now, done
        return now - self.at > TIMEOUT_S


def run(settings: Settings, order: MarkOrder, title: str) -> MarkResult:
    """Carry out an order, with a progress bar called ``title``, and return the result.

    Raises:
        PortError: if neither a daemon nor this command can write the marks.
    """
    with count_bar(title, len(order.vmids), terminal.error_console()) as show_done:
        return asyncio.run(_carry_out(settings, order, show_done))


async def _carry_out(
    settings: Settings, order: MarkOrder, show_done: Callable[[int], None]
) -> MarkResult:
    tree = await usable_manifests.find(settings)
    try:
        async with for_commands.read_write(settings, tree, is_cached=True) as parts:
            return await write_marks(parts, order, show_done)
    except PortError as error:
        if error.kind is not ErrorKind.CONFLICT:  # A conflict means that a daemon is running.
            raise
    async with for_commands.read_only(settings, tree) as parts:
        last_look = partial(_last_look, settings.socket_file)
        return await await_daemon(parts, order, show_done, last_look)


async def write_marks(
    parts: Components, order: MarkOrder, show_done: Callable[[int], None]
) -> MarkResult:
    """Run cycles that only write owner marks, until all guests are done or no more will be."""
    last: CycleResult | None = None
    parts.observer.learn(order.cache)
    parts.cycle_runner.allow = partial(only_marks, vmids=order.vmids)
    deadline = _Deadline(at=_now())

    def is_over(result: CycleResult) -> bool:
        nonlocal last
        last = result
        done = len(order.done(result))
        show_done(done)
        return done == len(order.vmids) or deadline.is_over(done, _now())

    async def show_written() -> None:  # One cycle can write all marks.
        while parts.executor is not None:
            await asyncio.sleep(POLL_INTERVAL.total_seconds())
            show_done(parts.executor.marks_written)

    async with in_background(show_written()):
        await own_cycles.run(parts, is_over)
    return MarkResult(done=order.done(last) if last else frozenset(), last=last)


def only_marks(plan: Plan, vmids: frozenset[VmId]) -> Plan:
    """Return ``plan`` with only the actions that write or remove the owner marks of ``vmids``.

    Journal notes are left out too: the command that carries out the whole plan writes them. Only
    the values of these guests are recorded, so that the next commit is not taken for a change in PVE.
    """
    actions = tuple(
        planned
        for planned in plan.on_guests
        if planned.action.vmid in vmids and adopt_guest.changes_owner(planned)
    )
    watched = tuple(one for one in plan.seen.watched if one.vmid in vmids) if plan.seen else ()
    seen = GuestsSeen(at=plan.seen.at, watched=watched) if plan.seen and watched else None
    return replace(plan, actions=actions, journal_notes=(), trial_results=(), seen=seen)


async def await_daemon(
    parts: Components,
    order: MarkOrder,
    show_done: Callable[[int], None],
    last_look: Callable[[], datetime | None],
) -> MarkResult:
    """Wait until the daemon has written all marks, and has read the cluster afterwards.

    Before that look, ``qlop plan`` and ``qlop status`` would still show the old owners.
    This command reads the cluster only if the daemon does not answer or makes no progress. PVE
    does not record when the notes of a container change, so each guest has to be read then.
    """
    deadline = _Deadline(at=_now())
    while True:
        done = marked(parts.records(), order)
        show_done(len(done))
        if done.keys() == order.vmids:
            looked_at = last_look()
            if looked_at is None:
                break
            if all(written_at <= looked_at for written_at in done.values()):
                return MarkResult(done=order.vmids, last=None)
        if deadline.is_over(len(done), _now()):
            break
        await parts.clock.sleep(POLL_INTERVAL)
    parts.observer.learn(order.cache)
    for vmid in order.vmids:
        parts.observer.touch(vmid)
    result = await parts.cycle_runner.cycle(read_manifests=True, act=False)
    return MarkResult(done=order.done(result), last=result)


def _last_look(socket: Path) -> datetime | None:
    """Return when the daemon's last complete observation began, None if it does not tell."""
    match daemon_client.ask(socket, "status"):
        case DaemonReply(document={"observed_at": str() as at}):
            return datetime.fromisoformat(at)
        case _:
            return None


def marked(records: Iterable[JournalRecord], order: MarkOrder) -> dict[VmId, datetime]:
    """Return when owner marks were written or removed, after the order was given."""
    intended: dict[tuple[ActionId, int], VmId] = {}
    done: dict[VmId, datetime] = {}
    for record in records:
        if record.at < order.at:
            continue
        match record:
            case Intended() if expect.OWNER.get(record) == order.owner:
                intended[record.action, record.attempt] = record.vmid
            case Finished(outcome=Outcome.SUCCEEDED):
                vmid = intended.get((record.action, record.attempt))
                if vmid in order.vmids:
                    done[vmid] = record.at
            case _:
                pass
    return done


def _now() -> float:
    return asyncio.get_running_loop().time()
