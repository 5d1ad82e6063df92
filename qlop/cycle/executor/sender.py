"""Send one action, and follow it to its result."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import (
    AbstractAsyncContextManager,
    asynccontextmanager,
    nullcontext,
)
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from typing import assert_never

import structlog

from qlop.adapters.pve.calls import action_calls
from qlop.adapters.pve.parsers.parse import parse_dispatched
from qlop.adapters.pve.reads import live_guest
from qlop.adapters.pve.reads.guest_agent import CommandRunner, GuestAgent
from qlop.adapters.secrets.store import SecretStore
from qlop.cycle.executor import config_writes, confirm_effect, guard, move_room, second_call
from qlop.cycle.executor.action_records import ActionRecords
from qlop.cycle.executor.quorum import QuorumCheck
from qlop.cycle.executor.running_action import RunningAction
from qlop.cycle.executor.tasks import TaskWatch
from qlop.features.balancer.run.haproxy import set_servers
from qlop.features.drain.run import ha_mode
from qlop.features.files.run.write_file import write_file
from qlop.features.firewall.run import trial
from qlop.features.firewall.run.trial import AccessTrials, ShutPathError
from qlop.features.healing.run.restart_unit import restart_unit
from qlop.features.images.run.transfers import Transfers
from qlop.features.software.run.guest_runs import GuestRunner
from qlop.features.software.run.run_records import RunReader
from qlop.features.templates.run.in_guest import clean_identity
from qlop.model.action import expect
from qlop.model.action.action import (
    Action,
    CleanIdentity,
    ConfigureGuest,
    EditObject,
    ObjectAction,
    RestartUnit,
    RunAction,
    SetServers,
    StartGuest,
    WriteFile,
)
from qlop.model.action.traits import TRAITS, Channel, Effect, traits_of
from qlop.model.cluster.cluster_object import HA_MODE
from qlop.model.features.firewall import AccessChange
from qlop.model.guest import source_file, variables
from qlop.model.guest.guest import GuestKind
from qlop.model.history.records import (
    AnyIntended,
    Finished,
    Inflight,
    Intended,
    JournalRecord,
    ObjectIntended,
    Outcome,
)
from qlop.model.ids import GuestName, NodeName, Upid
from qlop.model.plan.plan import Planned, PlannedObject
from qlop.model.plan.sent_action import as_sent
from qlop.model.status.event import EventKind
from qlop.model.subject import SubjectKind
from qlop.model.units import counted
from qlop.model.value_class import value_class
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
from qlop.reporting.descriptions.action import started_text

_GUEST_CHANGED = frozenset({ErrorKind.CONFLICT, ErrorKind.NOT_FOUND})
"""PVE's errors for a write to a guest that has changed since it was read."""

log = structlog.get_logger()

_InGuest = RestartUnit | WriteFile | SetServers | CleanIdentity
GuestShells = Callable[[GuestName], AbstractAsyncContextManager[GuestShell]]


@value_class
class Channels:
    """The ways to guests and nodes beside the API. Each is None if it is not configured."""

    guest_shells: GuestShells | None = None
    logins: GuestLogins | None = None
    node_shell: RemoteShell | None = None
    path_prober: PathProber | None = None
    transfers: Transfers | None = None
    run_outputs: Path | None = None


@dataclass(frozen=True, kw_only=True)
class Sender:
    """Sends actions through the API, the guest agent or SSH.

    The methods return the result, or raise ``PortError``. The executor records both.
    """

    api: PveApi
    clock: Clock
    records: ActionRecords
    write: Callable[[JournalRecord], Awaitable[None]]
    """Returns when the record is in the journal."""
    emit: Callable[[AnyIntended, EventKind, str], None]
    continue_as: Callable[[RunningAction, Finished, Planned], Awaitable[None]]
    """Ends the entry of an action in the journal, and begins one for another action."""
    may_dispatch: Callable[[], bool]
    is_stopping: Callable[[], bool]
    confirm_lease: Callable[[], Awaitable[str]] | None
    quorum: QuorumCheck
    watch: TaskWatch
    secrets: SecretStore
    channels: Channels

    @cached_property
    def trials(self) -> AccessTrials:
        """Return what changes firewall rules."""
        assert self.channels.path_prober is not None, "firewall changes need a prober"
        return AccessTrials(
            api=self.api,
            clock=self.clock,
            prober=self.channels.path_prober,
            has_lease=self.may_dispatch,
            is_stopping=self.is_stopping,
        )

    @cached_property
    def runner(self) -> GuestRunner:
        """Return what starts and follows the runs in guests."""
        reader = RunReader(self.api, self.channels.logins)
        outputs = self.channels.run_outputs
        return GuestRunner(reader=reader, clock=self.clock, secrets=self.secrets, outputs=outputs)

    async def carry_out(self, running: RunningAction, planned: Planned) -> Finished:
        """Check the action again, send it, and return its result."""
        self.emit(running.intended, EventKind.ACTION_STARTED, started_text(running.intended))
        if isinstance(planned, PlannedObject) and planned.action.about.kind is SubjectKind.IMAGE:
            assert self.channels.transfers is not None, "actions on files need mirrors"
            report_progress = self._progress(running.intended)
            async with self.channels.transfers.prepared(planned, report_progress) as call:
                return await self._check_and_send(running, planned, call)
        # `as_sent` adds the notes with the new value record to a write, if it has one.
        return await self._check_and_send(running, as_sent(planned))

    async def _refusal(self, intended: AnyIntended, planned: Planned) -> Finished | None:
        """Return the result of an action that must not be sent now, None if it may be sent."""
        node = intended.node if isinstance(intended, Intended) else None
        try:
            objection = await self._objection(planned, node)
        except PortError as error:
            place = node or "the cluster"
            message = f"the current state could not be read from {place}: {error}"
            return self.records.not_sent(intended, message, error.kind)
        if objection:
            return self.records.not_sent(intended, objection, ErrorKind.CONFLICT)
        # These come last, because both may have changed while the checks waited for PVE.
        if self.is_stopping():
            return self.records.not_sent(intended, "qlop is stopping")
        if not self.may_dispatch():
            return self.records.not_sent(intended, "this qlop no longer holds the lease")
        return None

    async def _objection(self, planned: Planned, node: NodeName | None) -> str:
        """Return why the lease, the subject or the quorum forbids an action, empty if none does."""
        if self.confirm_lease is not None:
            if objection := await self.confirm_lease():
                return objection

        if isinstance(planned, PlannedObject) and planned.access is not None:
            objection = await trial.reason_not_to_send(self.api, planned.access)
        else:
            objection = await guard.reason_not_to_send(self.api, planned)
        if objection:
            return objection

        return await self.quorum.objection(node)

    async def _check_and_send(
        self, running: RunningAction, planned: Planned, call: PveCall | None = None
    ) -> Finished:
        """Complete an action with present values, check it, and send it through its channel.

        ``call`` is a request that is prepared already. Without it, the action gives the request.
        """
        action: Action | ObjectAction = planned.action
        # PVE takes a container's variables only as a whole list, so the present ones are merged
        # in.
        if isinstance(action, ConfigureGuest) and variables.OPTION in action.set:
            try:
                present, digest = await live_guest.variables_of(self.api, action.node, action.vmid)
            except PortError as error:
                message = f"the variables could not be read: {error}"
                return self.records.not_sent(running.intended, message, error.kind)
            # Without a digest, the write would undo a change of the variables since this read.
            write = replace(action, digest=action.digest or digest)
            call = config_writes.call_with_variables(write, present, self.secrets)

        if isinstance(action, ConfigureGuest):
            # The notes of a VM record the addresses that it has booted with, which PVE does not
            # show.
            if config_writes.concerns_boot_record(planned, action):
                try:
                    action = await live_guest.with_boot_record(self.api, action)
                except PortError as error:
                    message = f"the addresses could not be read: {error}"
                    return self.records.not_sent(running.intended, message, error.kind)

        if refused := await self._refusal(running.intended, planned):
            return refused

        if traits_of(planned.action).channel is Channel.GUEST:
            return await self._send_to_guest(running, planned.action)
        if isinstance(planned.action, EditObject) and HA_MODE in planned.action.options:
            return await self._switch_ha_mode(running, planned.action)
        if isinstance(planned, PlannedObject) and planned.access is not None:
            return await self._change_access(running, planned.action, planned.access)
        if call is None:
            call = self.secrets.with_values(action_calls.call_for(action))
        return await self._call_api(running, planned, call)

    async def resume(self, left: Inflight[AnyIntended]) -> Finished:
        """Return the result of an action that was running when qlop ended. Nothing is sent."""
        if isinstance(left.intended, Intended) and TRAITS[left.intended.verb].effect is Effect.RUN:
            return await self._follow_run(left.intended)
        if left.upid is not None:
            log.info("following task again", subject=left.intended.subject, upid=left.upid)
            return await self.follow(left.intended, left.upid)
        if left.dispatched:
            # The request was accepted without a task, so it was complete with its answer.
            return self.records.finished(left.intended, Outcome.SUCCEEDED)
        message = "qlop was stopped while it was being sent"
        return self.records.failed(left.intended, ErrorKind.AMBIGUOUS, message)

    async def follow(self, intended: AnyIntended, upid: Upid) -> Finished:
        """Wait until the task has ended and its effect is visible, and return the result."""
        transfers = self.channels.transfers
        # An object with a volume is a file on a storage, such as a downloaded image.
        if isinstance(intended, ObjectIntended) and source_file.VOLUME in intended.options:
            if transfers is not None:
                return await self._follow_transfer(transfers, intended, upid)

        target = self._target_watch(intended)
        with target.copying() if target else nullcontext():
            end = await self.watch.end_of(upid, intended.subject)
        if end.error is not None:
            return self.records.failed(intended, end.error, end.message)
        if isinstance(intended, Intended) and second_call.is_due(intended, upid):
            return await self._start_again(intended, upid)
        # For a guest, a successful task is not enough: that of a reboot ends while the guest is
        # down.
        if isinstance(intended, Intended):
            missing = await confirm_effect.wait_for_effect(self.api, self.clock, intended, upid)
            if missing is not None:
                message = f"the task succeeded, but {missing.message}"
                return self.records.failed(intended, missing.error, message, without_effect=True)
        finished = self.records.finished(intended, Outcome.SUCCEEDED, end.message)
        if target and (doubt := await target.doubt()):
            return replace(finished, message=f"{doubt}, so data may be damaged", doubt=doubt)
        return finished

    async def _start_again(self, intended: Intended, shutdown: Upid) -> Finished:
        """Start a container that was shut down for its reboot, and return the result of both."""
        if sent := await second_call.sent_start(self.api, intended, shutdown):
            await self.write(self.records.dispatched(intended, sent))
            return await self.follow(intended, sent)

        objection = await self.confirm_lease() if self.confirm_lease is not None else ""
        if not objection:
            objection = await second_call.reason_not_to_start(self.api, intended, self.clock.now())
        if not objection:
            objection = await self.quorum.objection(intended.node)
        if not objection and not self.may_dispatch():
            objection = "this qlop no longer holds the lease"
        if objection:
            message = f"the container was shut down, but not started: {objection}"
            return self.records.failed(intended, ErrorKind.TRANSIENT, message)

        start = StartGuest(
            subject=intended.subject, vmid=intended.vmid, kind=intended.kind, node=intended.node
        )
        upid = await self._send(action_calls.call_for(start))
        await self.write(self.records.dispatched(intended, upid))
        if upid is None:
            return self.records.finished(intended, Outcome.SUCCEEDED)
        return await self.follow(intended, upid)

    def _target_watch(self, intended: AnyIntended) -> move_room.TargetWatch | None:
        """Return the watch for the move of a container's volume. The move of a VM fails if full."""
        if not isinstance(intended, Intended) or intended.kind is not GuestKind.CONTAINER:
            return None
        if (target := expect.STORAGE.get(intended)) is None:
            return None
        return move_room.TargetWatch(self.api, self.clock, intended.node, target)

    async def _follow_transfer(
        self, transfers: Transfers, intended: ObjectIntended, upid: Upid
    ) -> Finished:
        """Follow the task of a file on a storage, report its progress, and confirm its effect."""
        async with transfers.following(intended.subject, upid, self._progress(intended)):
            end = await self.watch.end_of(upid, intended.subject)
        if end.error is not None:
            return self.records.failed(intended, end.error, end.message)
        await transfers.confirm(intended)
        return self.records.finished(intended, Outcome.SUCCEEDED, end.message)

    def _progress(self, intended: AnyIntended) -> Callable[[str], None]:
        return partial(self.emit, intended, EventKind.ACTION_PROGRESS)

    async def _call_api(self, running: RunningAction, planned: Planned, call: PveCall) -> Finished:
        """Send a request to PVE, record that it was accepted, and follow its task if it has one."""
        intended = running.intended
        with running.sending(is_long=call.upload is not None):
            try:
                upid = await self._send(call)
                await self.write(self.records.dispatched(intended, upid))
            except PortError as error:
                if error.is_unsent:
                    return self.records.not_sent(intended, str(error), error.kind)
                # The guard has left this check to PVE, so the refusal only means an outdated plan.
                if error.kind in _GUEST_CHANGED and guard.relies_on_digest(planned):
                    return self.records.not_sent(intended, str(error), ErrorKind.CONFLICT)
                raise
        log.info("action dispatched", subject=intended.subject, upid=upid)
        if upid is None:
            return self.records.finished(intended, Outcome.SUCCEEDED)
        return await self.follow(intended, upid)

    async def _send(self, call: PveCall) -> Upid | None:
        """Send a request once, and return the task that carries it out, None if it is done.

        Raises:
            PortError: as the port does. ``AMBIGUOUS`` if the answer is invalid, because PVE may
                have accepted the request.
        """
        answer = await self.api.call(call)
        if answer == "" and call.route.endswith("/schedule_now"):
            return None  # PVE/API2/Replication.pm declares a string, and has none to return.
        upid = parse_dispatched(answer)
        if upid is None and answer is not None:
            raise PortError(
                ErrorKind.AMBIGUOUS,
                f"PVE answered {answer!r:.80}, expected the id of a task or nothing",
            )
        return upid

    async def _change_access(
        self, running: RunningAction, action: ObjectAction, change: AccessChange
    ) -> Finished:
        """Change firewall rules on trial. A failure notes whether they have blocked a connection."""
        with running.sending():
            try:
                message = await self.trials.run(action, change)
            except ShutPathError as error:
                failed = self.records.failed(running.intended, error.kind, str(error))
                return replace(failed, has_shut_path=True)
            await self.write(self.records.dispatched(running.intended, None))
        return self.records.finished(running.intended, Outcome.SUCCEEDED, message)

    async def _switch_ha_mode(self, running: RunningAction, action: EditObject) -> Finished:
        with running.sending():
            await ha_mode.request(self.channels.node_shell, action)
            await self.write(self.records.dispatched(running.intended, None))
        await ha_mode.wait_for_effect(self.api, self.clock, action)
        return self.records.finished(running.intended, Outcome.SUCCEEDED)

    async def _send_to_guest(self, running: RunningAction, action: Action) -> Finished:
        if isinstance(action, RunAction) and isinstance(running.intended, Intended):
            return await self._start_run(running, running.intended, action)
        assert isinstance(action, _InGuest), "the action has no sender"
        return await self._run_in_guest(running, action)

    async def _start_run(
        self, running: RunningAction, intended: Intended, action: RunAction
    ) -> Finished:
        with running.sending():
            try:
                await self.runner.start(action, intended)
            except PortError as error:
                if error.kind in {ErrorKind.CONFLICT, ErrorKind.TRANSIENT}:
                    return self.records.not_sent(intended, str(error), error.kind)
                raise
        return await self._follow_run(intended)

    async def _follow_run(self, intended: Intended) -> Finished:
        """Wait for the end of a playbook, script or update in a guest. A failure raises an error."""
        summary = await self.runner.follow(
            intended, lambda: self.write(self.records.dispatched(intended, None))
        )
        return self.records.finished(intended, Outcome.SUCCEEDED, summary)

    async def _run_in_guest(self, running: RunningAction, action: _InGuest) -> Finished:
        """Carry out an action in a guest. If the guest does not react, the action has failed."""
        intended = running.intended
        with running.sending():
            try:
                await self._change_in_guest(action)
            except PortError as error:
                if error.is_unsent and not _uses_ssh(action):
                    return self.records.not_sent(intended, str(error), error.kind)
                raise
            message = await self._write_following(running)
        await self.write(self.records.dispatched(intended, None))
        return self.records.finished(intended, Outcome.SUCCEEDED, message)

    async def _change_in_guest(self, action: _InGuest) -> None:
        match action:
            case WriteFile():
                await write_file(GuestAgent(self.api, self.clock, action), action, self.secrets)
            case SetServers():
                await set_servers(GuestAgent(self.api, self.clock, action), action)
            case CleanIdentity():
                await clean_identity(GuestAgent(self.api, self.clock, action))
            case RestartUnit():
                async with self._commands_in(action) as runner:
                    await restart_unit(runner, self.clock, action)
            case _ as never:
                assert_never(never)

    async def _write_following(self, running: RunningAction) -> str:
        """Write the other files of a step. Return why some were left out, empty if none was.

        A file that fails gets an entry of its own. So its backoff, or the search for its lost
        answer, concerns this file and not those that were written.
        """
        for done, planned in enumerate(running.following, start=1):
            written = f"only {counted(done, 'file')}"
            write = planned.action
            assert isinstance(write, WriteFile), "only writes of files are joined"
            if refused := await self._refusal(running.intended, planned):
                return f"{written}: {refused.message}"
            try:
                await write_file(GuestAgent(self.api, self.clock, write), write, self.secrets)
            except PortError as error:
                if error.is_unsent:
                    return f"{written}: {error}"
                end = self.records.finished(running.intended, Outcome.SUCCEEDED, written)
                await self.continue_as(running, end, planned)
                raise
        return ""

    @asynccontextmanager
    async def _commands_in(self, action: RestartUnit) -> AsyncIterator[CommandRunner]:
        """Provide what runs commands in a guest: its agent, or an SSH connection."""
        if not _uses_ssh(action):
            yield GuestAgent(self.api, self.clock, action)
            return
        if self.channels.guest_shells is None:
            message = f"qlop can't log in to {action.subject}: the setting guest_ssh is missing"
            raise PortError(ErrorKind.DENIED, message)
        async with self.channels.guest_shells(action.subject) as shell:
            yield shell


def _uses_ssh(action: _InGuest) -> bool:
    return isinstance(action, RestartUnit) and action.over_ssh
