"""Carry out the first actions of a plan, one for each guest, and record every step.

An action goes through these steps: *intended* (recorded), checked again, *dispatched*
(recorded), waiting for the task, effect visible, *finished* (recorded). After a crash,
``resume`` continues from the journal and never sends a request again.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from pathlib import Path

import structlog

from qlop.executor import confirm_effect, guard, ha_mode, intent, ready_actions
from qlop.executor.access.trial import AccessTrials
from qlop.executor.guest_agent import CommandRunner, GuestAgent
from qlop.executor.quorum import QuorumCheck
from qlop.executor.restart_unit import restart_unit
from qlop.executor.set_servers import set_servers
from qlop.executor.software.guest_runs import GuestRunner
from qlop.executor.tasks import TaskWatch
from qlop.executor.write_file import write_file
from qlop.journal.ledger import Ledger
from qlop.model.action.action import (
    EditObject,
    ObjectAction,
    RestartUnit,
    RunAction,
    SetServers,
    WriteFile,
)
from qlop.model.action.traits import TRAITS, Effect
from qlop.model.desired.site_policy import Limits
from qlop.model.event import Event, EventKind
from qlop.model.history.drains import HA_MODE
from qlop.model.history.records import (
    AnyIntended,
    CommitRecord,
    Dispatched,
    Finished,
    GuestsSeen,
    Inflight,
    Intended,
    JournalRecord,
    Outcome,
    Remembered,
)
from qlop.model.history.uptime import Heartbeat
from qlop.model.ids import ActionId, CycleId, GuestName, SubjectId, Upid
from qlop.model.plan.access import AccessChange
from qlop.model.plan.plan import Plan, Planned, PlannedObject
from qlop.ports import (
    Clock,
    ErrorKind,
    GuestLogins,
    GuestShell,
    PathProber,
    PortError,
    PveApi,
    PveCall,
    RemoteShell,
)
from qlop.pve.calls import action_calls
from qlop.pve.parsers.parse import parse_dispatched
from qlop.pve.software.run_records import RunReader
from qlop.render.action import ending_text, started_text
from qlop.secrets.store import SecretStore

JOURNAL_PAUSE_FIRST_S = 1.0
JOURNAL_PAUSE_MAX_S = 30.0
"""Pauses between attempts to record an action that was already sent, while the disk is full."""

SENDING_POLL_S = 0.05

BUG = "bug in qlop"
"""The message of an action begins with this if an unexpected error ended it."""

_GUEST_CHANGED = frozenset({ErrorKind.CONFLICT, ErrorKind.NOT_FOUND})
"""PVE's errors for a write to a guest that has changed since it was read."""

log = structlog.get_logger()

GuestShells = Callable[[GuestName], AbstractAsyncContextManager[GuestShell]]


@dataclass(slots=True, eq=False)
class _RunningAction:
    """An action that a task of the executor carries out."""

    intended: AnyIntended
    was_sent: bool = False
    """The request may have reached PVE."""
    is_sending: bool = False
    task: asyncio.Task[None] | None = None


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
        guest_shells: GuestShells | None = None,
        path_prober: PathProber | None = None,
        secrets: SecretStore | None = None,
        node_shell: RemoteShell | None = None,
        logins: GuestLogins | None = None,
        run_outputs: Path | None = None,
    ) -> None:
        """Prepare. Before each request, ``may_dispatch`` returns whether qlop holds the lease.

        ``confirm_lease`` asks the cluster, and returns why nothing may be changed.
        ``guest_shells`` opens an SSH connection to a guest, None if this is not configured.
        """
        self._api = api
        self._ledger = ledger
        self._clock = clock
        self._on_event = on_event
        self._on_end = on_end
        self._may_dispatch = may_dispatch
        self._confirm_lease = confirm_lease
        self._guest_shells = guest_shells
        self._secrets = secrets or SecretStore()
        self._node_shell = node_shell
        self._trials = (
            None
            if path_prober is None
            else AccessTrials(
                api=api,
                clock=clock,
                prober=path_prober,
                has_lease=may_dispatch,
                is_stopping=lambda: self._is_stopped,
            )
        )
        self._runner = GuestRunner(
            reader=RunReader(api, logins), clock=clock, secrets=self._secrets, outputs=run_outputs
        )
        self._watch = TaskWatch(api, clock)
        self._quorum = QuorumCheck(api, clock)
        self._group: asyncio.TaskGroup | None = None
        self._running: dict[SubjectId, _RunningAction] = {}
        self.finished_count = 0
        """The number of actions that have ended; see ``start``."""
        self._last_end: dict[SubjectId, int] = {}
        """For each subject, ``finished_count`` after its last action."""
        self._is_stopped = False
        self._write_error = ""

    @property
    def inflight(self) -> frozenset[SubjectId]:
        """Return the subjects of all running actions."""
        return frozenset(self._running)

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
        for left in self._ledger.history().all_in_flight:
            if not left.ambiguous:
                running = _RunningAction(intended=left.intended, was_sent=True)
                self._launch(running, partial(self._continue, left))

    def start(
        self, plan: Plan, *, cycle: CycleId, seen: int, limits: Limits
    ) -> tuple[ActionId, ...]:
        """Start the actions of ``plan`` that can start now, and return their ids at once.

        ``seen`` is the ``finished_count`` from before the observation for this plan. If an action
        on a guest has ended since then, the plan does not know its effect. So the guest waits for
        a later plan.
        """
        if self._is_stopped or not self._may_dispatch():
            return ()
        history = self._ledger.history()
        changed = {subject for subject, count in self._last_end.items() if count > seen}
        in_flight = {action.intended.subject for action in history.all_in_flight}
        ready = ready_actions.choose(
            plan,
            busy=changed | in_flight | self._running.keys(),
            used_queues=[
                q for running in history.inflight.values() for q in running.intended.queues
            ],
            running=len(history.all_in_flight),
            limits=limits,
        )
        started: list[ActionId] = []
        for planned in ready:
            attempt = history.attempts.get(planned.id, 0) + 1
            intended = intent.intended_for(
                planned, cycle=cycle, attempt=attempt, at=self._clock.now()
            )
            if not self._write(intended):
                break
            running = _RunningAction(intended=intended)
            self._launch(running, partial(self._carry_out, running, planned))
            started.append(planned.id)
        return tuple(started)

    def settle(
        self,
        action: ActionId,
        attempt: int,
        ending: Outcome,
        message: str,
        *,
        upid: Upid | None = None,
    ) -> bool:
        """Record the result of an action in flight, as an observation has shown it.

        With ``upid`` the task was found: it is followed, and ``ending`` is ignored. Return False,
        and record nothing, if this attempt is not in flight, if its request is being sent at this
        moment, or if the journal can't be written.
        """
        in_flight = self._ledger.history().all_in_flight
        found = [running for running in in_flight if running.intended.action == action]
        if not found or found[0].intended.attempt != attempt:
            return False
        intended = found[0].intended
        before = self._running.get(intended.subject)
        if before is not None and not found[0].dispatched:
            return False
        error = ErrorKind.TRANSIENT if ending is Outcome.FAILED else None
        finished = self._finished(intended, ending, message, error)
        if not self._write(finished if upid is None else self._dispatched(intended, upid)):
            return False
        if before is not None:
            del self._running[intended.subject]
            if before.task is not None:
                before.task.cancel()
        if upid is None:
            self._report(intended, finished)
        else:
            running = _RunningAction(intended=intended, was_sent=True)
            self._launch(running, partial(self._follow, intended, upid))
        return True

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

    def _launch(self, running: _RunningAction, work: Callable[[], Awaitable[Finished]]) -> None:
        assert self._group is not None, "resume was not called"
        self._running[running.intended.subject] = running
        running.task = self._group.create_task(
            self._run(running, work), name=f"action {running.intended.action}"
        )

    async def _run(self, running: _RunningAction, work: Callable[[], Awaitable[Finished]]) -> None:
        """Do the ``work`` of an action, and record its result in any case.

        If this is cancelled, nothing is recorded. The journal then shows the action as in
        flight.
        """
        intended = running.intended
        with structlog.contextvars.bound_contextvars(cycle=intended.cycle, action=intended.action):
            try:
                finished = await work()
            except PortError as error:
                finished = self._failed(intended, error.kind, str(error))
            except Exception as error:  # One bug must not end the daemon.
                log.exception("unexpected error", attempt=intended.attempt)
                kind = ErrorKind.AMBIGUOUS if running.was_sent else ErrorKind.INVALID
                finished = self._failed(intended, kind, f"{BUG}: {type(error).__name__}: {error}")
            await self._record(finished)
            if self._running.get(intended.subject) is running:
                del self._running[intended.subject]
            self._report(intended, finished)

    async def _carry_out(self, running: _RunningAction, planned: Planned) -> Finished:
        intended = running.intended
        node = intended.node if isinstance(intended, Intended) else None
        self._emit(intended, EventKind.ACTION_STARTED, started_text(intended))
        try:
            objection = await self._confirm_lease() if self._confirm_lease is not None else ""
            objection = objection or await guard.reason_not_to_send(self._api, planned)
            objection = objection or await self._quorum.objection(node)
        except PortError as error:
            place = node or "the cluster"
            message = f"the current state could not be read from {place}: {error}"
            return self._not_sent(intended, message, error.kind)
        if objection:
            return self._not_sent(intended, objection, ErrorKind.CONFLICT)
        if self._is_stopped:
            return self._not_sent(intended, "qlop is stopping")
        if not self._may_dispatch():
            return self._not_sent(intended, "this qlop no longer holds the lease")
        if isinstance(planned.action, RestartUnit | WriteFile | SetServers):
            return await self._run_in_guest(running, planned.action)
        if isinstance(planned.action, RunAction) and isinstance(intended, Intended):
            return await self._start_run(running, intended, planned.action)
        if isinstance(planned.action, EditObject) and HA_MODE in planned.action.options:
            return await self._switch_ha_mode(running, planned.action)
        if isinstance(planned, PlannedObject) and planned.access is not None:
            return await self._change_access(running, planned.action, planned.access)
        return await self._call_api(running, planned)

    async def _call_api(self, running: _RunningAction, planned: Planned) -> Finished:
        intended = running.intended
        call = self._secrets.with_values(action_calls.call_for(planned.action))
        running.was_sent = running.is_sending = True
        try:
            upid = await self._send(call)
            await self._record(self._dispatched(intended, upid))
        except PortError as error:
            if error.is_unsent:
                return self._not_sent(intended, str(error), error.kind)
            if error.kind in _GUEST_CHANGED and guard.relies_on_digest(planned):
                return self._not_sent(intended, str(error), ErrorKind.CONFLICT)
            raise
        finally:
            running.is_sending = False
        log.info("action dispatched", subject=intended.subject, upid=upid)
        if upid is None:
            return self._finished(intended, Outcome.SUCCEEDED)
        return await self._follow(intended, upid)

    async def _change_access(
        self, running: _RunningAction, action: ObjectAction, change: AccessChange
    ) -> Finished:
        assert self._trials is not None, "firewall changes need a prober"
        running.was_sent = running.is_sending = True
        try:
            message = await self._trials.run(action, change)
            await self._record(self._dispatched(running.intended, None))
        finally:
            running.is_sending = False
        return self._finished(running.intended, Outcome.SUCCEEDED, message)

    async def _switch_ha_mode(self, running: _RunningAction, action: EditObject) -> Finished:
        running.was_sent = running.is_sending = True
        try:
            await ha_mode.request(self._node_shell, action)
            await self._record(self._dispatched(running.intended, None))
        finally:
            running.is_sending = False
        await ha_mode.wait_for_effect(self._api, self._clock, action)
        return self._finished(running.intended, Outcome.SUCCEEDED)

    async def _start_run(
        self, running: _RunningAction, intended: Intended, action: RunAction
    ) -> Finished:
        running.was_sent = running.is_sending = True
        try:
            await self._runner.start(action, intended)
        except PortError as error:
            if error.kind in {ErrorKind.CONFLICT, ErrorKind.TRANSIENT}:
                return self._not_sent(intended, str(error), error.kind)
            raise
        finally:
            running.is_sending = False
        return await self._follow_run(intended)

    async def _follow_run(self, intended: Intended) -> Finished:
        summary = await self._runner.follow(
            intended, lambda: self._record(self._dispatched(intended, None))
        )
        return self._finished(intended, Outcome.SUCCEEDED, summary)

    async def _run_in_guest(
        self, running: _RunningAction, action: RestartUnit | WriteFile | SetServers
    ) -> Finished:
        """Carry out an action in a guest. If the guest does not react, the action has failed."""
        intended = running.intended
        running.was_sent = running.is_sending = True
        try:
            if isinstance(action, WriteFile):
                await write_file(GuestAgent(self._api, self._clock, action), action, self._secrets)
            elif isinstance(action, SetServers):
                await set_servers(GuestAgent(self._api, self._clock, action), action)
            else:
                async with self._commands_in(action) as runner:
                    await restart_unit(runner, self._clock, action)
        except PortError as error:
            if error.is_unsent and not _uses_ssh(action):
                return self._not_sent(intended, str(error), error.kind)
            raise
        finally:
            running.is_sending = False
        await self._record(self._dispatched(intended, None))
        return self._finished(intended, Outcome.SUCCEEDED)

    @asynccontextmanager
    async def _commands_in(self, action: RestartUnit) -> AsyncIterator[CommandRunner]:
        if not _uses_ssh(action):
            yield GuestAgent(self._api, self._clock, action)
            return
        if self._guest_shells is None:
            message = f"qlop can't log in to {action.subject}: the setting guest_ssh is missing"
            raise PortError(ErrorKind.DENIED, message)
        async with self._guest_shells(action.subject) as shell:
            yield shell

    async def _send(self, call: PveCall) -> Upid | None:
        """Send a request once, and return the task that carries it out, None if it is done.

        Raises:
            PortError: as the port does. ``AMBIGUOUS`` if the answer is invalid, because PVE may
                have accepted the request.
        """
        answer = await self._api.call(call)
        upid = parse_dispatched(answer)
        if upid is None and answer is not None:
            raise PortError(
                ErrorKind.AMBIGUOUS,
                f"PVE answered {answer!r:.80}, expected the id of a task or nothing",
            )
        return upid

    async def _continue(self, left: Inflight[AnyIntended]) -> Finished:
        if isinstance(left.intended, Intended) and TRAITS[left.intended.verb].effect is Effect.RUN:
            return await self._follow_run(left.intended)
        if left.upid is not None:
            log.info("following task again", subject=left.intended.subject, upid=left.upid)
            return await self._follow(left.intended, left.upid)
        if left.dispatched:
            return self._finished(left.intended, Outcome.SUCCEEDED)
        message = "qlop was stopped while it was being sent"
        return self._failed(left.intended, ErrorKind.AMBIGUOUS, message)

    async def _follow(self, intended: AnyIntended, upid: Upid) -> Finished:
        """Wait until the task has ended and its effect is visible, and return the result."""
        end = await self._watch.end_of(upid)
        if end.error is not None:
            return self._failed(intended, end.error, end.message)
        if isinstance(intended, Intended):
            missing = await confirm_effect.wait_for_effect(self._api, self._clock, intended, upid)
            if missing is not None:
                message = f"the task succeeded, but {missing.message}"
                return self._failed(intended, missing.error, message, without_effect=True)
        return self._finished(intended, Outcome.SUCCEEDED, end.message)

    def _dispatched(self, intended: AnyIntended, upid: Upid | None) -> Dispatched:
        return Dispatched(
            at=self._clock.now(), action=intended.action, attempt=intended.attempt, upid=upid
        )

    def _finished(
        self,
        intended: AnyIntended,
        ending: Outcome,
        message: str = "",
        error: ErrorKind | None = None,
        *,
        without_effect: bool = False,
    ) -> Finished:
        return Finished(
            at=self._clock.now(),
            action=intended.action,
            attempt=intended.attempt,
            ending=ending,
            error=error.value if error is not None else "",
            message=message,
            without_effect=without_effect,
        )

    def _failed(
        self,
        intended: AnyIntended,
        error: ErrorKind,
        message: str,
        *,
        without_effect: bool = False,
    ) -> Finished:
        """Return the result of a failed action. If the answer was lost, the result is unknown."""
        ending = Outcome.UNKNOWN if error is ErrorKind.AMBIGUOUS else Outcome.FAILED
        return self._finished(intended, ending, message, error, without_effect=without_effect)

    def _not_sent(
        self, intended: AnyIntended, message: str, error: ErrorKind | None = None
    ) -> Finished:
        """Return the result of an action that was not sent.

        With an ``error`` it is planned again, but not at once: PVE's list of guests may be ten
        seconds behind the node.
        """
        return self._finished(intended, Outcome.SUPERSEDED, message, error)

    async def _record(self, record: JournalRecord) -> None:
        """Write ``record`` to the journal. If the disk is full, wait until there is space."""
        pause_s = JOURNAL_PAUSE_FIRST_S
        while not self._write(record):
            await self._clock.sleep(timedelta(seconds=pause_s))
            pause_s = min(pause_s * 2, JOURNAL_PAUSE_MAX_S)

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
        self.finished_count += 1
        self._last_end[intended.subject] = self.finished_count
        is_ok = finished.ending in {Outcome.SUCCEEDED, Outcome.SUPERSEDED}
        write = log.info if is_ok else log.error
        write(
            "action finished",
            subject=intended.subject,
            verb=intended.verb.value,
            ending=finished.ending.value,
            error=finished.error,
            message=finished.message,
        )
        kind = EventKind.ACTION_FINISHED if is_ok else EventKind.ACTION_FAILED
        self._emit(intended, kind, ending_text(intended, finished))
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


def _uses_ssh(action: RestartUnit | WriteFile | SetServers) -> bool:
    return isinstance(action, RestartUnit) and action.over_ssh
