"""Run one process of qlop until it is stopped, killed, or the story ends.

A killed process only leaves its journal. From that moment, none of its calls reaches the cluster,
and it writes nothing more.
"""

import asyncio
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, fields
from enum import Enum
from pathlib import Path

import structlog

from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.controller.loop import Triggers
from qlop.cycle.executor.executor import BUG
from qlop.cycle.observer.health.checked_guest import CheckedGuest
from qlop.daemon.leases import STANDBY_POLL
from qlop.features.load_tests.run.runner import Measure
from qlop.model.action.action_id import action_name
from qlop.model.archives.retention import RetentionApproved
from qlop.model.desired.state import Desired
from qlop.model.history.records import (
    ActionRecord,
    CommitRecord,
    Dispatched,
    Finished,
    GuestsSeen,
    Intended,
    JournalRecord,
    Notice,
)
from qlop.model.history.uptime import Heartbeat
from qlop.model.ids import ActionId
from qlop.model.observed.own_machine import OwnMachine
from qlop.model.orders.orders import Order
from qlop.model.status.event import Event, EventKind
from qlop.ports import ErrorKind, Json, PortError, Prober, PveApi, PveCall, RemoteShell
from qlop.reporting.descriptions.order import order_text
from qlop.reporting.render.history import notice_text
from qlop.sources import files
from tests.adapters.journal.memory_order_book import MemoryOrderBook
from tests.local_manifests import Manifests
from tests.scenarios.transcript import Transcript
from tests.simulated.prober import is_probe
from tests.virtual_time import VirtualClock
from tests.whole_daemon import WholeDaemon


@dataclass(slots=True)
class Disk:
    """The journal's records, which remain when qlop stops."""

    records: list[JournalRecord] = field(default_factory=list)
    full: bool = False


@dataclass(slots=True)
class Lease:
    """The lease of all qlops on a machine, with the name of its holder."""

    holder: str = ""


@dataclass(slots=True, kw_only=True)
class Environment:
    """Everything that exists independently of a process of qlop."""

    api: PveApi
    caller: str
    """The API token without its secret."""
    prober: Prober
    copy_prober: Callable[[CheckedGuest], Prober]
    measure: Measure | None = None
    shell: RemoteShell | None
    root: Path
    clock: VirtualClock
    disk: Disk
    lease: Lease
    transcript: Transcript
    check: Callable[[PveCall, Desired | None], None]
    on_cycle: Callable[[CycleResult], None]
    machine: OwnMachine = field(default_factory=OwnMachine)
    """The machine that qlop runs on."""
    node_shell: RemoteShell | None = None
    reports_risks: bool = False
    book: MemoryOrderBook = field(default_factory=MemoryOrderBook)
    """The orders of people."""
    kill_points: list[tuple[str, str]] = field(default_factory=list)
    """Actions and moments at which qlop will be killed."""


class DaemonRun:
    """One process of qlop."""

    def __init__(self, name: str, environment: Environment) -> None:
        self.name = name
        self.errors: list[str] = []
        self.triggers = Triggers()
        self._environment = environment
        self._alive = True
        self._finished: dict[ActionId, Finished | None] = {}
        self._daemon: WholeDaemon | None = None
        self._task: asyncio.Task[None] | None = None

    @property
    def is_dead(self) -> bool:
        """Return whether the process was killed, or has stopped."""
        return not self._alive

    @property
    def is_idle(self) -> bool:
        """Return whether no action is in flight."""
        return self._daemon is None or not self._daemon.executor.inflight

    def start(self) -> None:
        """Start the process."""
        self._task = asyncio.create_task(self._run(), name=self.name)

    def kill(self) -> None:
        """End the process at once, like SIGKILL."""
        self._alive = False
        if self._environment.lease.holder == self.name:
            self._environment.lease.holder = ""
        if self._task is not None:
            self._task.cancel()

    async def stop(self) -> None:
        """Ask the process to stop, like SIGTERM, and wait for its end."""
        if self._daemon is not None and self._task is not None:
            self._daemon.executor.stop()
            self._daemon.loop.stop()
            await self._task
        else:
            self.kill()
        await self.ended()

    async def ended(self) -> None:
        """Wait for the end of the process, and raise its error if it failed."""
        if self._task is not None:
            await asyncio.wait([self._task])
            if not self._task.cancelled() and (error := self._task.exception()):
                raise error

    async def call(self, call: PveCall) -> Json:
        """Pass a call to the cluster. Record it if it changes something."""
        await self._block_if_dead()
        if not call.is_mutation or is_probe(call):
            return await self._environment.api.call(call)
        await self._block_if_killed_at("sending")
        assert self._daemon is not None
        last = self._daemon.cycle_runner.last
        source = last.inputs if last is not None else None
        self._environment.check(call, source.desired if source is not None else None)
        self._environment.transcript.line("  sends", call_text(call))
        try:
            answer = await self._environment.api.call(call)
        except PortError as error:
            await self._block_if_dead()
            kind = error.kind.value
            self._environment.transcript.line(
                "  answer", f"{kind}: {error}", codes=kind, message=str(error)
            )
            raise
        await self._block_if_dead()
        await self._block_if_killed_at("sent")
        return answer

    def append(self, record: JournalRecord) -> None:
        """Write a record to the journal."""
        if not self._alive:
            return
        if isinstance(record, Notice):
            self._note(record)
            return
        if isinstance(record, GuestsSeen | Heartbeat | CommitRecord):
            self._store(record)
            return
        verb = self._verb_of(record)
        self._finished[record.action] = record if isinstance(record, Finished) else None
        if isinstance(record, Finished) and self._kill_at("ended", verb):
            return
        self._store(record)
        if isinstance(record, Intended):
            self._kill_at("intended", verb)
        if isinstance(record, Dispatched):
            self._kill_at("dispatched", verb)

    def records(self) -> Sequence[JournalRecord]:
        """Return the journal."""
        return tuple(self._environment.disk.records)

    async def _run(self) -> None:
        environment = self._environment
        if environment.lease.holder:
            environment.transcript.line(self.name, "waits for the lease that another qlop holds")
        while environment.lease.holder:
            await environment.clock.sleep(STANDBY_POLL)
        environment.lease.holder = self.name
        self._daemon = WholeDaemon(
            api=self,
            prober=environment.prober,
            copy_prober=environment.copy_prober,
            measure=environment.measure,
            journal=self,
            manifests=Manifests(lambda: files.load(environment.root), environment.clock),
            clock=environment.clock,
            caller=environment.caller,
            on_cycle=self._cycled,
            on_error=lambda error: self.errors.append(f"a cycle failed: {error!r}"),
            on_event=self._note_event,
            is_leading=self._leads,
            shell=environment.shell,
            node_shell=environment.node_shell,
            book=environment.book,
            machine=environment.machine,
            triggers=self.triggers,
        )
        if environment.reports_risks:
            self._daemon.cycle_runner.features.lists_backups = True
            self._daemon.cycle_runner.features.report_risks()
        await self._daemon.run()
        self._alive = False
        if self._leads():
            environment.lease.holder = ""

    def _leads(self) -> bool:
        return self._environment.lease.holder == self.name

    def _cycled(self, result: CycleResult) -> None:
        if self._alive:
            self._environment.on_cycle(result)

    def _note_event(self, event: Event) -> None:
        if not self._alive:
            return
        transcript = self._environment.transcript
        message = event.message
        if event.kind is EventKind.REVISION_LOADED:
            message = transcript.revision(message)
        if BUG in message:
            self.errors.append(message)
        text, codes = f"{event.kind.value}: {message}", [event.kind.value, *self._codes(event)]
        if event.need is not None:
            reason, _, message = message.partition(": ")
            codes += [reason, f"need={event.need.name.lower()}"]
        transcript.line(event.subject, text, codes=" ".join(codes), message=message)

    def _codes(self, event: Event) -> Iterable[str]:
        """Yield the verb and the outcome of the event's action, or the kind of its order."""
        if event.action is not None:
            yield action_name(event.action).word
            if finished := self._finished.get(event.action):
                yield from filter(None, [finished.outcome.value, finished.error])
        elif event.kind in {EventKind.ORDER_GIVEN, EventKind.ORDER_ENDED}:
            orders = [one for one in self._environment.book.records() if isinstance(one, Order)]
            yield from {type(one).__name__ for one in orders if order_text(one) in event.message}

    def _store(self, record: JournalRecord) -> None:
        if self._environment.disk.full:
            raise PortError(ErrorKind.TRANSIENT, "the journal can't be written: disk full")
        self._environment.disk.records.append(record)

    def _note(self, notice: Notice) -> None:
        self._store(notice)
        if not isinstance(notice, RetentionApproved) or notice.approval is not None:
            text, values = (
                notice_text(notice),
                [getattr(notice, one.name) for one in fields(notice)],
            )
            codes = [
                type(notice).__name__,
                *(one.value for one in values if isinstance(one, Enum)),
            ]
            self._environment.transcript.line("  notes", text, codes=" ".join(codes), message=text)

    def _verb_of(self, record: ActionRecord) -> str:
        if isinstance(record, Intended):
            return record.verb.value
        return action_name(record.action).word

    def _kill_at(self, moment: str, verb: str) -> bool:
        """Kill the process if this was planned, and return whether."""
        if (moment, verb) not in self._environment.kill_points:
            return False
        self._environment.kill_points.remove((moment, verb))
        self._environment.transcript.line("> qlop", f"is killed: {verb} {moment}")
        self.kill()
        return True

    async def _block_if_killed_at(self, moment: str) -> None:
        action = structlog.contextvars.get_contextvars()["action"]
        if self._kill_at(moment, action_name(ActionId(action)).word):
            await self._block_if_dead()

    async def _block_if_dead(self) -> None:
        if not self._alive:
            await asyncio.get_running_loop().create_future()


_LONG = 48


def call_text(call: PveCall) -> str:
    """Return a call as text, without long values."""
    return " ".join([f"{call.method.value} {call.path}", *_parameters(call)])


def _parameters(call: PveCall) -> Iterable[str]:
    for name, value in sorted(call.params.items()):
        text = str(value)
        if name == "digest":
            continue
        short = len(text) <= _LONG and "\n" not in text and name not in {"sshkeys", "description"}
        yield f"{name}={text}" if short else f"{name}=…"
