"""Give each cycle the facts about nodes and the recent incidents, and read them beside the cycles."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import NoReturn

from qlop.adapters.pve.calls import oversight
from qlop.adapters.pve.parsers import parse
from qlop.adapters.pve.reads.api_reads import ask
from qlop.adapters.system import progress
from qlop.model.bugs import Hides, Part, PartKind, contained
from qlop.model.ids import NodeName
from qlop.model.observed.node import OUTSIDE_CLUSTER
from qlop.model.observed.state import Observed, ObservedTask
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.status.node_outage import with_proven_outages
from qlop.model.status.status import NodeStatus, Status
from qlop.ports import Clock, PveApi
from qlop.watch.oversight.run.boots import BootWatch
from qlop.watch.oversight.run.gaps import GapWatch
from qlop.watch.oversight.run.incident_log import IncidentLog
from qlop.watch.oversight.run.node_clocks import ClockWatch
from qlop.watch.oversight.run.node_memory import NodeMemory, SeenNode
from qlop.watch.oversight.run.node_services import ServiceWatch
from qlop.watch.oversight.run.stop_reads import TIMEOUT_S

PAUSE = timedelta(seconds=10)
SAVED_EVERY = timedelta(minutes=1)
TASKS_EVERY = timedelta(hours=1)
"""The list of the cluster has only a few tasks of each node, so a cycle can miss some."""
TOGETHER_WITHIN = timedelta(minutes=5)
"""After a power cut, the news waits so long for the nodes that boot slowly."""
NEWS_FOR = timedelta(days=1)


@dataclass(slots=True, kw_only=True)
class NodeWatch:
    """Follows the nodes, and fills the log of incidents. ``save`` stores both."""

    api: PveApi
    clock: Clock
    memory: NodeMemory
    log: IncidentLog
    gaps: GapWatch
    boots: BootWatch
    services: ServiceWatch
    save: Callable[[], None]
    _inputs: PlanInput | None = None
    _untold_since: datetime | None = None
    _tasks_at: dict[NodeName, datetime] = field(default_factory=dict)
    _older_tasks: list[ObservedTask] = field(default_factory=list)

    def with_nodes(self, status: Status, inputs: PlanInput) -> Status:
        """Return the status with the dead services and the shutdowns."""
        self._inputs = inputs
        seen = self.memory.nodes
        for name in inputs.observed.nodes.keys() - seen.keys():
            seen[name] = SeenNode()
        if inputs.observed.complete:
            self.memory.nodes = {name: seen[name] for name in inputs.observed.nodes}
            self.gaps.note(inputs)
            self.boots.note(inputs)
            self._tell(inputs.observed, inputs.now)
        return replace(status, nodes=tuple(map(self._described, status.nodes)))

    def _described(self, node: NodeStatus) -> NodeStatus:
        seen = self.memory.nodes.get(node.name, SeenNode())
        was_online = self.services.judged.get(node.name)
        node = replace(node, is_judged=was_online == node.online)
        if node.seen and node.online and was_online is False:
            # The judgement is older than its return. A node answers before the cluster lists it.
            return replace(node, clock_ahead_s=seen.clock_ahead_s)
        if not node.online:
            node = replace(node, shut_down_at=seen.shut_down_at, was_off=seen.was_off)
            if seen.silent_service not in OUTSIDE_CLUSTER:
                return node
        return replace(
            node,
            silent_service=seen.silent_service,
            silent_since=seen.silent_since,
            hides_guests=seen.is_service_dead,
            clock_ahead_s=seen.clock_ahead_s if node.online else 0,
        )

    def _tell(self, observed: Observed, now: datetime) -> None:
        """Make the untold incidents news, as soon as no other one can belong to them."""
        memory = self.memory
        if not memory.untold:
            return
        self._untold_since = self._untold_since or now
        are_back = all(node.online and node.uptime_s for node in observed.nodes.values())
        if (are_back and not memory.boots) or now - self._untold_since >= TOGETHER_WITHIN:
            self.log.add((replace(incident, told_at=now) for incident in memory.untold), now)
            memory.untold = []
            self._untold_since = None
            self.save()  # Otherwise a crash of qlop would tell them again.

    def with_incidents(self, status: Status) -> Status:
        """Note the incidents in a finished status, and return it with the news."""
        self.gaps.note_cycle(status.at)
        if status.is_read and self._inputs is not None:
            self.log.note_tasks((*self._older_tasks, *self._inputs.observed.tasks), status)
            self._older_tasks = []
            self.log.note_guests(with_proven_outages(status))
        since = status.at - NEWS_FOR
        news = (new for new in self.log.incidents if new.told_at and new.told_at > since)
        return replace(status, incidents=tuple(news))

    async def run(self) -> None:
        """Read until this is cancelled. Save regularly, and at the end."""
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._read_forever())
                while True:
                    await self.clock.sleep(SAVED_EVERY)
                    self.save()
        finally:
            self.save()

    @progress.watched()
    async def _read_forever(self) -> NoReturn:
        clocks = ClockWatch(self.api, self.clock, self.memory)
        while True:
            await self.clock.sleep(PAUSE)
            if self._inputs is None:
                continue
            if self._inputs.observed.complete:
                with contained(Part(PartKind.READ, "the boots of nodes", Hides.PROBLEMS)):
                    await self.boots.read_due(self._inputs)
                with contained(Part(PartKind.READ, "older tasks of PVE")):
                    await self._read_older_tasks(self._inputs.observed, self.clock.now())
            with contained(Part(PartKind.READ, "the services of nodes", Hides.OUTAGES)) as block:
                block.has_worked = await self.services.read_due(
                    self._inputs.observed, self.clock.now()
                )
            with contained(Part(PartKind.READ, "the clocks of nodes", Hides.PROBLEMS)):
                await clocks.read_due(self._inputs.observed)

    async def _read_older_tasks(self, observed: Observed, now: datetime) -> None:
        """Read the lists of all nodes together: a guest may have been deleted on another one."""
        tasks: list[ObservedTask] = []
        asked: list[NodeName] = []
        for node in filter(observed.is_online, observed.nodes):
            if node in self._tasks_at and now - self._tasks_at[node] < TASKS_EVERY:
                continue
            asked.append(node)
            listed = await ask(
                self.api, oversight.finished_tasks(node), parse.parse_tasks, TIMEOUT_S
            )
            if isinstance(listed, Known):
                tasks += listed.value
        self._older_tasks += tasks
        self._tasks_at |= dict.fromkeys(asked, now)
