"""Carry out the first actions of a plan, one for each guest, and record every step.

An action goes through these steps: *intended* (recorded), checked again, *dispatched*
(recorded), waiting for the task, effect visible, *finished* (recorded). After a crash,
``resume`` continues from the journal and never sends a request again.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable
from datetime import timedelta
from functools import partial

import structlog

from qlop.adapters.journal.ledger import Ledger
from qlop.adapters.pve.calls import action_calls
from qlop.adapters.secrets.store import SecretStore
from qlop.adapters.system.progress import watched
from qlop.cycle.executor import intent, ready_actions
from qlop.cycle.executor.action_records import ActionRecords
from qlop.cycle.executor.plain_edit import is_plain_edit
from qlop.cycle.executor.quorum import QuorumCheck
from qlop.cycle.executor.running_action import RunningAction
from qlop.cycle.executor.sender import Channels, Sender
from qlop.cycle.executor.tasks import TaskWatch
from qlop.model import bugs
from qlop.model.action import expect
from qlop.model.bugs import Part, PartKind, contained
from qlop.model.desired.site_policy import Limits
from qlop.model.desired.state import Desired
from qlop.model.history.records import (
    AnyIntended,
    CommitRecord,
    Finished,
    GuestsSeen,
    Inflight,
    Intended,
    JournalRecord,
    Outcome,
    Remembered,
)
from qlop.model.history.uptime import Heartbeat
from qlop.model.ids import ActionId, CycleId, NodeName, SubjectId, Upid
from qlop.model.plan import write_group
from qlop.model.plan.plan import Plan, Planned
from qlop.model.status.event import Event, EventKind
from qlop.model.times.pauses import grown
from qlop.ports import Clock, ErrorKind, PortError, PveApi
from qlop.reporting.descriptions.action import outcome_text, started_text

JOURNAL_PAUSE_FIRST_S = 1.0
JOURNAL_PAUSE_MAX_S = 30.0
"""Pauses between attempts to record an action that was already sent, while the disk is full."""

SENDING_POLL_S = 0.05

BUG = "bug in qlop"
"""The message of an action begins with this if an unexpected error ended it."""

_SENDING = Part(PartKind.TASK, "the sending of actions")
_RESULTS = Part(PartKind.TASK, "the results of actions")
_EVENTS = Part(PartKind.TASK, "the events of actions")

log = structlog.get_logger()


class Executor:
    """Carries out actions, each in a task of a given task group.

    Call ``resume`` once, before anything else. A failed action never raises an exception: its
    result is recorded and reported to ``on_event`` and ``on_end``.
    """

    def __init__(
        self,
        *,
        api: PveApi,
        ledger: Ledger,
        clock: Clock,
        on_event: Callable[[Event], None],
        on_end: Callable[[AnyIntended, Finished], None],
        may_dispatch: Callable[[], bool] = lambda: True,
        confirm_lease: Callable[[], Awaitable[str]] | None = None,
        secrets: SecretStore | None = None,
        channels: Channels | None = None,
    ) -> None:
        """Prepare. Before each request, ``may_dispatch`` returns whether qlop holds the lease.

        ``confirm_lease`` asks the cluster, and returns why nothing may be changed.
        """
        self._ledger = ledger
        self._clock = clock
        self._on_event = on_event
        self._on_end = on_end
        self._may_dispatch = may_dispatch
        self._records = ActionRecords(clock)
        self._sender = Sender(
            api=api,
            clock=clock,
            records=self._records,
            write=self._record,
            emit=self._emit,
            continue_as=self._continue_as,
            may_dispatch=may_dispatch,
            is_stopping=lambda: self._is_stopped,
            confirm_lease=confirm_lease,
            quorum=QuorumCheck(api, clock),
            watch=TaskWatch(api, clock),
            secrets=secrets or SecretStore(),
            channels=channels or Channels(),
        )
        self._group: asyncio.TaskGroup | None = None
        self._running: dict[SubjectId, RunningAction] = {}
        self.finished_count = 0
        """The number of actions that have ended; see ``start``."""
        self.marks_written = 0
        """How many of them have written or removed an owner mark."""
        self.edits_written = 0
        """How many of them were plain edits that have succeeded, and that no action waited for."""
        self._last_end: dict[SubjectId, int] = {}
        """For each subject, ``finished_count`` after its last action."""
        self._is_stopped = False
        self._write_error = ""

    @property
    def inflight(self) -> frozenset[SubjectId]:
        """Return the subjects of all running actions."""
        return frozenset(self._running)

    @property
    def progress(self) -> dict[SubjectId, str]:
        """Return how far the running transfers of files are, and which tasks can't be read."""
        texts: dict[SubjectId, str] = {}
        transfers = self._sender.channels.transfers
        if transfers is not None:
            for subject, meter in transfers.meters.items():
                if meter.text:
                    texts[subject] = meter.text
        return texts | self._sender.watch.unread

    @property
    def journal_error(self) -> str:
        """Return why the journal can't be written, empty if it can. Nothing is sent then."""
        return self._write_error or self._ledger.problem()

    def resume(self, group: asyncio.TaskGroup) -> None:
        """Continue the actions that were running when qlop ended, in tasks of ``group``.

        Tasks of PVE are followed to their end. If a request may or may not have been sent, the
        result is ``UNKNOWN``, and the next observations show what happened.
        """
        self._group = group
        self.resume_lost()

    def resume_lost(self) -> None:
        """Follow each action in flight that no task follows, as after a bug in that task."""
        if self._group is None:
            return
        for in_flight in self._ledger.history().all_in_flight:
            if in_flight.ambiguous:
                continue  # Its answer was lost before. Only ``settle`` can end it.
            if in_flight.intended.subject not in self._running:
                running = RunningAction(intended=in_flight.intended, was_sent=True)
                self._launch(running, partial(self._sender.resume, in_flight))

    def start(
        self,
        plan: Plan,
        *,
        cycle: CycleId,
        seen: int,
        limits: Limits,
        waiting: Collection[SubjectId] = (),
    ) -> tuple[ActionId, ...]:
        """Start the actions of ``plan`` that can start now, and return their ids at once.

        ``seen`` is the ``finished_count`` from before the observation for this plan. If an action
        on a guest has ended since then, the plan does not know its effect. So the guest waits for
        a later plan. The actions on ``waiting`` wait for a dead node, so they use up no limit.
        """
        if self._is_stopped or not self._may_dispatch():
            return ()
        started: list[ActionId] = []
        awaited = {earlier for planned in plan.actions for earlier in planned.after}
        for planned in self._ready(plan, seen, limits, waiting):
            # Several files for one guest are written in one step, with one entry in the journal.
            following = write_group.following(plan, planned)
            intended = intent.with_writes(self._intended(planned, cycle), planned, following)
            if not self._write(intended):
                break  # Without its record, the action could be sent twice after a crash.
            running = RunningAction(intended=intended, following=following)
            running.is_lone_edit = is_plain_edit(planned) and planned.id not in awaited
            self._launch(running, partial(self._sender.carry_out, running, planned))
            started.append(planned.id)
            started.extend(write.id for write in following)
        return tuple(started)

    def _ready(
        self, plan: Plan, seen: int, limits: Limits, waiting: Collection[SubjectId]
    ) -> tuple[Planned, ...]:
        """Return the actions that may start beside those in flight. See ``start``."""
        history = self._ledger.history()
        in_flight = {action.intended.subject for action in history.all_in_flight}

        busy = in_flight.union(self._running)
        for planned in plan.actions:
            subject = planned.action.subject
            has_changed_since_plan = self._last_end.get(subject, 0) > seen
            if has_changed_since_plan:
                busy.add(subject)

        used_queues: list[str] = []
        for guest, action in history.inflight.items():
            if guest not in waiting:
                used_queues.extend(action.intended.queues)

        # The move of a disk can take hours, and has a queue of its own.
        moving = {name for name, one in history.inflight.items() if one.moves_disk}
        working = in_flight.difference(waiting, moving)
        return ready_actions.choose(
            plan, busy=busy, used_queues=used_queues, running=len(working), limits=limits
        )

    def end_unwanted_downloads(self, desired: Desired) -> None:
        """End the running downloads that the manifests no longer name."""
        transfers = self._sender.channels.transfers
        if transfers is not None and self._may_dispatch():
            transfers.keep_only(desired, [action.intended for action in self._running.values()])

    def settle(
        self,
        action: ActionId,
        attempt: int,
        outcome: Outcome,
        message: str,
        *,
        upid: Upid | None = None,
        may_have_effect: bool = False,
    ) -> bool:
        """Record the result of an action in flight, as an observation has shown it.

        With ``upid`` the task was found: it is followed, and ``outcome`` is ignored. Return False,
        and record nothing, if this attempt is not in flight, if its request is being sent at this
        moment, or if the journal can't be written.
        """
        in_flight = self._in_flight(action)
        if in_flight is None or in_flight.intended.attempt != attempt:
            return False
        intended = in_flight.intended
        if intended.subject in self._running and not in_flight.dispatched:
            return False  # The request is being sent, and its answer may still come.

        if upid is not None:
            if not self._write(self._records.dispatched(intended, upid)):
                return False
            self._stop_following(intended.subject)
            running = RunningAction(intended=intended, was_sent=True)
            self._launch(running, partial(self._sender.follow, intended, upid))
            return True

        error = None
        if may_have_effect:
            error = ErrorKind.AMBIGUOUS
        elif outcome is Outcome.FAILED:
            error = ErrorKind.TRANSIENT
        finished = self._records.finished(intended, outcome, message, error)
        if not self._write(finished):
            return False
        self._stop_following(intended.subject)
        self._report(intended, finished)
        return True

    def _in_flight(self, action: ActionId) -> Inflight[AnyIntended] | None:
        for in_flight in self._ledger.history().all_in_flight:
            if in_flight.intended.action == action:
                return in_flight
        return None

    def _stop_following(self, subject: SubjectId) -> None:
        """Cancel qlop's own wait for an action, which would record a second result."""
        running = self._running.pop(subject, None)
        if running is not None and running.task is not None:
            running.task.cancel()

    async def stop_task(self, node: NodeName, upid: Upid) -> None:
        """Ask PVE to stop the task of an action in flight. The end of the task is its result."""
        if self._is_stopped or not self._may_dispatch():
            return
        try:
            await self._sender.api.call(action_calls.stop_task(node, upid))
        except PortError as error:  # The next cycle tries again.
            log.warning("task not stopped", upid=upid, error=str(error))

    def note(self, notices: Iterable[Remembered]) -> None:
        """Record ``notices``. If the journal can't be written, the rest is left out."""
        for notice in notices:
            if not self._write(notice):
                return
            if not isinstance(notice, GuestsSeen | Heartbeat | CommitRecord):
                log.info("recorded", notice=type(notice).__name__.lower(), service=notice.service)

    def stop(self) -> None:
        """Send no more requests. Running tasks of PVE continue and are followed."""
        self._is_stopped = True

    async def await_sent(self, within: timedelta) -> None:
        """Wait until all requests that are being sent have an answer, but at most ``within``.

        If the task group is cancelled after that, no result is lost.
        """
        waited = timedelta()
        pause = timedelta(seconds=SENDING_POLL_S)
        while waited < within and any(action.is_sending for action in self._running.values()):
            await self._clock.sleep(pause)
            waited += pause

    def _intended(self, planned: Planned, cycle: CycleId) -> AnyIntended:
        attempt = self._ledger.history().attempts.get(planned.id, 0) + 1
        return intent.intended_for(planned, cycle=cycle, attempt=attempt, at=self._clock.now())

    async def _continue_as(self, running: RunningAction, end: Finished, planned: Planned) -> None:
        """Record the ``end`` of a running action, and go on with ``planned`` in the same asyncio task.

        If one of several files fails, this gives the failure an entry of its own in the journal.
        """
        before = running.intended
        await self._record(end)
        running.intended = self._intended(planned, before.cycle)
        await self._record(running.intended)
        self._report(before, end)
        self._emit(running.intended, EventKind.ACTION_STARTED, started_text(running.intended))

    def _launch(self, running: RunningAction, work: Callable[[], Awaitable[Finished]]) -> None:
        assert self._group is not None, "resume was not called"
        running.task = self._group.create_task(
            self._run_contained(running, work), name=f"action {running.intended.action}"
        )
        self._running[running.intended.subject] = running

    async def _run_contained(
        self, running: RunningAction, work: Callable[[], Awaitable[Finished]]
    ) -> None:
        """Run an action. If a bug keeps its end from being recorded, ``resume_lost`` finds it."""
        subject = running.intended.subject
        part = bugs.until_restart(f"the actions on {subject}", bugs.Hides.NOTHING)
        with contained(_RESULTS):
            async with watched(part, changes=True):
                await self._run(running, work)
        if self._running.get(subject) is running:
            del self._running[subject]

    async def _run(self, running: RunningAction, work: Callable[[], Awaitable[Finished]]) -> None:
        """Do the ``work`` of an action, and record its result in any case.

        If this is cancelled, nothing is recorded. The journal then shows the action as in
        flight.
        """
        intended = running.intended
        with structlog.contextvars.bound_contextvars(cycle=intended.cycle, action=intended.action):
            try:
                finished = await work()
                bugs.passed(_SENDING)
            except PortError as error:
                finished = self._records.failed(running.intended, error.kind, str(error))
            except Exception as error:  # One bug must not end the daemon.
                if not bugs.failed(_SENDING, error):
                    log.exception("unexpected error", attempt=intended.attempt)
                # A request that was sent may have worked, so an observation has to decide.
                kind = ErrorKind.AMBIGUOUS if running.was_sent else ErrorKind.INVALID
                finished = self._records.failed(
                    running.intended, kind, f"{BUG}: {type(error).__name__}: {error}"
                )
            await self._record(finished)
            if self._running.get(intended.subject) is running:
                del self._running[intended.subject]
            self._report(running.intended, finished)
            if running.is_lone_edit and finished.outcome is Outcome.SUCCEEDED:
                self.edits_written += 1

    async def _record(self, record: JournalRecord) -> None:
        """Write ``record`` to the journal. If the disk is full, wait until there is space."""
        pause_s = JOURNAL_PAUSE_FIRST_S
        while not self._write(record):
            await self._clock.sleep(timedelta(seconds=pause_s))
            pause_s = grown(pause_s, JOURNAL_PAUSE_MAX_S)

    def _write(self, record: JournalRecord) -> bool:
        """Write ``record`` to the journal, and return whether that worked."""
        try:
            self._ledger.append(record)
        except PortError as error:
            self._write_error = str(error)
            log.error("journal not written", error=str(error))  # noqa: TRY400 - not a bug
            return False
        self._write_error = ""
        return True

    def _report(self, intended: AnyIntended, finished: Finished) -> None:
        """Count and log the end of an action, and tell the listeners."""
        self.finished_count += 1
        self._last_end[intended.subject] = self.finished_count
        # A superseded action was not sent, which is no failure.
        is_ok = finished.outcome in {Outcome.SUCCEEDED, Outcome.SUPERSEDED}
        if is_ok and isinstance(intended, Intended) and expect.OWNER.is_in(intended):
            self.marks_written += 1
        log_result = log.info if is_ok else log.error
        log_result(
            "action finished",
            subject=intended.subject,
            verb=intended.verb.value,
            ending=finished.outcome.value,
            error=finished.error,
            message=finished.message,
        )
        kind = EventKind.ACTION_FINISHED if is_ok else EventKind.ACTION_FAILED
        with contained(_EVENTS):
            self._emit(intended, kind, outcome_text(intended, finished))
        self._on_end(intended, finished)

    def _emit(self, intended: AnyIntended, kind: EventKind, message: str) -> None:
        self._on_event(
            Event(
                at=self._clock.now(),
                cycle=intended.cycle,
                kind=kind,
                subject=intended.subject,
                message=message,
                action=intended.action,
            )
        )
