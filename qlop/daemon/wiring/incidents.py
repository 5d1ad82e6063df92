"""Connect the watch of nodes and the log of incidents to the cycles, and to their files."""

from dataclasses import replace
from datetime import datetime

from qlop.adapters.state import table
from qlop.adapters.state.store import StateFile, StateStore
from qlop.daemon.wiring.components import Components
from qlop.model.bugs import Hides, contained, judgement
from qlop.model.history.incident import Incident
from qlop.upkeep.background import Task
from qlop.watch.oversight.run.boots import BootWatch
from qlop.watch.oversight.run.gaps import GapWatch
from qlop.watch.oversight.run.incident_log import IncidentLog
from qlop.watch.oversight.run.node_memory import NodeMemory
from qlop.watch.oversight.run.node_services import ServiceWatch
from qlop.watch.oversight.run.node_watch import NodeWatch


def follow(parts: Components, relieved_until: datetime | None) -> IncidentLog:
    """Add the task, after those of the features. Another qlop has worked until ``relieved_until``."""
    files = _Files(parts.state, parts.settings.api.token_id)
    others = []
    with contained(judgement("the journal")):
        others = [run.last.at for run in parts.cycle_runner.history().runs[-1:]]
    if relieved_until is not None:
        others.append(relieved_until)
    watch = NodeWatch(
        api=parts.api,
        clock=parts.clock,
        memory=files.memory,
        log=files.log,
        gaps=GapWatch(files.memory, parts.settings.interval, max(others, default=None)),
        boots=BootWatch(parts.api, files.memory),
        services=ServiceWatch(parts.api, files.memory),
        save=files.save,
    )
    features = parts.cycle_runner.features
    # The watch of guests needs to know which nodes are silent.
    features.watches = {"the services of nodes": watch.with_nodes, **features.watches}
    parts.additions["the incidents"] = lambda status, _: watch.with_incidents(status)
    parts.tasks.append(Task("the services of nodes", watch.run, hides=Hides.OUTAGES))
    return files.log


class _Files:
    """The state files of the nodes and of the incidents.

    The small file of the nodes is written each time, and the incidents after a change.
    """

    def __init__(self, store: StateStore, caller: str) -> None:
        self._nodes = StateFile(store, table.NODES, NodeMemory, is_short=True)
        self._incidents = StateFile(store, table.INCIDENTS, list[Incident], is_short=True)
        self.memory = self._nodes.load(NodeMemory())
        stored = self._incidents.load([])
        if stored and self._incidents.is_inherited:
            stored = _joined([], stored)
            self._incidents.save(stored)
        self.log = IncidentLog(self._incidents.with_earlier(stored, _joined), caller)
        self._saved = self.log.incidents

    def save(self) -> None:
        if self.log.incidents is not self._saved:
            self._incidents.save([*self.log.incidents])
            self._saved = self.log.incidents
        if self.memory.read_at is not None:
            self._nodes.save(self.memory)


def _joined(newer: list[Incident], earlier: list[Incident]) -> list[Incident]:
    """Return both lists. The daemon that has stored the earlier one has sent its news."""
    joined = {incident.key: replace(incident, told_at=None) for incident in earlier}
    joined |= {incident.key: incident for incident in newer}
    return sorted(joined.values(), key=lambda incident: incident.at)
