"""Give each cycle the facts about all guests and pools, and read them beside the cycles."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NoReturn

from qlop.features.oversight.run import identities
from qlop.features.oversight.run.agents import AgentWatch
from qlop.features.oversight.run.blackouts import BlackoutWatch
from qlop.features.oversight.run.crashes import CrashLog
from qlop.features.oversight.run.memory import MemoryFile
from qlop.features.oversight.run.pools import PoolWatch
from qlop.features.oversight.run.stops import StopWatch
from qlop.model.desired.change_policy import POWER
from qlop.model.features.oversight import SILENT_AGENT, STAYS_OFF, Unseen, WatchReport
from qlop.model.guest.guest import Power
from qlop.model.guest.trouble import Trouble
from qlop.model.ids import VmId
from qlop.model.messages.finding import Finding, titled_warning
from qlop.model.observed.lasting import is_lasting
from qlop.model.observed.state import Observed, ObservedGuest, ObservedTask
from qlop.model.orders.orders import Accept
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.status.guest_record import GuestRecords, State
from qlop.model.status.status import Status
from qlop.ports import Clock, PveApi
from qlop.rules.stops import excuses, power_tasks

READ_PAUSE = timedelta(milliseconds=500)
"""The pause after each guest or node. It limits the calls for any number of guests."""
IDLE_PAUSE = timedelta(seconds=5)
_FOR_GOOD = timedelta(days=365)
"""An acceptance that lasts longer has no end that anybody waits for."""
SAVED_EVERY = timedelta(minutes=1)


class SiteWatch:
    """Follows all guests in the same way, whoever manages them."""

    def __init__(self, api: PveApi, clock: Clock, file: MemoryFile, caller: str) -> None:
        self._clock, self._file, self._caller = clock, file, caller
        self._memory = file.read()
        self._crashes = CrashLog(api, self._memory)
        self._stops = StopWatch(api, self._memory, self._crashes)
        self._agents = AgentWatch(api, self._memory)
        self._blackouts = BlackoutWatch(self._memory)
        self._pools = PoolWatch(api, self._memory)
        self._source: PlanInput | None = None
        """The data of the last cycle, None if it is incomplete."""
        self._noted: tuple[object, ...] = ()
        self._tasks: tuple[ObservedTask, ...] | None = None
        self._locked: list[ObservedGuest] = []
        self._report = WatchReport()

    def added_to(self, status: Status, source: PlanInput) -> Status:
        """Return the status with the facts. If no guest has changed, this takes no time."""
        memory = self._memory
        report = replace(self._report, blackouts=())
        if source.observed.complete and self._source is None:
            self._blackouts.note_return(source)
        self._source = source if source.observed.complete else None
        if source.observed.complete:
            self._note(source, status)
            report = replace(
                self._stops.in_between(source),
                stuck=self._stuck(source),
                blackouts=self._blackouts.proven(source),
            )
        report = replace(
            report,
            guests=tuple(guest for _, guest in sorted(memory.troubled.items())),
            silent=self._agents.awaited(),
            pools=memory.pools,
            unseen=tuple(limit for limit in Unseen if limit in memory.unseen),
        )
        if source.observed.complete and (memory.crashes or memory.troubled or status.unhealthy):
            records = GuestRecords(replace(status, watched=report))
            self._give_up_unwanted(records)
            self._crashes.add_failing(records, source)
            self._crashes.end_mended(records, source.now)
        report = replace(report, crashes=tuple(sorted(memory.crashes, key=lambda crash: crash.at)))
        if report != self._report:  # A restart must not end a problem that was sent.
            self._report = report
            self._file.save(memory)
        return replace(status, watched=self._report)

    def _note(self, source: PlanInput, status: Status) -> None:
        observed = source.observed
        self._pools.silent_nodes = [node.name for node in status.nodes if node.silent_service]
        ended = self._note_tasks(source)
        noted = observed.guests, observed.own_rights, status.subjects, len(observed.storages)
        if noted != self._noted or any(self._stops.in_backup.values()):
            self._note_guests(source, status)
        for task in ended:
            self._stops.note_ended(task, source)
        self._note_accepted(status, observed)
        self._noted = noted
        self._memory.at = source.cluster_now

    def _give_up_unwanted(self, records: GuestRecords) -> None:
        """End the troubles of guests that were replaced, or that their manifests now leave off."""
        for vmid in [*self._memory.troubled]:
            guest = records.with_vmid(vmid)
            if guest is not None and guest.state is State.OFF and guest.outage is None:
                self._memory.give_up(vmid)
                self._memory.guests[vmid].ran_at = None

    def _note_tasks(self, source: PlanInput) -> list[ObservedTask]:
        """Note the new starts, and return the tasks that have ended since the last cycle."""
        observed, looked_at = source.observed, self._memory.at
        if observed.tasks == self._tasks or not observed.has_tasks or looked_at is None:
            return []
        before = {task.upid: task for task in self._tasks or ()}
        if self._tasks is not None:
            # A new task may be listed late. A node that returns lists its old tasks again.
            looked_at -= power_tasks.LAG
        self._tasks = observed.tasks
        for task in reversed(observed.tasks):
            is_new = task.upid not in before and task.started_at >= looked_at.replace(
                microsecond=0
            )
            if is_new:
                self._note_task(task, source)
        return [
            task for task in observed.tasks if task.exit_status and task != before.get(task.upid)
        ]

    def _note_task(self, task: ObservedTask, source: PlanInput) -> None:
        if task.vmid not in self._memory.guests or task.vmid not in source.observed.guests:
            return
        guest = source.observed.guests[task.vmid]
        if task.verb in {"qmreset", "qmstop"}:
            self._confirm_hang(guest, task, source)
        if task.verb in {*power_tasks.STARTS, "qmreset"}:
            self._crashes.note_start(task, guest, self._caller)
            self._agents.note_start(guest.vmid, source.now)

    def _confirm_hang(self, guest: ObservedGuest, task: ObservedTask, source: PlanInput) -> None:
        """Note the hang that a person has ended before five minutes of silence made it certain."""
        since = self._agents.silence_before(guest.vmid, task.started_at - source.cluster_ahead)
        if since is None or guest.vmid in self._memory.troubled:
            return
        self._crashes.add(guest, Trouble.HUNG, since, since)
        if task.verb == "qmstop" and guest.power is not Power.RUNNING:
            self._memory.note(guest, Trouble.STOPPED_IN_OUTAGE, since)
        elif task.verb == "qmstop":  # PVE's list does not show the stop yet.
            self._memory.guests[guest.vmid].is_silent = True
            self._memory.note(guest, Trouble.HUNG, since)

    def _note_accepted(self, status: Status, observed: Observed) -> None:
        """Note the troubles that a person has accepted, and those whose task has ended."""
        orders = [order for order in status.orders if isinstance(order, Accept)]
        self._pools.accepted = orders
        for vmid, guest in self._memory.troubled.items():
            risk = SILENT_AGENT if guest.trouble is Trouble.HUNG else STAYS_OFF
            own = [
                order for order in orders if order.risk == risk and str(vmid) in order.other_names
            ]
            ends = {order.until for order in own if guest.since <= order.at}
            is_accepted = bool(ends)
            is_for_good = any(end - status.at > _FOR_GOOD for end in ends)
            self._memory.guests[vmid].lacks_agent = risk == SILENT_AGENT and is_for_good
            task = guest.task
            if (
                task
                and observed.has_tasks
                and not excuses.running_task(observed.guests[vmid], observed.tasks)
            ):
                task = ""
            self._memory.troubled[vmid] = replace(guest, is_accepted=is_accepted, task=task)

    def _note_guests(self, source: PlanInput, status: Status) -> None:
        memory = self._memory
        guests = {
            vmid: guest for vmid, guest in source.observed.guests.items() if is_lasting(guest)
        }
        identities.follow(memory, guests, source.now)
        for vmid, troubled in [*memory.troubled.items()]:
            memory.note(guests[vmid], troubled.trouble, troubled.since, troubled.task)
        self._note_starts_by_hand(guests, status)
        self._stops.note_guests(guests, source)
        self._agents.note_guests(guests, source.observed, source.now)
        self._locked = [guest for guest in guests.values() if guest.lock]
        others = [guests[guest.vmid] for guest in status.unmanaged if guest.vmid in guests]
        self._note_unseen(others, source.observed)

    def _note_starts_by_hand(self, guests: Mapping[VmId, ObservedGuest], status: Status) -> None:
        """Note which guests run against their manifests. After a crash, the plan has forgotten it."""
        by_hand = set()
        for changed in status.by_hand:
            powers = [change.after for change in changed.open if change.field == POWER]
            if Power.RUNNING.value in powers:
                by_hand.add(changed.vmid)
        for vmid, guest in guests.items():
            if guest.power is Power.RUNNING:
                self._memory.guests[vmid].runs_by_hand = vmid in by_hand

    def _stuck(self, source: PlanInput) -> Mapping[VmId, datetime]:
        """Return since when guests have had a lock without a task."""
        before = self._report.stuck
        stuck = {}
        for guest in self._locked:
            is_known = source.observed.has_tasks or guest.vmid in before
            if is_known and excuses.has_stale_lock(guest, source.observed):
                stuck[guest.vmid] = before.get(guest.vmid, source.now)
        return stuck

    def _note_unseen(self, guests: Collection[ObservedGuest], observed: Observed) -> None:
        """Note the limits. One ends only if all guests were read, so that it is told once."""
        rights = observed.own_rights
        if rights is None:
            return
        servers = {one.storage for one in observed.storages.values() if one.plugin == "pbs"}
        read = [(one, one.config.value) for one in guests if isinstance(one.config, Known)]
        # During a restore, a configuration is nearly empty.
        read = [(guest, config) for guest, config in read if config.disks]
        found = {
            Unseen.VERIFICATIONS: not all(
                rights.sees_backups(one.vmid, name) for name in servers for one in guests
            ),
            Unseen.AGENTS: any(
                config.has_agent and not observed.may_ask_agent(one.vmid) for one, config in read
            ),
            Unseen.WITHOUT_AGENT: not all(config.has_agent for _, config in read),
        }
        if len(read) == len(guests) and not observed.disabled:
            self._memory.unseen.difference_update(found)
        self._memory.unseen.update(one for one, is_unseen in found.items() if is_unseen)

    def findings(self) -> tuple[Finding, ...]:
        """Return a warning if the file can't be written."""
        finding = titled_warning(
            "watched-not-saved",
            title="qlop can't save which guests it has seen running",
            detail=f"{self._file.path}: {self._file.error}",
            hint="Check the free space and the owner of this directory. qlop tries again.",
        )
        return (finding,) if self._file.error else ()

    async def run(self) -> None:
        """Read until this is cancelled. Save regularly, and at the end."""
        try:
            async with asyncio.TaskGroup() as group:
                for reader in (self._stops, self._crashes, self._agents, self._pools):
                    group.create_task(self._read_forever(reader.read_next))
                while True:
                    await self._clock.sleep(SAVED_EVERY)
                    self._file.save(self._memory)
        finally:
            self._file.save(self._memory)

    async def _read_forever(
        self, read_next: Callable[[PlanInput, datetime], Awaitable[bool]]
    ) -> NoReturn:
        while True:
            source = self._source
            has_read = source is not None and await read_next(source, self._clock.now())
            await self._clock.sleep(READ_PAUSE if has_read else IDLE_PAUSE)
