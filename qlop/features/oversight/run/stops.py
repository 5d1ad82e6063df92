"""Follow the power of unmanaged guests, and read why one has stopped."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from qlop.features.oversight.plan import stops
from qlop.features.oversight.run.memory import Memory
from qlop.features.risks.plan.report import without_manifests
from qlop.model.features.oversight import RunState, Trouble
from qlop.model.guest.guest import Power
from qlop.model.ids import Upid, VmId
from qlop.model.observed.state import Observed, ObservedGuest, ObservedTask
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known, Unknown
from qlop.ports import PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers import parse, parse_oversight
from qlop.pve.reads.api_reads import ask
from qlop.rules.stops import power_tasks

SETTLES = timedelta(seconds=5)
"""A reboot from inside stops a guest for a moment, without a task."""
RETRY = timedelta(seconds=30)
PATIENCE = timedelta(minutes=5)
"""After this time, a guest that has run is down even if the cause is unknown."""
NODE_BOOT_S = 120
"""A node answers before it begins to start its guests."""
TIMEOUT_S = 15.0


@dataclass(slots=True, kw_only=True)
class _Question:
    since: datetime
    due: datetime


@dataclass(slots=True)
class StopWatch:
    """Reads once for each stop, and again after a new start or stop task of that guest."""

    api: PveApi
    memory: Memory
    caller: str
    open: dict[VmId, _Question] = field(default_factory=dict)
    _off: dict[VmId, tuple[object, ...]] = field(default_factory=dict)
    """The guests that do not run, each with the state for which it was examined."""
    _tasks: frozenset[Upid] = frozenset()

    @property
    def off(self) -> frozenset[VmId]:
        """Return the guests that do not run."""
        return frozenset(self._off)

    def note_guests(self, guests: Mapping[VmId, ObservedGuest], now: datetime) -> None:
        """Note the power of all unmanaged guests."""
        before, self._off = self._off, {}
        for vmid, guest in guests.items():
            known = self.memory.guests[vmid]
            if guest.power is Power.RUNNING:
                known.is_running, known.ran_at = True, None
                if self.memory.trouble_of(vmid) is not Trouble.HUNG:
                    self.memory.note(guest, Trouble.HUNG if known.is_silent else None, now)
                continue
            if known.is_running:
                known.is_running, known.ran_at = False, self.memory.at
            self._off[vmid] = guest.power, guest.ha_state, stops.starts_by_itself(guest)
            if self._off[vmid] != before.get(vmid):
                self._question(guest, now)
        self.open = {vmid: one for vmid, one in self.open.items() if vmid in self._off}

    def note_tasks(self, observed: Observed, now: datetime) -> None:
        """Examine a guest again that is still off after a start or a stop."""
        ended = {
            task.upid: observed.guests[task.vmid]
            for task in observed.tasks
            if task.vmid in self._off and task.exit_status and task.verb in power_tasks.POWER_AFTER
        }
        for upid in ended.keys() - self._tasks:
            self._question(ended[upid], now)
        self._tasks = frozenset(ended)

    def _question(self, guest: ObservedGuest, now: datetime) -> None:
        if (
            self.memory.guests[guest.vmid].ran_at is not None
            or guest.vmid in self.memory.troubled
            or guest.power is Power.PAUSED
            or stops.starts_by_itself(guest)
        ):
            self.open[guest.vmid] = _Question(since=now, due=now + SETTLES)
        else:
            self.open.pop(guest.vmid, None)

    async def read_next(self, source: PlanInput, now: datetime) -> bool:
        """Examine one guest, first those that have run. Return False if none is due."""
        observed, known = source.observed, self.memory.guests
        due = [vmid for vmid, one in self.open.items() if one.due <= now]
        for vmid in sorted(due, key=lambda one: (not known[one].ran_at, self.open[one].due)):
            guest, question = observed.guests[vmid], self.open[vmid]
            question.due = now + RETRY
            if not observed.is_online(guest.node) and known[vmid].ran_at:
                has_run = self.memory.trouble_of(vmid) in {None, Trouble.HUNG}
                self.memory.note(
                    guest, Trouble.AFTER_NODE if has_run else self.memory.trouble_of(vmid), now
                )
            if not observed.is_online(guest.node) or _may_start_soon(guest, observed):
                question.since = now
                continue
            await self._examine(source, guest, question, now)
            return True
        return False

    async def _examine(
        self, source: PlanInput, guest: ObservedGuest, question: _Question, now: datetime
    ) -> None:
        known = self.memory.guests[guest.vmid]
        state = await run_state(self.api, guest)
        word = state.value.word if isinstance(state, Known) else ""
        trouble = stops.HALTS.get(word)
        if trouble is None and (word == "running" or stops.is_busy(guest, source.observed)):
            question.since = now
            return
        if trouble is None and word not in {"paused", "suspended"}:
            if guest.power is Power.UNKNOWN and word != "stopped":
                return
            trouble = await self._why_off(source, guest, known.ran_at)
        if self.open.get(guest.vmid) is not question:  # A cycle has seen something newer.
            return
        trouble = stops.after(
            self.memory.trouble_of(guest.vmid), trouble, is_silent=known.is_silent
        )
        if trouble is not Trouble.UNEXPLAINED:
            del self.open[guest.vmid]
            known.ran_at = known.ran_at if trouble else None
            self.memory.note(guest, trouble, question.since)
        elif now - question.since >= PATIENCE:
            question.due = now + PATIENCE
            if known.ran_at is not None:
                self.memory.note(guest, trouble, question.since)

    async def _why_off(
        self, source: PlanInput, guest: ObservedGuest, ran_at: datetime | None
    ) -> Trouble | None:
        if guest.power is Power.SUSPENDED:
            return None
        if guest.power is Power.UNKNOWN:
            guest = replace(guest, power=Power.STOPPED)
        tasks = await self._tasks_of(guest, source.observed)
        # A builder for all guests would take as long as a plan.
        alone = replace(
            source.observed, guests={guest.vmid: guest}, guest_tasks={guest.vmid: tasks}
        )
        if isinstance(tasks, Known) and stops.is_busy(guest, replace(alone, tasks=tasks.value)):
            return Trouble.UNEXPLAINED
        site = without_manifests(alone, source.now, source.cluster_ahead)
        return stops.trouble_of(replace(site, caller=self.caller), guest, ran_at)

    async def _tasks_of(
        self, guest: ObservedGuest, observed: Observed
    ) -> Known[tuple[ObservedTask, ...]] | Unknown:
        """Read the tasks on all nodes, because the guest may have moved after its stop."""
        nodes = filter(observed.is_online, observed.nodes)
        calls = (read_calls.node_tasks(node, guest.vmid) for node in nodes)
        found: list[ObservedTask] = []
        for read in await asyncio.gather(
            *(ask(self.api, call, parse.parse_tasks, TIMEOUT_S) for call in calls)
        ):
            if isinstance(read, Unknown):
                return read
            found += read.value
        return Known(parse.newest_first(found))


async def run_state(api: PveApi, guest: ObservedGuest) -> Known[RunState] | Unknown:
    """Ask the node of a guest, because the list of the cluster is some seconds old."""
    call = read_calls.guest_status(guest.kind, guest.node, guest.vmid)
    return await ask(api, call, parse_oversight.parse_run_state, TIMEOUT_S)


def _may_start_soon(guest: ObservedGuest, observed: Observed) -> bool:
    return 0 < observed.nodes[guest.node].uptime_s < NODE_BOOT_S and stops.starts_by_itself(guest)
