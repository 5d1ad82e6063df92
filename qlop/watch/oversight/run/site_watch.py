"""Give each cycle the facts about all guests and pools, and read them beside the cycles."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NoReturn

from qlop.adapters.state.store import StateStore
from qlop.adapters.system import progress
from qlop.model.bugs import Hides, Part, PartKind, contained
from qlop.model.features.oversight import Unseen, WatchReport
from qlop.model.guest.guest import Power
from qlop.model.guest.trouble import Trouble
from qlop.model.ids import VmId
from qlop.model.observed.lasting import is_lasting
from qlop.model.observed.state import Observed, ObservedGuest, ObservedTask
from qlop.model.orders.orders import Accept
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.twins import Twins
from qlop.model.reading import Known
from qlop.model.status import last_names
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.status import Status
from qlop.ports import Clock, PveApi
from qlop.rules.builder import power_tasks
from qlop.rules.ownership.marks import is_pending
from qlop.rules.stops import excuses
from qlop.watch.oversight.run import (
    failure_starts,
    identities,
    last_work,
    limits,
    moved_guests,
    wishes,
)
from qlop.watch.oversight.run.agents import AgentWatch
from qlop.watch.oversight.run.blackouts import BlackoutWatch
from qlop.watch.oversight.run.crashes import CrashLog
from qlop.watch.oversight.run.doubtful_runs import DoubtfulRuns
from qlop.watch.oversight.run.memory import Memory, load, memory_file
from qlop.watch.oversight.run.pools import PoolWatch
from qlop.watch.oversight.run.stops import StopWatch

READ_PAUSE = timedelta(milliseconds=500)
"""The pause after each guest or node. It limits the calls for any number of guests."""
IDLE_PAUSE = timedelta(seconds=5)
SAVED_EVERY = timedelta(minutes=1)

_Reader = Callable[[PlanInput, datetime], Awaitable[bool]]


class SiteWatch:
    """Follows all guests in the same way, whoever manages them."""

    def __init__(self, api: PveApi, clock: Clock, store: StateStore, caller: str) -> None:
        self._clock = clock
        self._caller = caller
        self._file = memory_file(store)
        self._memory = load(self._file)
        self._crashes = CrashLog(api, self._memory)
        self._doubts = DoubtfulRuns(api, self._memory)
        self._stops = StopWatch(api, self._memory, self._crashes, self._doubts)
        self._agents = AgentWatch(api, self._memory)
        self._blackouts = BlackoutWatch(self._memory)
        self._pools = PoolWatch(api, self._memory)
        self._inputs: PlanInput | None = None
        """The data of the last cycle, None if it is incomplete."""
        self._noted: tuple[object, ...] = ()
        self._compared: tuple[object, ...] = ()
        self._tasks: tuple[ObservedTask, ...] | None = None
        self._locked: list[ObservedGuest] = []
        self._names: Mapping[VmId, str] = {}
        self._report = WatchReport()

    def added_to(self, status: Status, inputs: PlanInput) -> Status:
        """Return the status with the facts. If no guest has changed, this takes no time."""
        memory = self._memory
        report = replace(self._report, blackouts=())
        if inputs.observed.complete and self._inputs is None:
            self._blackouts.note_return(inputs)
        self._inputs = inputs if inputs.observed.complete else None
        if inputs.observed.complete:
            self._note(inputs, status)
            report = replace(
                self._stops.in_between(inputs),
                stuck=self._stuck(inputs),
                blackouts=self._blackouts.proven(inputs),
            )
        report = replace(
            report,
            guests=tuple(guest for _, guest in sorted(memory.troubled.items())),
            failing_since={**memory.failing_since},
            silent=self._agents.awaited(),
            silent_with_checks=_silent_with_checks(memory, status),
            unanswered=frozenset(self._agents.unproven),
            names=self._names,
            deleted_names={**self._memory.deleted_names},
            former_names=identities.former_names(self._memory),
            last_work=last_work.of_unhealthy(memory, status),
            pools=memory.pools,
            pool_healths=dict(self._pools.healths),
            without_sizes=tuple(sorted(memory.without_sizes)),
            unseen=tuple(limit for limit in Unseen if limit in memory.unseen),
        )
        status = last_names.in_status(status, self._names)
        status = identities.with_lasting_outages(status, memory)
        has_failures = status.unhealthy or status.other_unhealthy
        if inputs.observed.complete and (memory.crashes or memory.troubled or has_failures):
            records = GuestRecords(replace(status, watched=report))
            wishes.give_up_unwanted(memory, records)
            self._crashes.add_failing(records, inputs)
            self._crashes.end_mended(records, inputs)
        report = replace(report, crashes=tuple(sorted(memory.crashes, key=lambda crash: crash.at)))
        if report != self._report:  # A restart must not end a problem that was sent.
            self._report = report
            self._save()
        return replace(status, watched=self._report)

    @property
    def memory(self) -> Memory:
        """Return what qlop has seen of all guests."""
        return self._memory

    def silent_agents(self) -> Mapping[VmId, datetime]:
        """Return since when each agent is silent that has answered before."""
        return self._agents.awaited()

    def _note(self, inputs: PlanInput, status: Status) -> None:
        observed = inputs.observed
        self._pools.silent_nodes = [node.name for node in status.nodes if node.silent_service]
        ended = self._note_tasks(inputs)
        last_work.note(self._memory, inputs, self._caller)
        guests = observed.guests, status.subjects, status.other_health, status.other_unhealthy
        noted = guests, observed.own_rights, len(observed.storages)
        if noted != self._noted or self._doubts.needs_look:
            self._note_guests(inputs, status)
        for task in ended:
            self._stops.note_ended(task, inputs)
        self._note_running_tasks(observed)
        for vmid in observed.usage.addresses.keys() & self._memory.guests.keys():
            if reported := observed.usage.addresses[vmid].addresses:
                self._memory.guests[vmid].addresses = reported
        self._note_twins(inputs)
        moved_guests.note(self._memory, inputs)
        limits.note_sizes(self._memory, observed)
        accepted = [order for order in status.orders if isinstance(order, Accept)]
        self._pools.accepted = accepted
        wishes.note_accepted(self._memory, accepted, inputs.now)
        self._noted = noted
        self._memory.at = inputs.cluster_now

    def _note_twins(self, inputs: PlanInput) -> None:
        """Note who runs with one address. A guest that is off later can't tell that."""
        compared = inputs.observed.guests, inputs.observed.usage.addresses, inputs.orders
        if compared == self._compared:
            return
        self._compared = compared
        before = self._memory.past_twins()
        twins = Twins(replace(inputs, past_twins=before)).remembered()
        for vmid, known in self._memory.guests.items():
            known.twins = twins.get(vmid, {})
        if self._memory.past_twins() != before:
            self._save()

    def _note_tasks(self, inputs: PlanInput) -> list[ObservedTask]:
        """Note the new starts, and return the tasks that have ended since the last cycle."""
        observed, looked_at = inputs.observed, self._memory.at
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
                self._note_task(task, inputs)
        return [
            task for task in observed.tasks if task.exit_status and task != before.get(task.upid)
        ]

    def _note_task(self, task: ObservedTask, inputs: PlanInput) -> None:
        if task.vmid not in self._memory.guests or task.vmid not in inputs.observed.guests:
            return
        guest = inputs.observed.guests[task.vmid]
        if task.verb in {"qmreset", "qmstop"}:
            self._confirm_hang(guest, task, inputs)
        if task.verb in {*power_tasks.STARTS, "qmreset"}:
            self._crashes.note_start(task, guest, self._caller)
            self._agents.note_start(guest.vmid, inputs.now)

    def _confirm_hang(self, guest: ObservedGuest, task: ObservedTask, inputs: PlanInput) -> None:
        """Note the hang that a person has ended before five minutes of silence made it certain."""
        since = self._agents.silence_before(guest.vmid, task.started_at - inputs.cluster_ahead)
        if since is None or guest.vmid in self._memory.troubled:
            return
        self._crashes.add(guest, Trouble.HUNG, since, since)
        if task.verb == "qmstop" and guest.power is not Power.RUNNING:
            self._memory.note(guest, Trouble.STOPPED_IN_OUTAGE, since)
        elif task.verb == "qmstop":  # PVE's list does not show the stop yet.
            self._memory.guests[guest.vmid].is_silent = True
            self._memory.note(guest, Trouble.HUNG, since)

    def _note_running_tasks(self, observed: Observed) -> None:
        """Let no trouble blame a task that has ended, or call the lock of a running one stale."""
        if not observed.has_tasks:
            return
        for vmid, guest in self._memory.troubled.items():
            if not (guest.task or guest.lock):
                continue
            if excuses.running_task(observed.guests[vmid], observed.tasks):
                self._memory.troubled[vmid] = replace(guest, is_busy=bool(guest.lock))
            else:
                self._memory.troubled[vmid] = replace(guest, task="", is_busy=False)

    def _note_guests(self, inputs: PlanInput, status: Status) -> None:
        memory = self._memory
        guests = {
            vmid: guest for vmid, guest in inputs.observed.guests.items() if _is_followed(guest)
        }
        identities.follow(memory, guests, inputs.now)
        self._names = identities.missing_names(memory, guests)
        for vmid, troubled in [*memory.troubled.items()]:
            memory.note(guests[vmid], troubled.trouble, troubled.since, troubled.task)
        wishes.note_failed_checks(memory, status)
        failure_starts.note(memory, status)
        wishes.note_starts_by_hand(memory, guests, status)
        self._stops.note_guests(guests, inputs)
        self._crashes.forget_deleted()
        self._agents.note_guests(guests, inputs.observed, inputs.now)
        self._locked = [guest for guest in guests.values() if guest.lock]
        others = [guests[guest.vmid] for guest in status.unmanaged if guest.vmid in guests]
        limits.note(memory, others, inputs.observed)

    def _stuck(self, inputs: PlanInput) -> Mapping[VmId, datetime]:
        """Return since when guests have had a lock without a task."""
        before = self._report.stuck
        stuck = {}
        for guest in self._locked:
            is_known = inputs.observed.has_tasks or guest.vmid in before
            if is_known and excuses.has_stale_lock(guest, inputs.observed):
                stuck[guest.vmid] = before.get(guest.vmid, inputs.now)
        return stuck

    def _save(self) -> None:
        if self._memory.at is not None:
            self._file.save(self._memory)

    async def run(self) -> None:
        """Read until this is cancelled. Save regularly, and at the end."""
        try:
            async with asyncio.TaskGroup() as group:
                for part, read_next in self._readers():
                    group.create_task(self._read_forever(part, read_next))
                while True:
                    await self._clock.sleep(SAVED_EVERY)
                    self._save()
        finally:
            self._save()

    def _readers(self) -> list[tuple[Part, _Reader]]:
        return [
            (Part(PartKind.READ, "the causes of stops", Hides.OUTAGES), self._stops.read_next),
            (Part(PartKind.READ, "paused guests", Hides.OUTAGES), self._doubts.read_next),
            (Part(PartKind.READ, "past crashes", Hides.PROBLEMS), self._crashes.read_next),
            (Part(PartKind.READ, "hung guests", Hides.OUTAGES), self._agents.read_next),
            (Part(PartKind.READ, "ZFS pools", Hides.PROBLEMS), self._pools.read_next),
        ]

    async def _read_forever(self, part: Part, read_next: _Reader) -> NoReturn:
        while True:
            inputs = self._inputs
            has_read = False
            if inputs is not None:
                with contained(part) as block:
                    async with progress.watched(part):
                        has_read = await read_next(inputs, self._clock.now())
                    block.has_worked = has_read
            await self._clock.sleep(READ_PAUSE if has_read else IDLE_PAUSE)


def _silent_with_checks(memory: Memory, status: Status) -> dict[VmId, datetime]:
    """Return since when the agents of unhealthy VMs are silent, if they have answered before."""
    silent = {}
    for vmid in last_work.unhealthy_vmids(status) & memory.guests.keys():
        details = status.usage.details.get(vmid)
        if details is not None and details.silent_since and memory.guests[vmid].has_answered:
            silent[vmid] = details.silent_since
    return silent


def _is_followed(guest: ObservedGuest) -> bool:
    """Return whether a guest has users. A new VM switches itself off after its user data."""
    is_in_first_boot = isinstance(guest.config, Known) and is_pending(guest.config.value)
    return is_lasting(guest) and not is_in_first_boot
