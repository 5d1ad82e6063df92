"""Keep what the lease, the cycles, the signals and the requests of a daemon all use."""

import asyncio
from collections import deque
from datetime import datetime
from typing import TYPE_CHECKING

from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.adapters.settings.settings import Settings
from qlop.adapters.state.store import StateStore
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.controller.git.git_watch import GitWatch
from qlop.cycle.controller.git.pull_requests import PullRequestComments
from qlop.cycle.controller.manifests.reader_process import ManifestProcess
from qlop.cycle.controller.uptime_file import UptimeFile
from qlop.daemon.wiring import (
    features,
)
from qlop.daemon.wiring.components import Components
from qlop.model import bugs
from qlop.model.status.event import Event
from qlop.reporting.audit_trail.writer import Trail
from qlop.reporting.telemetry import systemd
from qlop.reporting.telemetry.bug_log import BugLog
from qlop.reporting.telemetry.clock import SystemClock
from qlop.reporting.telemetry.metrics import Metrics
from qlop.upkeep.background import Hangs, Tasks
from qlop.upkeep.lease.cluster_lease import KEEPING
from qlop.upkeep.lease.standby_setup import StandbySetup
from qlop.upkeep.own_files import OwnFiles
from qlop.version import full_version
from qlop.watch.oversight.run.incident_log import IncidentLog

if TYPE_CHECKING:
    from qlop.cycle.controller.fleet_member import FleetMember

EVENTS_KEPT = 200
"""The number of events on the page. The log has all of them."""


class Shared:
    """The state of a daemon. It stays when the components are created again."""

    def __init__(self, settings: Settings, *, act: bool, watch: bool) -> None:
        self.settings = settings
        self.act = act
        self.watch = watch
        self.state = StateStore(settings.journal.parent, watches=watch, saves=act or watch)
        self.own_files = OwnFiles(settings, manages=act)
        self.has_broken_files = False
        self.uptime: UptimeFile | None = None
        self.trail = Trail(settings.log.audit_socket)
        self.standby = StandbySetup(settings, self.trail, self.state)
        self.metrics = Metrics(
            version=full_version(),
            endpoints=[endpoint.authority for endpoint in settings.api.endpoints],
            gauges=features.GAUGES,
        )
        self.tasks = Tasks()
        """The tasks that continue when the components are created again."""
        self.parts: Components | None = None
        self.book = SqliteOrderBook(settings.orders_file)
        self.clock = SystemClock()
        self.bugs = BugLog(self.clock.now, self.metrics.bug_contained)
        self.hangs = Hangs()
        self.manifests = ManifestProcess(settings.desired_state, self.clock)
        self.git: GitWatch | None = None
        self.fleet: FleetMember | None = None
        self.comments: PullRequestComments | None = None
        self.stopping = asyncio.Event()
        self.last: CycleResult | None = None
        self.events: deque[Event] = deque(maxlen=EVENTS_KEPT)
        self.started_at = self.clock.now()
        self.waits_for = ""
        self.cycle_error = ""
        self.is_past_file_lease = False
        self.incidents = IncidentLog((), caller="")
        self.relieved_until: datetime | None = None

    def trigger(self, reason: str) -> None:
        """Request a cycle that reads the manifests. Do not wait for it."""
        self.fetch()
        if self.parts is not None:
            self.parts.triggers.request_read(reason)

    def fetch(self) -> None:
        """Fetch the git repository of the manifests soon, if there is one."""
        if self.git is not None:
            self.git.request()
        if self.comments is not None:
            self.comments.request()

    def journal_error(self) -> str:
        """Return why qlop can't write its journal or its state. Empty if it can."""
        executor = self.parts.executor if self.parts is not None else None
        error = executor.journal_error if executor is not None else ""
        return error or self.state.why_read_only()

    def needs_restart(self) -> bool:
        """Return whether a cycle or the renewal of the lease hangs."""
        return not self.hangs.overdue.isdisjoint({bugs.CYCLE, KEEPING})

    def notify_systemd(self, text: str) -> None:
        """Report that the daemon is ready and makes progress, with ``text`` as its status."""
        pings = () if self.needs_restart() else (systemd.WATCHDOG,)
        systemd.notify(systemd.READY, *pings, systemd.status_assignment(text))
