"""Put the status of a cycle together: with or without a plan, as a watcher, or without manifests."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from qlop.cycle.controller.cycle_watcher import CycleWatcher
from qlop.cycle.controller.features import CycleFeatures
from qlop.cycle.controller.input_builder import InputBuilder
from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.cycle.controller.orders import states
from qlop.cycle.controller.status import cycle_warnings, status, working
from qlop.cycle.controller.status.cycle_status import StatusBuilder
from qlop.cycle.planner.nights import foresee
from qlop.model.bugs import Hides, contained, judgement
from qlop.model.ids import CycleId
from qlop.model.messages.finding import Finding
from qlop.model.plan import missing_zone
from qlop.model.plan.nights import Nights
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.status.fleet_report import COMMIT_WAITING, NO_COMMIT_YET, NOT_FETCHED
from qlop.model.status.green_words import unknown_where_unproven
from qlop.model.status.status import STOPPED_BY_BUG, Status
from qlop.model.status.waits import WaitClock
from qlop.model.value_class import value_class

if TYPE_CHECKING:  # Commands that only read start faster without this.
    from qlop.cycle.executor.executor import Executor


@value_class
class DaemonState:
    """What a status needs from the other parts of the daemon."""

    cycle: CycleId
    last_status: Status | None
    is_leading: bool
    pve_remark: str
    """A warning about the version of PVE, empty if there is none."""
    orders_error: str
    has_orders: bool
    """The orders were read at least once."""
    executor: Executor | None
    features: CycleFeatures
    input_builder: InputBuilder

    @property
    def file_error(self) -> str:
        """Return why orders can't be read, or the journal can't be written. Empty if both work."""
        if self.orders_error:
            return f"people's orders can't be read: {self.orders_error}"
        return self.executor.journal_error if self.executor is not None else ""


def _no_obstacle() -> str:
    return ""


def _no_findings() -> tuple[Finding, ...]:
    return ()


@dataclass(slots=True, kw_only=True)
class CycleStatuses:
    """Makes the status of each cycle, and remembers since when something waits."""

    interval: timedelta | None = None
    """The time between cycles, if it is not that of the manifests."""
    lease_obstacle: Callable[[], str] = _no_obstacle
    """Returns why the lease in the cluster allows no change now, empty if it does."""
    git_findings: Callable[[], tuple[Finding, ...]] = _no_findings
    """Returns the problems with the git repository of the manifests."""
    _builder: StatusBuilder = field(default_factory=StatusBuilder)
    _unseen: working.UnseenWatch = field(default_factory=working.UnseenWatch)
    _waits: WaitClock = field(default_factory=WaitClock)

    def of_plan(
        self,
        inputs: PlanInput,
        plan: Plan,
        active: ActiveManifests,
        daemon: DaemonState,
        *,
        is_same_plan: bool,
    ) -> Status:
        """Return the status of the plan, with what the parts of the daemon know."""
        progress = daemon.executor.progress if daemon.executor is not None else {}
        before = daemon.last_status.nights if daemon.last_status is not None else Nights()
        nights = before if is_same_plan else Nights()
        if not is_same_plan:
            with contained(judgement("the changes that wait for a window")):
                nights = foresee(inputs, plan, before)
        report = self._builder.build(
            inputs,
            nights.shown_in(plan),
            daemon.cycle,
            active,
            last=daemon.last_status,
            is_same_plan=is_same_plan,
            leading=daemon.is_leading,
            progress=progress,
        )
        stalled = report.stalled
        if not report.stops_orders:  # A refused commit must not hide a problem of the lease.
            stalled = self.lease_obstacle() or stalled
        report = replace(
            daemon.features.added_to(report, inputs, plan),
            nights=nights,
            acting=daemon.executor is not None,
            stalled=daemon.file_error or stalled,
        )
        return self._finished(report, inputs, plan, active, daemon)

    def without_plan(
        self, inputs: PlanInput, held: Plan, active: ActiveManifests, daemon: DaemonState
    ) -> Status:
        """Return the status after a bug has ended the cycle. ``held`` only names the guests."""
        last = daemon.last_status
        report = self._builder.build(
            inputs,
            held,
            daemon.cycle,
            active,
            last=last,
            is_same_plan=False,
            leading=daemon.is_leading,
            progress={},
        )
        report = replace(
            report,
            lacks_plan_since=inputs.now,
            watched_at=inputs.now if inputs.observed.complete else None,
            reconciled_at=last.reconciled_at if last is not None else None,
            lacks_orders=report.lacks_orders or not daemon.has_orders,
            acting=daemon.executor is not None,
            stalled=STOPPED_BY_BUG,
        )
        report = daemon.features.added_without_plan(report, inputs, last)
        return self._finished(report, inputs, held, active, daemon)

    def _finished(
        self,
        report: Status,
        inputs: PlanInput,
        plan: Plan,
        active: ActiveManifests,
        daemon: DaemonState,
    ) -> Status:
        """Return the status with the warnings, the risks and the waits."""
        builder = daemon.input_builder
        of_git = self.git_findings()
        found = _warnings(
            {
                "PVE": lambda: cycle_warnings.of_pve_and_journal(
                    daemon.pve_remark, inputs.history
                ),
                "old disks": lambda: (*plan.old_disks, *plan.left_behind),
                "failed tests": lambda: daemon.features.failed_tests(inputs),
                "secrets": lambda: cycle_warnings.unusable_secrets(inputs),
                "maintenance": lambda: daemon.features.interrupted_work(inputs),
                "time zone": lambda: missing_zone.findings(inputs),
                "clocks": builder.clock_findings,
                "checks": lambda: builder.checks_file.findings(inputs.desired, inputs.observed),
            }
        )
        refused = None
        with contained(judgement("the refused manifests", stops_plan=True)):
            refused = status.refused(active, (*active.findings, *of_git))
        findings = (*active.findings, *of_git, *found, *report.findings)
        report = replace(report, findings=findings, refused=refused)
        report = self._proven(report, inputs, daemon)
        report = daemon.features.with_risks(report, inputs, plan)
        with contained(judgement("the guests without a sign of life", Hides.OUTAGES)):
            unseen = self._unseen.overdue(inputs, report.subjects, report.seen.interrupted)
            if unseen:
                report = replace(report, unseen=unseen)
        return self._with_states(report, inputs)

    def of_watcher(self, inputs: PlanInput, watcher: CycleWatcher, daemon: DaemonState) -> Status:
        """Return the status of a qlop that only watches."""
        builder = daemon.input_builder
        found = _warnings(
            {
                "PVE": lambda: cycle_warnings.of_pve_and_journal(
                    daemon.pve_remark, inputs.history
                ),
                "clocks": builder.clock_findings,
                "old disks": lambda: watcher.follow_failback(inputs),
                "checks": lambda: builder.checks_file.findings(inputs.desired, inputs.observed),
            }
        )
        report = watcher.statuses.build(inputs, daemon.cycle, daemon.last_status)
        report = replace(
            report,
            stalled=daemon.file_error or report.stalled,
            findings=tuple(found),
            lacks_orders=report.lacks_orders or not (daemon.has_orders or daemon.orders_error),
        )
        report = self._proven(report, inputs, daemon)
        return self._with_states(daemon.features.with_risks(report, inputs), inputs)

    def _proven(self, report: Status, inputs: PlanInput, daemon: DaemonState) -> Status:
        with contained(judgement("the age of qlop's data", Hides.OUTAGES, stops_plan=True)):
            facts = status.facts(inputs, daemon.input_builder.health_monitor, self.interval)
            return unknown_where_unproven(replace(report, facts=facts), inputs.now)
        return report

    def _with_states(self, report: Status, inputs: PlanInput) -> Status:
        with contained(judgement("the states of orders")):
            report = states.with_states(report, inputs)
        with contained(judgement("how long things wait")):
            return replace(report, waits=self._waits.waits(report))
        return report

    def without_manifests(
        self, active: ActiveManifests, now: datetime, daemon: DaemonState
    ) -> Status:
        """Return the status of a cycle that needs manifests, and has no valid ones."""
        findings = (*active.findings, *self.git_findings())
        stalled = "there are no valid manifests"
        codes = {finding.code for finding in findings}
        if NOT_FETCHED in codes and COMMIT_WAITING in codes:
            # The first commit is there, and only waits. "Not fetched" would look like a git error.
            stalled = NO_COMMIT_YET
            findings = tuple(finding for finding in findings if finding.code != NOT_FETCHED)

        # This cycle has not read the cluster ("blind"), so its status repeats the last known data.
        report = status.blind(
            at=now,
            cycle=daemon.cycle,
            leading=daemon.is_leading,
            stalled=stalled,
            findings=findings,
            before=daemon.last_status,
        )
        if not report.has_no_manifests:
            report = replace(report, refused=status.refused(active, findings))
        return daemon.features.added_to_blind(report)


def _warnings(sources: Mapping[str, Callable[[], Iterable[Finding]]]) -> list[Finding]:
    """Return the findings of all sources. Each has the name of its topic."""
    found: list[Finding] = []
    for topic, source in sources.items():
        with contained(judgement(f"the warnings about {topic}")):
            found += source()
    return found
