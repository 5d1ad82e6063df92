"""Take, test and restore dumps, by schedule and on request.

Dumps and cycles do not wait for each other. While a guest is dumped, the planner sees a running
task on it, and holds its changes.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any, Final, NoReturn, assert_never

import structlog

from qlop.adapters.system import progress
from qlop.features.dumps.plan import due, ordered_dump
from qlop.features.dumps.plan.choose import former_folders
from qlop.features.dumps.plan.due import Due
from qlop.features.dumps.run import process, reachable_guest
from qlop.features.dumps.run.dump_state import DumpState
from qlop.features.dumps.run.job import (
    CheckRestore,
    DumpAccess,
    Job,
    JobResult,
    ReachableGuest,
    RemoveExpired,
    Report,
    Restore,
    RestoreTable,
    Step,
    TakeDump,
    VerifyDump,
)
from qlop.features.dumps.run.load_record import OrderedLoads
from qlop.features.dumps.run.take import missing_bytes
from qlop.model import bugs
from qlop.model.archives.retention import Kept, Retention, approved_policy
from qlop.model.bugs import Part, PartKind
from qlop.model.evidence import Fact
from qlop.model.features.dumps import (
    AcceptRequest,
    CheckRequest,
    DesiredDump,
    DumpRequest,
    DumpStatus,
    DumpTask,
    RestoreRequest,
    StoredDump,
    TableRequest,
    TakeRequest,
    VerifyRequest,
)
from qlop.model.ids import CycleId, GuestName, OrderId, Upid
from qlop.model.observed.state import ObservedGuest, ObservedTask
from qlop.model.orders.orders import Order, Revoke
from qlop.model.orders.orders import Restore as RestoreOrder
from qlop.model.plan.plan import PlanInput
from qlop.model.status.event import Event, EventKind
from qlop.model.status.green_words import proven_dump
from qlop.model.times.local_time import local_text
from qlop.model.units import rounded_size
from qlop.ports import Clock, ErrorKind, Ids, PortError, PveApi

CHECK_EVERY: Final = timedelta(seconds=20)
FIRST_CHECK: Final = timedelta(seconds=1)
"""The interval until the first plan exists."""
READ_EVERY: Final = timedelta(minutes=15)
"""Somebody may delete dumps by hand, or a NAS may fail."""
SHORT_PAUSE: Final = timedelta(minutes=1)
"""The pause if a guest can't be used now, or a storage can't be read."""
LOAD_PAUSES: Final = 4
"""A failed load has kept clients out. The pause after it is this many times as long."""
PLANNED_AT_MOST: Final = timedelta(minutes=1)
PLANNED_POLL: Final = timedelta(seconds=0.2)
TASKS_KEPT: Final = 100

Work = Callable[[], Coroutine[Any, Any, object]]

log = structlog.get_logger(__name__)


def _ignore(_: str) -> None:
    """Report nothing."""


@dataclass(slots=True, kw_only=True)
class DumpRunner:
    """Manages the dumps of all servers.

    ``inputs`` returns the data of the last plan. ``access`` is None if the settings for
    dumps are missing.
    """

    inputs: Callable[[], PlanInput | None]
    api: PveApi
    access: DumpAccess | None
    clock: Clock
    ids: Ids
    on_event: Callable[[Event], None]
    request_cycle: Callable[[], None]
    has_plan: Callable[[], bool] = lambda: True
    """Loading an ordered dump replaces data, so it waits while a bug stops the cycles."""
    on_request: Callable[[DumpRequest, str], None] = lambda _request, _by: None
    give: Callable[[Order], None] = lambda _: None
    """Saves an order."""
    do: Callable[[Job, Report], Awaitable[JobResult]] = process.run
    _states: dict[str, DumpState] = field(default_factory=dict)
    _busy: dict[GuestName, ObservedTask] = field(default_factory=dict)
    _locks: dict[GuestName, progress.Turns] = field(default_factory=dict)
    """Two tests at once in one guest would use the same database."""
    _seen: dict[GuestName, ObservedGuest] = field(default_factory=dict)
    """The last known state of guests. Dumps continue while PVE's API does not answer."""
    _tasks: dict[str, DumpTask] = field(default_factory=dict)
    _loads: OrderedLoads = field(init=False)
    _news: asyncio.Event = field(default_factory=asyncio.Event)

    def __post_init__(self) -> None:
        """Without the settings, no record is read or written."""
        self._loads = OrderedLoads(self.access.locks if self.access is not None else Path())

    async def run(self) -> NoReturn:
        """Take and test dumps when they are due. This never returns."""
        async with asyncio.TaskGroup() as group:
            while True:
                self._news.clear()
                for state in self._wanted():
                    work = self._next(state) if state.is_idle else None
                    if work is not None:
                        state.work = group.create_task(self._guarded(state, work), name="dump")
                pause = CHECK_EVERY if self.inputs() is not None else FIRST_CHECK
                try:
                    async with asyncio.timeout(pause.total_seconds()):
                        await progress.rest(self._news.wait())
                except TimeoutError:
                    continue

    def guest_tasks(self) -> tuple[ObservedTask, ...]:
        """Return the guests that are busy with dumps, as tasks that the planner waits for."""
        return tuple(self._busy.values())

    def stored(self) -> Mapping[tuple[str, str], tuple[datetime, ...]]:
        """Return when the dumps of each server were taken, if they were read."""
        return {
            (name, state.dump.retention.place): tuple(
                dump.began_at for dump in state.archive.dumps
            )
            for name, state in self._states.items()
            if state.archive is not None and not state.unread
        }

    def verified(self) -> Mapping[str, StoredDump | None]:
        """Return the newest verified dump of each server whose dumps were read."""
        found: dict[str, StoredDump | None] = {}
        for name, state in self._states.items():
            if state.archive is not None and not state.unread:
                good = [one for one in state.archive.dumps if one.is_verified]
                found[name] = replace(good[-1], databases=()) if good else None
        return found

    def _approved(self, dump: DesiredDump) -> DesiredDump:
        """Return a dump with the schedule and the retention that were approved last."""
        inputs = self.inputs()
        assert inputs is not None, "without a plan there are no dumps"
        key = Kept.DUMP.of(dump.name)
        approved = approved_policy(inputs.history.retentions, key, dump.retention)
        keep = approved.keep.at_least(dump.keep if inputs.absence is None else Retention())
        return replace(dump, keep=keep, schedule=approved.follow(dump.schedule))

    def statuses(self) -> tuple[DumpStatus, ...]:
        """Return the status of the dumps of each server."""
        found = (
            DumpStatus(
                name=state.dump.name,
                guest=state.dump.guest,
                zone=state.dump.schedule.zone,
                max_data_loss=state.dump.max_data_loss,
                dumps=state.archive.dumps if state.archive is not None else (),
                doing=state.doing,
                problem=self._missing_settings() or state.current_problem,
                remarks=state.archive.problems if state.archive is not None else (),
                missing_bytes=missing_bytes(state.archive) if state.archive is not None else 0,
                ordered=self._loads.status(self._pending(state), state, self._missing_settings()),
                left_out=state.rows_left_out(self.clock.now()),
                unread=self._missing_settings() or state.why_unknown,
                read_at=state.seen,
            )
            for state in self._wanted()
        )
        return tuple(proven_dump(one, self.clock.now()) for one in found)

    def _pending(self, state: DumpState) -> RestoreOrder | None:
        inputs = self.inputs()
        order = ordered_dump.pending(inputs, state.dump) if inputs is not None else None
        return None if order is None or order.id in self._loads.revoked else order

    def ask(self, request: DumpRequest, by: str) -> str:
        """Start a dump or restore for a person as soon as possible, and return its number.

        Raises:
            PortError: if there is no such dump.
        """
        state = {one.dump.name: one for one in self._wanted()}.get(request.dump)
        if state is None:
            raise PortError(ErrorKind.NOT_FOUND, f"No DatabaseDump is called {request.dump}.")
        if missing := self._missing_settings():
            raise PortError(ErrorKind.INVALID, missing)
        log.info("dump asked for", dump=request.dump, request=type(request).__name__, by=by)
        number = self.ids.cycle_id()
        self._tasks[number] = DumpTask(doing="waiting for other work with these dumps")
        for old in [*self._tasks][:-TASKS_KEPT]:
            del self._tasks[old]
        state.requests.append((number, request))
        if not isinstance(request, CheckRequest):
            self.on_request(request, by)
        self._news.set()
        return number

    def task(self, number: str) -> DumpTask | None:
        """Return the state of a dump or restore, None if the number is unknown."""
        return self._tasks.get(number)

    def _missing_settings(self) -> str:
        return "" if self.access is not None else "The settings guest_ssh and dumps are missing."

    def _wanted(self) -> list[DumpState]:
        """Return the dumps in the manifests. If a manifest has changed, its dumps are read again."""
        inputs = self.inputs()
        if inputs is None:
            return []
        for dump in inputs.desired.dumps:
            state = self._states.setdefault(dump.name, DumpState(dump))
            if state.dump != dump and state.is_idle:
                self._states[dump.name] = state.changed_to(dump)
        return [self._states[dump.name] for dump in inputs.desired.dumps]

    def _next(self, state: DumpState) -> Work | None:
        """Return the next step, None if nothing is due."""
        now = self.clock.now()
        if self.access is None:
            return None
        if state.requests:
            return partial(self._asked, state, *state.requests.pop(0))
        if state.archive is None or state.unread or state.read_at is None:
            is_recent = state.read_at is not None and now - state.read_at < SHORT_PAUSE
            return None if is_recent else partial(self._job, state, ())
        inputs, order = self.inputs(), self._pending(state)
        if inputs and order and self._loads.is_next(order, state.dump.name):
            # No dump is taken meanwhile: it would have the older data, and be the newest one.
            state.wanted = Due.NOTHING
            waits = state.failed is Due.NOTHING and now < (state.retry_at or now)
            is_due = not waits and self.has_plan() and ordered_dump.is_ready(inputs, order)
            return partial(self._ordered, state, order, inputs) if is_due else None
        wanted = due.due(self._approved(state.dump), state.archive.dumps, now)
        waits = state.retry_at is not None and now < state.retry_at and wanted is state.failed
        if wanted is not Due.NOTHING and not waits:
            state.wanted = wanted
            return partial(self._take if wanted is Due.TAKE else self._test, state)
        return partial(self._job, state, ()) if now - state.read_at >= READ_EVERY else None

    async def _guarded(self, state: DumpState, work: Work) -> None:
        """Run ``work``. A bug in it must not end the daemon."""
        part = Part(PartKind.TASK, f"the dump {state.dump.name}")
        try:
            async with progress.watched(part, changes=True):
                await work()
            bugs.passed(part)
        except Exception as error:
            if not bugs.failed(part, error):
                log.exception("dump broke", dump=state.dump.name)
            self._failed(state, state.wanted, f"Internal error of qlop: {error}. See its log.")
        finally:
            state.doing = ""
            self._news.set()
            self.request_cycle()

    async def _asked(self, state: DumpState, number: str, request: DumpRequest) -> None:
        """Run the request of a person, and store its result."""

        def report(text: str) -> None:
            self._tasks[number] = DumpTask(doing=text)

        problem, note = "The work was interrupted.", ""
        try:
            match request:
                case TakeRequest():
                    problem = await self._take(state, report, is_manual=True)
                    problem = problem or await self._test(state, report)
                case VerifyRequest():
                    problem = await self._test(state, report)
                case RestoreRequest():
                    problem, note = await self._restore(state, request, report)
                case TableRequest():
                    problem, note = await self._restore_table(state, request, report)
                case CheckRequest():
                    problem = await self._check(state, request)
                case AcceptRequest():
                    problem = (await self._job(state, (request,))).problem
                case _ as never:
                    assert_never(never)
        finally:
            self._tasks[number] = DumpTask(doing="", has_ended=True, problem=problem, note=note)

    async def _ordered(self, state: DumpState, order: RestoreOrder, inputs: PlanInput) -> None:
        """Restore a dump that a person has ordered with a backup. The last one revokes the order."""
        name, began = state.dump.name, self.clock.now()
        end = self._loads.end(order, name)
        if end is None:
            end = self._loads.attempted(order, name, *await self._load(state, order, inputs))
        now = self.clock.now()
        if problem := end.problem:
            if end.has_ended:
                problem = ordered_dump.needs_person(order, state.dump, end)
            self._failed(
                state, Due.NOTHING, problem, max(SHORT_PAUSE, LOAD_PAUSES * (now - began))
            )
            return
        if self._loads.are_all_done(order) and order.id not in self._loads.revoked:
            number, reason = OrderId(self.ids.cycle_id()), "the dump is restored"
            self.give(
                Revoke(id=number, at=now, by="qlop", reason=reason, until=now, order=order.id)
            )
            self._loads.revoked.add(order.id)
        self._succeeded(state)

    async def _load(
        self, state: DumpState, order: RestoreOrder, inputs: PlanInput
    ) -> tuple[str, str]:
        stored = {
            name: one.archive.dumps if one.archive is not None else ()
            for name, one in self._states.items()
            if one.dump.engine is state.dump.engine
        }
        request = ordered_dump.too_late(inputs, order) or ordered_dump.request(
            order, state.dump, stored
        )
        if isinstance(request, str):
            return request, ""
        left_out = ordered_dump.left_out(order, state.dump, stored[state.dump.name])
        state.left_out = left_out, self.clock.now() + ordered_dump.TRIED_FOR
        if not request.databases:
            return "", ""
        self.on_request(request, order.by)
        return await self._restore(state, request, _ignore, order.at)

    async def _take(
        self, state: DumpState, report: Report = _ignore, *, is_manual: bool = False
    ) -> str:
        """Take a dump. Return the reason if this failed, otherwise an empty text."""
        dump = state.dump
        async with self._occupied(dump.guest) as guest:
            if isinstance(guest, str):
                return self._failed(state, Due.TAKE, guest, SHORT_PAUSE)
            inputs = self.inputs()
            clocks_agree = inputs is not None and not inputs.cluster_ahead
            steps: list[Step] = [TakeDump(source=guest, is_manual=is_manual)]
            if clocks_agree:  # By a wrong clock, dumps look older than they are.
                steps.append(RemoveExpired())
            result = await self._job(state, steps, report)
        if result.problem:
            return self._failed(state, Due.TAKE, result.problem)
        return self._succeeded(state)

    async def _test(self, state: DumpState, report: Report = _ignore) -> str:
        """Test the newest dump. Return the reason if it is not verified, otherwise an empty text."""
        async with self._occupied(state.dump.test_on) as guest:
            result = await self._job(state, (VerifyDump(guest=guest),), report)
        if result.problem:
            return self._failed(state, Due.TEST, result.problem)
        if result.archive is not None and result.archive.dumps:
            dump = result.archive.dumps[-1]
            text = f"{rounded_size(dump.size)} with {dump.row_count:,} rows restored completely"
            self._emit(state, EventKind.DUMP_VERIFIED, text)
        return self._succeeded(state)

    async def _check(self, state: DumpState, request: CheckRequest) -> str:
        """Return why a restore could not begin, otherwise an empty text."""
        async with self._occupied(request.into) as guest:
            if isinstance(guest, str):
                return guest
            return (await self._job(state, (CheckRestore(request=request, guest=guest),))).problem

    async def _restore(
        self,
        state: DumpState,
        request: RestoreRequest,
        report: Report,
        ordered_at: datetime | None = None,
    ) -> tuple[str, str]:
        """Restore databases. Return the reason if this failed, and the note for the user."""
        order, record = self._pending(state), None
        is_live = request.into == state.dump.guest and any(a == b for a, b in request.databases)
        if order is not None and is_live:
            record = self._loads.record(order, state.dump.name)
        async with self._occupied(request.into) as guest:
            if isinstance(guest, str):
                return guest, ""
            if ordered_at is not None and self._pending(state) is None:
                return "The order was revoked.", ""
            step = Restore(request=request, guest=guest, record=record, ordered_at=ordered_at)
            result = await self._job(state, (step,), report)
        if not result.problem:
            state.left_out = state.left_out if ordered_at else None
            names = ", ".join(new for _, new in request.databases)
            at = local_text(request.began_at, state.dump.schedule.zone)
            text = f"{names} in {request.into}, as of {at}"
            self._emit(
                state, EventKind.DATABASE_RESTORED, ". ".join(filter(None, [text, result.note]))
            )
        return result.problem, result.note

    async def _restore_table(
        self, state: DumpState, request: TableRequest, report: Report
    ) -> tuple[str, str]:
        """Restore a copy of one table. Return the reason if this failed, and the note for the user."""
        async with self._occupied(request.into or state.dump.guest) as guest:
            if isinstance(guest, str):
                return guest, ""
            result = await self._job(state, (RestoreTable(request=request, guest=guest),), report)
        if not result.problem:
            copy, _, _ = result.note.partition("\n")
            at = local_text(request.began_at, state.dump.schedule.zone)
            self._emit(state, EventKind.DATABASE_RESTORED, f"table {copy}, as of {at}")
        return result.problem, result.note

    async def _job(
        self, state: DumpState, steps: Sequence[Step], report: Report = _ignore
    ) -> JobResult:
        """Run ``steps`` in a separate process, and store the new list of dumps."""
        inputs = self.inputs()
        assert inputs is not None, "without a plan there are no dumps"
        assert self.access is not None, "without settings nothing is begun"

        def doing(text: str) -> None:
            state.doing = text
            report(text)
            self.request_cycle()

        job = Job(
            cluster=inputs.desired.cluster.name,
            dump=self._approved(state.dump),
            access=self.access.of(state.dump.name),
            steps=tuple(steps),
            former_folders=former_folders(inputs, state.dump),
        )
        state.read_at = self.clock.now()
        result = await progress.rest(self.do(job, doing))
        state.read_at = self.clock.now()
        if result.archive is not None:
            state.archive, state.seen = result.archive, {Fact.DUMP_FILES: state.read_at}
        unread = result.problem if result.archive is None else ""
        if unread and unread != state.unread and not steps:
            self._emit(state, EventKind.DUMP_FAILED, unread)
        state.unread = unread
        return result

    @asynccontextmanager
    async def _occupied(self, name: GuestName) -> AsyncIterator[ReachableGuest | str]:
        """Yield a guest that is not changed during the context, or the reason why there is none."""
        async with self._locks.setdefault(name, progress.Turns()):
            inputs = self.inputs()
            assert inputs is not None, "without a plan there are no dumps"
            want = inputs.desired.guests.get(name)
            guest = reachable_guest.owned_guest(inputs, name)
            if isinstance(guest, str) and not inputs.observed.complete:
                guest = self._seen.get(name, guest)
            if isinstance(guest, str) or want is None or self.access is None:
                yield str(guest)
                return
            self._seen[name] = guest
            self._busy[name] = task = ObservedTask(
                upid=Upid(f"qlop:dump:{name}"),
                node=guest.node,
                verb="work with database dumps",
                vmid=guest.vmid,
                user="qlop",
                started_at=self.clock.now(),
            )
            try:
                inputs = await self._planned(task) or inputs
                busy = reachable_guest.why_busy(inputs, name, guest)
                yield busy or await reachable_guest.reach(
                    self.api, self.access.guests, want, guest
                )
            finally:
                del self._busy[name]

    async def _planned(self, task: ObservedTask) -> PlanInput | None:
        """Wait for a plan that includes ``task``, and return its data.

        There is no new plan while PVE's API does not answer. Then qlop also changes no guest.
        """
        self.request_cycle()
        waited = timedelta()
        while waited < PLANNED_AT_MOST:
            inputs = self.inputs()
            if inputs is not None and task in inputs.observed.tasks:
                return inputs
            await self.clock.sleep(PLANNED_POLL)
            waited += PLANNED_POLL
        return None

    def _succeeded(self, state: DumpState) -> str:
        state.problem, state.failures, state.retry_at = "", 0, None
        return ""

    def _failed(
        self, state: DumpState, what: Due, problem: str, pause: timedelta | None = None
    ) -> str:
        """Store the reason of a failure, and the time of the next attempt."""
        if problem != state.problem:
            self._emit(state, EventKind.DUMP_FAILED, problem)
        state.failures += 1
        state.problem, state.failed = problem, what
        state.retry_at = self.clock.now() + (pause or due.pause_after(state.failures))
        return problem

    def _emit(self, state: DumpState, kind: EventKind, message: str) -> None:
        at, cycle = self.clock.now(), CycleId("")
        self.on_event(
            Event(at=at, cycle=cycle, kind=kind, subject=state.dump.name, message=message)
        )
