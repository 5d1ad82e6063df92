"""Connect the watch of nodes and the log of incidents to the cycles, and to their files."""

from collections.abc import Sequence
from datetime import datetime
from pathlib import Path

import structlog

from qlop.controller.background import Silent
from qlop.features.oversight.run.boots import BootWatch
from qlop.features.oversight.run.gaps import GapWatch
from qlop.features.oversight.run.incident_log import IncidentLog
from qlop.features.oversight.run.node_memory import NodeFile
from qlop.features.oversight.run.node_services import ServiceWatch
from qlop.features.oversight.run.node_watch import NodeWatch
from qlop.journal import incident_file
from qlop.model.history.incident import Incident
from qlop.model.reading import Known
from qlop.settings.settings import Settings
from qlop.wiring.components import Components
from qlop.wiring.watcher import state_file

log = structlog.get_logger(__name__)


def follow(parts: Components, relieved_until: datetime | None) -> IncidentLog:
    """Add the task, after those of the features. Another qlop has worked until ``relieved_until``."""
    watches = parts.cycle_runner.watching is not None
    files = _Files(parts.settings, watches=watches)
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
        save=files.save if watches or parts.executor is not None else lambda: None,
    )
    features = parts.cycle_runner.features
    add_guests = features.add_watched
    features.add_watched = lambda status, source: add_guests(
        watch.with_nodes(status, source), source
    )
    parts.additions.append(lambda status, _: watch.with_incidents(status))
    parts.tasks.append(Silent(watch.run))
    return files.log


class _Files:
    """The small file of the nodes is written each time, and the incidents after a change."""

    def __init__(self, settings: Settings, *, watches: bool) -> None:
        self._nodes = NodeFile(
            state_file(settings, "nodes.json", watches=watches),
            earlier=state_file(settings, "nodes.json", watches=True),
        )
        self._path = state_file(settings, incident_file.NAME, watches=watches)
        self.memory = self._nodes.read()
        self.log = IncidentLog(_stored(self._path), settings.api.token_id)
        self._saved = self.log.incidents

    def save(self) -> None:
        try:
            if self.log.incidents is not self._saved:
                incident_file.write(self._path, self.log.incidents)
                self._saved = self.log.incidents
            if self.memory.read_at is not None:
                self._nodes.write(self.memory)
        except OSError as error:  # The status warns of this directory for guests.json.
            log.warning("incidents can't be saved", error=str(error))


def _stored(path: Path) -> Sequence[Incident]:
    stored = incident_file.read(path)
    if isinstance(stored, Known):
        return stored.value
    log.warning("earlier incidents are unknown", reason=stored.reason)
    return ()
