"""Run one cycle: load, observe, plan, audit, act, publish. Read this file first."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Protocol

from qlop.controller.cluster_clock import ClusterClock
from qlop.controller.cycle_reads import unhealthy_guests, wanted_reads
from qlop.controller.git import commit_progress
from qlop.controller.lost_answers import settle_lost
from qlop.controller.manifests.active import ActiveManifests, ManifestSource
from qlop.controller.order_watch import OrderWatch, with_true_ends
from qlop.controller.status import cycle_warnings, status, status_events, working
from qlop.features.backups.run import backup_status
from qlop.features.drain.run.failure_check import FailureCheck
from qlop.features.drain.run.maintenance_file import MaintenanceFile
from qlop.features.images.run.progress import with_progress
from qlop.features.load_tests.run.runner import LoadTestRunner, failed_tests
from qlop.features.survive.run.failover_watch import FailoverWatch
from qlop.features.survive.run.outlook_check import OutlookCheck
from qlop.guests.removal import backup_check
from qlop.model.desired.state import Desired
from qlop.model.event import Event
from qlop.model.features.backups import BackupStatus
from qlop.model.finding import Finding
from qlop.model.green_words import proven
from qlop.model.history.observation_lag import as_of_observation
from qlop.model.history.records import GuestsSeen, History
from qlop.model.history.uptime import HEARTBEAT_INTERVAL, first_beat, next_beat
from qlop.model.ids import ActionId, CycleId, GuestName, NodeName, VmId
from qlop.model.observed.own_machine import OwnMachine
from qlop.model.observed.state import Observed, ObservedTask
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.questions import FIRST, Questions
from qlop.model.plan.questions import NONE as NO_QUESTIONS
from qlop.model.reading import Known
from qlop.model.secret import SecretRef
from qlop.model.status import NodeStatus, Status, SubjectStatus
from qlop.observer.health.monitor import HealthMonitor
from qlop.planner import planner
from qlop.planner.unchanged import is_unchanged
from qlop.ports import Clock, Ids
from qlop.pve.reads.limits import WantedReads
from qlop.safety.audit import checked

if TYPE_CHECKING:  # Commands that only read start faster without this.
    from qlop.audit_trail.decisions import DecisionTrail
    from qlop.executor.executor import Executor

QUESTION_ROUNDS = 3
"""How often a cycle observes again because its plan needs more data. Data that is still missing
then is read in the next cycle. Until then the plan holds the guests that need it."""

BACKUPS_JUDGED_EVERY = timedelta(minutes=1)
"""How often the age of the backups is compared with the manifests."""


class ObserverPort(Protocol):
    """What a cycle needs from the observer."""

    @property
    def remark(self) -> str:
        """Return a warning about the version of PVE, empty if there is none."""

    async def observe(self, wanted: WantedReads) -> Observed:
        """Return the current state of the cluster, including what could not be read."""

    def touch(self, vmid: VmId) -> None:
        """Read this guest again in the next observation."""

    def note_named(self, vmids: Collection[VmId]) -> None:
        """Read these guests again, because orders name their owners."""


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class CycleResult:
    """The result of a cycle. ``plan`` and ``source`` are None without valid manifests.

    Its ``repr`` is short, because ``asyncio.run`` of Python 3.11 formats its result twice.
    """

    status: Status
    plan: Plan | None
    source: PlanInput | None
    """The data that the plan was made from."""
    started: tuple[ActionId, ...] = ()
    noted: bool = False
    """Whether the cycle wrote something to the journal that may change the next plan."""


@dataclass(slots=True, kw_only=True)
class CycleRunner:
    """Runs cycles, and keeps the data that one cycle needs from the last one."""

    manifests: ManifestSource
    observer: ObserverPort
    executor: "Executor | None"
    """None if nothing is to be changed."""
    history: Callable[[], History]
    clock: Clock
    ids: Ids
    is_leading: Callable[[], bool]
    """Returns whether this qlop holds the lease."""
    on_event: Callable[[Event], None]
    order_watch: OrderWatch = field(default_factory=OrderWatch)
    use_secrets: Callable[[Desired], Mapping[SecretRef, str]] = lambda _: {}
    """Provides the secrets of these manifests, and returns those that can't be used."""
    trail: "DecisionTrail | None" = None
    lease_obstacle: Callable[[], str] = str
    """Returns why the lease in the cluster allows no change now, empty if it does."""
    caller: str = ""
    """The id of the API token. Messages about missing privileges name it."""
    machine: OwnMachine = field(default_factory=OwnMachine)
    """The machine that qlop runs on."""
    has_node_ssh: bool = False
    health_monitor: HealthMonitor | None = None
    """Without it, the health of all guests is unknown."""
    load_tests: LoadTestRunner | None = None
    """None in commands: only the daemon has this part."""
    cluster_clock: ClusterClock | None = None
    """Without it, the clocks count as equal."""
    placements: Mapping[GuestName, NodeName] = field(default_factory=dict)
    """The nodes for new guests that a saved plan has chosen."""
    allow: Callable[[Plan], Plan] = lambda plan: plan
    """Returns the part of a plan that may be carried out. Some commands carry out only a part."""
    guest_tasks: Callable[[], tuple[ObservedTask, ...]] = tuple
    """Returns qlop's own work in guests. The planner waits for it, like for tasks of PVE."""
    dumps: Callable[[], Mapping[tuple[str, str], tuple[datetime, ...]] | None] = lambda: None
    """Returns when the stored dumps were taken."""
    checks_journal: bool = True
    """Whether it still has to be checked that the journal has all actions of qlop."""
    source_findings: Callable[[], tuple[Finding, ...]] = tuple
    """Returns the problems with the git repository of the manifests."""
    maintenance: MaintenanceFile | None = None
    also_read: Questions = NO_QUESTIONS
    """Data that a command needs in addition to the plan."""
    for_previews: Questions = NO_QUESTIONS
    """Data that the plan of a pull request needs."""
    interval: timedelta | None = None
    """The time between cycles, if it is not that of the manifests."""
    last: CycleResult | None = None
    _wanted: tuple[Desired, WantedReads] | None = None
    """The wanted reads of the last manifests."""
    _backups: tuple[BackupStatus, ...] = ()
    _backups_judged_at: datetime | None = None
    _unseen: working.UnseenWatch = field(default_factory=working.UnseenWatch)
    _subjects: tuple[SubjectStatus, ...] = ()
    """The guests of the last plan, without the progress of their actions."""
    failure_check: FailureCheck = field(default_factory=FailureCheck)
    outlook: OutlookCheck = field(default_factory=OutlookCheck)
    failovers: FailoverWatch = field(default_factory=FailoverWatch)
    _has_heartbeat: bool = False
    """Whether this process has recorded its start."""

    async def cycle(self, *, read_manifests: bool, act: bool) -> CycleResult:
        """Run one cycle and return its result.

        Errors of the cluster are part of the result. Only a bug raises an exception.
        """
        now, cycle = self.clock.now(), CycleId(self.ids.cycle_id())
        active = await self.manifests.refresh() if read_manifests else self.manifests.in_force()
        if active.desired is None:
            blind = status.blind(
                at=now,
                cycle=cycle,
                leading=self.is_leading(),
                stalled="there are no valid manifests",
                findings=(*active.findings, *self.source_findings()),
                before=self.last.status if self.last is not None else None,
            )
            blind = replace(blind, survive=self.outlook.unread())
            return self._publish(CycleResult(status=proven(blind, now), plan=None, source=None))
        executor = self.executor if act else None
        if executor is not None:
            self._record_uptime(now)
        finished_before = executor.finished_count if executor is not None else 0
        last = self.last.plan if self.last is not None else None
        questions = last.questions if last is not None else FIRST
        source = await self._observe(active, active.desired, now, questions, executor)
        plan = self._plan(source)
        for _ in range(QUESTION_ROUNDS):
            if plan.questions.is_answered_by(questions) or not source.observed.nodes:
                break
            questions = plan.questions
            source = await self._observe(active, active.desired, now, questions, executor)
            plan = self._plan(source)
        found = proven(self._status(source, plan, cycle, active), now)
        found = replace(found, unseen=self._unseen.overdue(source, found.subjects))
        result = CycleResult(status=found, plan=plan, source=source)
        if executor is not None:
            self._record_commits(executor, active, active.desired, result.status)
            self._record_failovers(executor, source, plan, result.status)
            executor.end_unwanted_downloads(active.desired)
            if self._may_act(plan):
                allowed = self.allow(plan)
                noted = self._record_notes(executor, allowed)
                limits = active.desired.cluster.policy.limits
                started = executor.start(allowed, cycle=cycle, seen=finished_before, limits=limits)
                result = replace(result, started=started, noted=noted)
            if self.load_tests is not None:
                self.load_tests.follow(plan.load_tests, result.status.stalled)
            if self.trail is not None:
                self.trail.note_cycle(source, active.commit, plan, result.started)
            is_unread = plan.questions.past_of and source.observed.past_tasks is None
            if not result.status.stalled and not is_unread:
                self.checks_journal = False
        return self._publish(result)

    def _record_commits(
        self, executor: "Executor", active: ActiveManifests, desired: Desired, found: Status
    ) -> None:
        """Record which commit is in force, and whether its changes are complete."""
        if not self.is_leading():
            return
        last = self.last.source if self.last is not None else None
        executor.note(
            commit_progress.new_records(
                history=self.history(),
                commit=active.commit,
                before=last.desired if last is not None else None,
                now=desired,
                status=found,
            )
        )

    def _record_failovers(
        self, executor: "Executor", source: PlanInput, plan: Plan, found: Status
    ) -> None:
        """Record the failovers that have ended. A standby only follows them."""
        ended = self.failovers.ended(source, plan, found.survive)
        if ended and self.is_leading():
            executor.note(GuestsSeen(at=one.at, failover=one) for one in ended)

    def end(self) -> None:
        """Record how long qlop has run, when it stops."""
        if self._has_heartbeat:
            self._record_uptime(self.clock.now(), every=timedelta())

    def _record_uptime(self, now: datetime, every: timedelta = HEARTBEAT_INTERVAL) -> None:
        """Record how long qlop has run, if the last record of this is older than ``every``."""
        if self.executor is None or not self.is_leading():
            return
        runs = self.history().runs
        beat = next_beat(runs, now, every) if self._has_heartbeat else first_beat(runs, now)
        if beat is not None:
            self.executor.note([beat])
            # If the disk is full, nothing was written. Then the next record is the first again.
            self._has_heartbeat = self.history().runs != runs

    async def _observe(
        self,
        active: ActiveManifests,
        desired: Desired,
        now: datetime,
        questions: Questions,
        executor: "Executor | None",
    ) -> PlanInput:
        """Return all data for a plan, including the answers to ``questions``."""
        self.observer.note_named(self.order_watch.newly_named())
        asked = questions.joined(self.also_read).joined(self.for_previews)
        asked = asked.joined(self.outlook.questions(desired))
        wanted = replace(self._wanted_reads(desired, now), questions=asked)
        observed = await self.observer.observe(wanted)
        if own := self.guest_tasks():
            observed = replace(observed, tasks=(*observed.tasks, *own))
        if executor is not None:
            settle_lost(executor, observed, self.history(), self.clock.now(), self.observer.touch)
        orders = self.order_watch.read()  # First, because a rename changes the history.
        if self.health_monitor is not None:
            health = self.health_monitor.health(desired, observed, orders.renames)
            observed = replace(observed, health=health)
        history = self.history()
        ahead = self.cluster_clock.ahead if self.cluster_clock is not None else timedelta()
        return PlanInput(
            desired=desired,
            observed=observed,
            history=as_of_observation(history, observed.taken_at),
            now=now,
            orders=with_true_ends(orders, history.runs, ahead),
            caller=self.caller,
            machine=self.machine,
            has_node_ssh=self.has_node_ssh,
            dumps=self.dumps(),
            placements=self.placements,
            checks_journal=self.checks_journal and executor is not None,
            runs_load_tests=self.load_tests is not None,
            reads=active.reads,
            cluster_ahead=ahead,
            unusable_secrets=self.use_secrets(desired),
        )

    def _wanted_reads(self, desired: Desired, now: datetime) -> WantedReads:
        """Return what the manifests, the history and the last plan need to know."""
        if self._wanted is None or self._wanted[0] is not desired:
            self._wanted = (desired, wanted_reads(desired))
        history, wanted = self.history(), self._wanted[1]
        last = self.last.plan if self.last is not None else None
        return replace(
            wanted,
            backups_of=backup_check.wanted(history.tombstones, desired.cluster.policy.prune, now),
            snapshots_of=wanted.snapshots_of | {service for service, _ in history.leftovers},
            reread=last.reread if last is not None else frozenset(),
            rereads_objects=bool(history.objects_in_flight) or self.outlook.needs_new_jobs(now),
            silence_of=unhealthy_guests(self.last.source if self.last is not None else None),
        )

    def _plan(self, source: PlanInput) -> Plan:
        """Return the checked plan. If nothing has changed, this is the plan of the last cycle."""
        last = self.last
        if (
            last is not None
            and last.plan is not None
            and last.source is not None
            and is_unchanged(last.source, last.plan, source)
        ):
            return last.plan
        return checked(source, planner.plan(source))

    def _status(
        self, source: PlanInput, plan: Plan, cycle: CycleId, active: ActiveManifests
    ) -> Status:
        observed, last = source.observed, self.last
        times = (last.status.observed_at, last.status.reconciled_at) if last else (None, None)
        observed_at, reconciled_at = (
            (observed.taken_at, source.now) if observed.complete else times
        )
        if last is not None and plan is last.plan:
            subjects, nodes = self._subjects, last.status.nodes
        else:
            subjects = working.with_earlier_outages(
                status.subjects(source.desired, observed, source.history, plan),
                last.status.subjects if last else (),
            )
            self._subjects = subjects
            nodes = self._nodes(source)
        leading = self.is_leading()
        progress = self.executor.progress if self.executor is not None else {}
        failures = self.failure_check.current(source)
        return Status(
            at=source.now,
            cycle=cycle,
            revision=source.desired.revision,
            observed_at=observed_at,
            reconciled_at=reconciled_at,
            leading=leading,
            acting=self.executor is not None,
            stalled=self._file_error()
            or cycle_warnings.stalled(active, observed, plan, leading=leading)
            or self.lease_obstacle(),
            quorate=observed.quorate == Known(True),
            has_lost_quorum=observed.quorate == Known(False),
            zone=source.desired.cluster.policy.timezone,
            nodes=nodes,
            subjects=with_progress(subjects, progress),
            objects=with_progress(status.objects(source.history, plan), progress),
            unmanaged=plan.unmanaged,
            unknown=plan.unknown,
            findings=(
                *active.findings,
                *self.source_findings(),
                *cycle_warnings.of_pve_and_journal(self.observer.remark, source.history),
                *cycle_warnings.failed_restore_tests(source),
                *failed_tests(source),
                *cycle_warnings.unusable_secrets(source),
                *(self.maintenance.findings(source) if self.maintenance is not None else ()),
                *(self.cluster_clock.findings() if self.cluster_clock is not None else ()),
                *plan.findings,
            ),
            cluster_ahead=source.cluster_ahead,
            gaps=observed.gaps,
            skipped=observed.skipped,
            usage=observed.usage,
            orders=status.orders(source),
            awaiting_approval=plan.awaiting_approval,
            fuses=plan.fuses,
            access=plan.access,
            drains=plan.drains,
            node_failures=failures,
            survive=self.outlook.current(source, plan, failures),
            balance=plan.balance,
            rebalanced=plan.rebalanced,
            windows=status.windows(source.desired, source.now),
            unhealthy=working.reported_unhealthy(
                source, subjects, last.status.unhealthy if last is not None else frozenset()
            ),
            backups=self._backup_status(source, plan),
            commit=active.commit,
            facts=status.facts(source, self.health_monitor, self.interval),
        )

    def _backup_status(self, source: PlanInput, plan: Plan) -> tuple[BackupStatus, ...]:
        """Return the backups of all guests, judged again every minute or after a change."""
        last, judged_at = self.last, self._backups_judged_at
        if (
            last is not None
            and last.plan is plan
            and judged_at is not None
            and timedelta() <= source.now - judged_at < BACKUPS_JUDGED_EVERY
        ):
            return self._backups
        self._backups, self._backups_judged_at = backup_status.backups(source, plan), source.now
        return self._backups

    def _nodes(self, source: PlanInput) -> tuple[NodeStatus, ...]:
        """Return the nodes. If none could be read, return the last known ones."""
        if not source.observed.nodes and self.last is not None:
            return status.unseen(self.last.status.nodes)
        return status.nodes(source.desired, source.observed)

    def _file_error(self) -> str:
        """Return why orders can't be read, or the journal can't be written. Empty if both work."""
        if self.order_watch.error:
            return f"people's orders can't be read: {self.order_watch.error}"
        return self.executor.journal_error if self.executor is not None else ""

    def _may_act(self, plan: Plan) -> bool:
        has_work = bool(plan.actions or plan.journal_notes or plan.trial_results or plan.seen)
        return has_work and not self.order_watch.error and self.is_leading()

    def _record_notes(self, executor: "Executor", plan: Plan) -> bool:
        """Record the notes of the plan. Return whether they may change the next plan."""
        if plan.seen is not None:
            executor.note([plan.seen])
        history = self.history()
        executor.note((*plan.journal_notes, *plan.trial_results))
        return self.history() is not history

    def _publish(self, result: CycleResult) -> CycleResult:
        before = self.last.status if self.last is not None else None
        for event in status_events.events_between(before, result.status):
            self.on_event(event)
        self.last = result
        return result
