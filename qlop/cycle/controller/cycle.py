"""Run one cycle: load, observe, plan, audit, act, publish. Read this file first."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Protocol

from qlop.adapters.pve.reads.limits import WantedReads
from qlop.adapters.system import progress
from qlop.cycle.controller.cycle_reads import ONLY_GUESTS, CycleReads
from qlop.cycle.controller.cycle_records import (
    CycleRecords,
    commit_records,
    record_notes,
    settle_dead_nodes,
    settle_lost,
    stop_overruled,
)
from qlop.cycle.controller.cycle_statuses import CycleStatuses, DaemonState
from qlop.cycle.controller.cycle_watcher import CycleWatcher
from qlop.cycle.controller.features import CycleFeatures
from qlop.cycle.controller.input_builder import InputBuilder
from qlop.cycle.controller.journal_check import (
    JournalCheck,
    is_absence_unchecked,
    with_absence_questions,
)
from qlop.cycle.controller.manifests.active import ActiveManifests, ManifestSource
from qlop.cycle.controller.order_watch import OrderWatch
from qlop.cycle.controller.orders.states import with_orders
from qlop.cycle.controller.status import status_events
from qlop.cycle.controller.waiting_writes import WaitingWrites
from qlop.cycle.planner import planner
from qlop.cycle.planner.unchanged import differs_only_by_edits, is_unchanged
from qlop.cycle.safety.audit import checked
from qlop.model import bugs
from qlop.model.bugs import Hides, contained, judgement
from qlop.model.desired.state import Desired
from qlop.model.history.action_nodes import waiting_for_node
from qlop.model.history.commits import Edit
from qlop.model.history.observation_lag import as_of_observation
from qlop.model.history.records import History
from qlop.model.ids import CycleId, NodeName, VmId
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.questions import FIRST, Questions
from qlop.model.status import seen_boots
from qlop.model.status.cycle_result import CycleResult
from qlop.model.status.event import Event
from qlop.model.status.green_words import unknown_where_unproven
from qlop.model.status.status import Status
from qlop.ports import Clock, Ids

if TYPE_CHECKING:  # Commands that only read start faster without this.
    from qlop.cycle.executor.executor import Executor
    from qlop.reporting.audit_trail.decisions import DecisionTrail

__all__ = ["CycleResult", "CycleRunner", "ObserverPort"]


class ObserverPort(Protocol):
    """What a cycle needs from the observer."""

    @property
    def remark(self) -> str:
        """Return a warning about the version of PVE, empty if there is none."""

    async def observe(self, wanted: WantedReads) -> Observed:
        """Return the current state of the cluster, including what could not be read."""

    async def online_nodes(self) -> Mapping[NodeName, bool]:
        """Return which nodes are online, with one call. Empty if this is unknown."""

    def touch(self, vmid: VmId) -> None:
        """Read this guest again in the next observation."""

    def note_named(self, vmids: Collection[VmId]) -> None:
        """Read these guests again, because orders name their owners."""


def _whole_plan(plan: Plan) -> Plan:
    return plan


@dataclass(slots=True, kw_only=True)
class CycleRunner:
    """Runs cycles, and keeps the data that one cycle needs from the last one."""

    manifests: ManifestSource
    observer: ObserverPort
    executor: Executor | None
    """None if nothing is to be changed."""
    history: Callable[[], History]
    clock: Clock
    ids: Ids
    is_leading: Callable[[], bool]
    """Returns whether this qlop holds the lease."""
    on_event: Callable[[Event], None]
    order_watch: OrderWatch = field(default_factory=OrderWatch)
    features: CycleFeatures = field(default_factory=CycleFeatures)
    trail: DecisionTrail | None = None
    allow: Callable[[Plan], Plan] = _whole_plan
    """Returns the part of a plan that may be carried out. Some commands carry out only a part."""

    # Each job of a cycle has its own settings and memory.
    reads: CycleReads = field(default_factory=CycleReads)
    input_builder: InputBuilder = field(default_factory=InputBuilder)
    statuses: CycleStatuses = field(default_factory=CycleStatuses)
    records: CycleRecords = field(default_factory=CycleRecords)
    journal_check: JournalCheck = field(default_factory=JournalCheck)
    watching: CycleWatcher | None = None
    """With it, a cycle only observes and publishes."""

    last: CycleResult | None = None
    waiting_writes: WaitingWrites | None = None
    """The rest of the last plan, if it has only owner marks and plain edits."""
    observed: Observed | None = None
    """What the present cycle has read so far."""
    _wanted: WantedReads = ONLY_GUESTS
    """What was asked for ``observed``."""
    _before_bug: CycleResult | None = None
    """The last result of a cycle that has not failed."""
    _owed: list[Callable[[], None]] = field(default_factory=list)

    async def cycle(self, *, read_manifests: bool, act: bool) -> CycleResult:
        """Run one cycle and return its result.

        Errors of the cluster are part of the result. Only a bug raises an exception.
        """
        self.waiting_writes = None
        self.observed = None
        now = self.clock.now()
        cycle = CycleId(self.ids.cycle_id())
        # A qlop that only watches the cluster needs no manifests, and makes no plan.
        if self.watching is not None:
            return self.publish(await self._watch(self.watching, now, cycle))
        with bugs.for_plan():
            result = await self._plan_and_act(now, cycle, read_manifests=read_manifests, act=act)
        return self.publish(result)

    async def _plan_and_act(
        self, now: datetime, cycle: CycleId, *, read_manifests: bool, act: bool
    ) -> CycleResult:
        if read_manifests:
            active = await self.manifests.refresh()
        else:
            active = self.manifests.in_force()
        active.report_bug()
        if active.desired is None:
            return await self._without_manifests(active, now, cycle)

        while self._owed:
            self._owed[0]()
            del self._owed[0]
        executor = self.executor if act else None
        if executor is not None and self.is_leading():
            self.records.uptime.record(executor, self.history, now)
        earlier = await self._earlier_manifests(active) if executor is not None else None
        is_recording = executor is not None and self.is_leading()
        edits = await self.records.new_edits(active, self.history(), is_leading=is_recording)
        # The plan may miss the effect of an action that ends from here on. With this count, the
        # executor notices that, and does not repeat the action.
        finished_before = executor.finished_count if executor is not None else 0

        inputs, plan = await self._observe_and_plan(active, active.desired, now, executor)
        report = self._status(inputs, plan, cycle, active)
        if executor is None:
            return CycleResult(status=report, plan=plan, inputs=inputs)

        self._record(executor, active, inputs, plan, report, earlier=earlier, edits=edits)
        report = replace(report, open_commits=tuple(self.history().incomplete_commits.values()))
        plan = with_orders(plan, inputs, report)
        progress.begin_changes()
        result = await self._act(executor, inputs, plan, report, finished_before)
        # Actions may have begun, so the cycle has succeeded.
        if self.trail is not None:
            with contained(judgement("the audit trail", Hides.NOTHING)):
                self.trail.note_cycle(inputs, active.commit, plan, result.started)
        with contained(judgement("whether the journal is complete", Hides.NOTHING)):
            self.journal_check.note_cycle(inputs, plan, report, self.history())
        return result

    async def _earlier_manifests(self, active: ActiveManifests) -> Desired | None:
        before = self._last_success
        return await self.records.earlier_manifests(
            active,
            self.history(),
            last_status=before.status if before is not None else None,
            last_inputs=before.inputs if before is not None else None,
            is_leading=self.is_leading(),
        )

    async def _observe_and_plan(
        self, active: ActiveManifests, desired: Desired, now: datetime, executor: Executor | None
    ) -> tuple[PlanInput, Plan]:
        """Return the checked plan and its input. Observe again while the plan needs more data."""
        # Questions name the extra data that a plan needs, such as backups. They rarely change, so
        # those of the last plan usually save a second observation.
        questions = self.questions
        inputs = await self._observe(active, desired, now, questions, executor)
        plan = self._plan(inputs)
        for _ in range(self.reads.question_rounds):
            if plan.questions.is_answered_by(questions):
                break
            if not inputs.observed.nodes:
                break  # The cluster can't be read, so another round would only delay the status.
            questions = plan.questions
            inputs = await self._observe(active, desired, now, questions, executor)
            plan = self._plan(inputs)
        return inputs, plan

    async def _observe(
        self,
        active: ActiveManifests,
        desired: Desired,
        now: datetime,
        questions: Questions,
        executor: Executor | None,
    ) -> PlanInput:
        """Read the cluster, and return all input for a plan, with the answers to ``questions``.

        With an executor, also record the results of actions whose answer or node was lost.
        """
        self.observer.note_named(self.order_watch.newly_named())
        asked = self.reads.with_other_questions(questions)
        if executor is not None:
            asked = with_absence_questions(asked, self.history(), self.input_builder.caller)
        self._wanted = self.wanted_reads(desired, now, asked)
        observed = self.observed = await self._read_cluster()

        if executor is not None:
            await settle_dead_nodes(executor, observed, self.history())
            settle_lost(executor, observed, self.history(), self.clock.now(), self.observer.touch)

        orders = self.order_watch.read()  # First, because a rename changes the history.
        inputs = self.input_builder.for_plan(
            active,
            desired,
            observed,
            now,
            orders=orders,
            history=self.history(),
            is_acting=executor is not None,
            checks_journal=self.journal_check.is_due,
            runs_load_tests=self.features.load_tests is not None,
        )
        if executor is not None and self.is_leading():
            has_new_record = self.journal_check.record_absence(executor, inputs)
            if has_new_record:
                # This very plan must know if the journal has gone back in time.
                history = as_of_observation(self.history(), observed.taken_at)
                inputs = replace(inputs, history=history)
        return inputs

    async def _read_cluster(self) -> Observed:
        """Return a new observation, in which qlop's own work on guests counts as tasks."""
        observed = await self.observer.observe(self._wanted)
        if own_tasks := self.input_builder.background.guest_tasks():
            observed = replace(observed, tasks=(*observed.tasks, *own_tasks))
        return observed

    def wanted_reads(self, desired: Desired, now: datetime, asked: Questions) -> WantedReads:
        """Return what the next observation must read."""
        wanted = self.reads.wanted(
            desired,
            self.history(),
            self.order_watch.known,
            now,
            last_plan=self._last_plan,
            last_inputs=self._last_inputs,
        )
        return self.features.with_reads(replace(wanted, questions=asked), desired, now)

    def _plan(self, inputs: PlanInput) -> Plan:
        """Return the checked plan. If nothing has changed, this is the plan of the last cycle."""
        if self._last_inputs is not None and self._last_plan is not None:
            if is_unchanged(self._last_inputs, self._last_plan, inputs):
                return self._last_plan
        return checked(inputs, planner.plan(inputs))

    def _status(
        self, inputs: PlanInput, plan: Plan, cycle: CycleId, active: ActiveManifests
    ) -> Status:
        daemon = self.daemon_state(cycle)
        is_same_plan = plan is self._last_plan
        return self.statuses.of_plan(inputs, plan, active, daemon, is_same_plan=is_same_plan)

    def _record(
        self,
        executor: Executor,
        active: ActiveManifests,
        inputs: PlanInput,
        plan: Plan,
        report: Status,
        *,
        earlier: Desired | None,
        edits: tuple[Edit, ...] | None,
    ) -> None:
        """Record which commit is in force, and what the cycle saw."""
        # A standby makes these calls too, to keep its own state current. It writes nothing.
        seen = (
            *self.features.records(inputs, plan, report),
            *self.records.offline_nodes.records(inputs),
        )
        if not self.is_leading():
            return
        commits = commit_records(
            active, self.history(), inputs, plan, report, earlier=earlier, edits=edits
        )
        # A boot is recorded first, because it says nothing about the keys of a new commit.
        executor.note((*seen_boots.records(inputs, report.subjects), *commits, *seen))

    async def _act(
        self,
        executor: Executor,
        inputs: PlanInput,
        plan: Plan,
        report: Status,
        finished_before: int,
    ) -> CycleResult:
        """Start the first actions of the plan, and stop the work that is no longer wanted."""
        executor.end_unwanted_downloads(inputs.desired)
        result = CycleResult(status=report, plan=plan, inputs=inputs)
        if self._may_act(plan):
            allowed = self.allow(plan)
            noted = record_notes(executor, self.history, allowed)
            started = executor.start(
                allowed,
                cycle=report.cycle,
                seen=finished_before,
                limits=inputs.desired.cluster.policy.limits,
                waiting=waiting_for_node(inputs.history, inputs.observed),
            )
            result = replace(result, started=started, noted=noted)
            # In a large adoption or commit, the remaining writes follow without a new plan.
            with contained(judgement("the further writes of a plan", Hides.NOTHING)):
                orders = self.order_watch.known
                self.waiting_writes = WaitingWrites.of(allowed, started, finished_before, orders)
        # One of qlop's own restarts may block a reset that a person has ordered.
        with contained(judgement("the restarts that block a reset", Hides.NOTHING)):
            await stop_overruled(executor, inputs, report)
        with contained(judgement("the load tests", Hides.NOTHING)):
            self.features.follow(plan, report)  # Starts or ends a load test.
        return result

    def _may_act(self, plan: Plan) -> bool:
        has_work = bool(plan.actions or plan.journal_notes or plan.trial_results or plan.seen)
        if not has_work:
            return False
        if self.order_watch.error:
            return False  # An unread order, such as a suspension, may forbid these actions.
        return self.is_leading()

    def publish(self, result: CycleResult) -> CycleResult:
        """Make ``result`` the last one, and report what is new in it."""
        with contained(judgement("the events in the log", Hides.NOTHING)):
            for event in status_events.events_between(self._last_status, result.status):
                self.on_event(event)
        if self.input_builder.health_monitor is not None and result.plan is not None:
            with contained(judgement("the checks before healing", Hides.NOTHING)):
                self.input_builder.health_monitor.recheck(result.plan.recheck)
        self._before_bug = self._last_success if result.status.lacks_plan else None
        self.last = result
        return result

    # The two kinds of cycles that make no plan.

    async def _watch(self, watcher: CycleWatcher, now: datetime, cycle: CycleId) -> CycleResult:
        """Run the cycle of a qlop that only watches: it reads the cluster, and makes no plan."""
        wanted = ONLY_GUESTS
        with contained(judgement("the backups and the failed nodes")):
            wanted = watcher.wanted_reads(self.features, self.order_watch.known, self._last_inputs)
        observed = await self.observer.observe(wanted)
        inputs = self.input_builder.for_watcher(observed, now, self.order_watch)
        with contained(judgement("the hardware of guests")):
            inputs = watcher.with_hardware(inputs, self.input_builder.machine)
        report = self.statuses.of_watcher(inputs, watcher, self.daemon_state(cycle))
        return CycleResult(status=report, plan=None, inputs=inputs)

    async def _without_manifests(
        self, active: ActiveManifests, now: datetime, cycle: CycleId
    ) -> CycleResult:
        """Return the result of a cycle that needs manifests, and has no valid ones."""
        report = self.statuses.without_manifests(active, now, self.daemon_state(cycle))
        report = await self._with_survey(report)
        return CycleResult(status=unknown_where_unproven(report, now), plan=None, inputs=None)

    async def _with_survey(self, blind: Status) -> Status:
        """Read the cluster and add the risks of its guests, if the site has no manifests at all."""
        wanted = self.features.reads_without_manifests()
        if wanted is None or not blind.has_no_manifests:
            return blind
        observed = await self.observer.observe(wanted)
        return self.features.with_survey(blind, observed, self.input_builder.cluster_ahead())

    # What the loop and the lease call between cycles.

    def before_next_plan(self, work: Callable[[], None]) -> None:
        """Do work without which no plan is safe. After a bug in it, each cycle begins with it."""
        with contained(judgement("the results of actions", stops_plan=True)):
            work()
            return
        self._owed.append(work)

    async def is_cluster_as_planned(self) -> bool:
        """Observe again, and return whether only the edits of the last plan have had an effect."""
        writes = self.waiting_writes
        before = self.observed
        inputs = self._last_inputs
        if writes is None or before is None or inputs is None or self._owed:
            return False
        with bugs.for_plan():
            now = await self._read_cluster()
        # The edits of an earlier plan may have been on their way.
        earlier = {action.intended.vmid for action in inputs.history.inflight.values()}
        return differs_only_by_edits(before, now, earlier | writes.begun_guests())

    def start_more_writes(self) -> bool:
        """Start the next writes of the last plan. Return False if a new plan is needed instead.

        ``waiting_writes.py`` says why this is safe.
        """
        writes = self.waiting_writes
        executor = self.executor
        if writes is None or executor is None or self._owed:
            return False
        if self.order_watch.read() != writes.orders or self.order_watch.error:
            return False
        last = self.last
        if last is None or last.inputs is None:
            return False

        plan = writes.next_part()
        limits = last.inputs.desired.cluster.policy.limits
        started = executor.start(plan, cycle=last.status.cycle, seen=writes.seen, limits=limits)
        writes.note_started(started)
        if self.trail is not None:
            self.trail.note_cycle(last.inputs, last.status.commit, plan, started)
        return any(subject in writes.subjects for subject in executor.inflight)

    def begin(self) -> None:
        """Record the start of qlop, and with it where the journal ended.

        This comes first, because the result of a resumed action would make an old journal look
        new.
        """
        if self.executor is not None and self.history().replicas and self.is_leading():
            self.records.uptime.record(self.executor, self.history, self.clock.now())

    def end(self) -> None:
        """Record how long qlop has run, when it stops."""
        if self.records.uptime.has_begun and self.executor is not None and self.is_leading():
            self.records.uptime.record(self.executor, self.history, self.clock.now(), timedelta())

    def journal_end(self) -> datetime | None:
        """Return the time of the journal's last record, which is stored in the lease.

        None until qlop has compared its journal with the time that the lease has now. Overwriting
        that time earlier would hide that the journal is an old copy.
        """
        if not self.records.uptime.has_begun or is_absence_unchecked(self.history()):
            return None
        return self.history().written_at

    def daemon_state(self, cycle: CycleId) -> DaemonState:
        """Return what a status needs from the other parts."""
        return DaemonState(
            cycle=cycle,
            last_status=self._last_status,
            is_leading=self.is_leading(),
            pve_remark=self.observer.remark,
            orders_error=self.order_watch.error,
            has_orders=self.order_watch.was_read,
            executor=self.executor,
            features=self.features,
            input_builder=self.input_builder,
        )

    @property
    def questions(self) -> Questions:
        """Return the questions of the last plan."""
        last = self._last_success
        return last.plan.questions if last is not None and last.plan is not None else FIRST

    @property
    def _last_success(self) -> CycleResult | None:
        has_failed = self.last is not None and self.last.status.lacks_plan
        return self._before_bug if has_failed else self.last

    @property
    def _last_status(self) -> Status | None:
        return self.last.status if self.last is not None else None

    @property
    def _last_plan(self) -> Plan | None:
        return self.last.plan if self.last is not None else None

    @property
    def _last_inputs(self) -> PlanInput | None:
        return self.last.inputs if self.last is not None else None
