"""Watch the cluster after a bug has ended a cycle: the ordinary status, without a plan.

Any step may have the same bug, so each has a result to fall back on. Nothing is written or sent.
"""

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final

from qlop.adapters.system import progress
from qlop.cycle.controller.cycle import CycleResult, CycleRunner
from qlop.cycle.controller.cycle_reads import ONLY_GUESTS
from qlop.cycle.controller.features import site_without_manifests
from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.cycle.controller.status import status
from qlop.cycle.controller.status.watch_status import NO_MANIFESTS, all_unmanaged
from qlop.cycle.planner.unplanned import all_unplanned
from qlop.model.bugs import CYCLE, Hides, attempt, contained, judgement
from qlop.model.history.records import History
from qlop.model.ids import CycleId, NodeName
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import PlanInput
from qlop.model.status.status import STOPPED_BY_BUG, NodeStatus, Status

_WATCH: Final = judgement("the cluster", Hides.OUTAGES)
_MANIFESTS: Final = judgement("the manifests")
_READS: Final = judgement("the data that the manifests need")
_JOURNAL: Final = judgement("the journal")
_OWNERS: Final = judgement("which guests qlop manages", Hides.OUTAGES)


@dataclass(slots=True)
class CyclesWithoutPlan:
    """Makes the result of each failed cycle of ``runner``."""

    runner: CycleRunner
    _history: History | None = None
    """The last history that could be read."""

    async def result(self) -> CycleResult:
        """Read the cluster, unless the failed cycle has done that, and publish its status."""
        runner = self.runner
        now = runner.clock.now()
        last = runner.last.status if runner.last is not None else None
        cycle = CycleId(attempt(judgement("the id of a cycle"), runner.ids.cycle_id, ""))
        since = last.lacks_plan_since if last is not None else None

        result = None
        with contained(_WATCH):
            if runner.watching is None:  # A watcher has just failed at these very steps.
                result = await self._watched(now, cycle)
        if result is None:
            result = CycleResult(
                status=await self._blind(now, cycle, last), plan=None, inputs=None
            )
        result = replace(result, status=replace(result.status, lacks_plan_since=since or now))
        with contained(judgement("the events of cycles", Hides.NOTHING)):
            runner.publish(result)
        runner.last = result
        return result

    @progress.watched(CYCLE, may_rest=False)
    async def _watched(self, now: datetime, cycle: CycleId) -> CycleResult:
        runner = self.runner
        active = attempt(_MANIFESTS, runner.manifests.in_force, NO_MANIFESTS)
        with contained(_JOURNAL):
            self._history = runner.history()
        observed = runner.observed or await self._observe(active, now)
        inputs = self._inputs(active, observed, now)
        held = attempt(_OWNERS, lambda: all_unplanned(inputs), None)
        daemon = runner.daemon_state(cycle)
        if held is None or active.desired is None:
            # The orders name the guests as the manifests do, so they can't be matched.
            daemon = replace(daemon, has_orders=False)
        report = runner.statuses.without_plan(
            inputs, held or all_unmanaged(inputs), active, daemon
        )
        # Without the journal, nobody knows which dumps may be deleted.
        is_known = active.desired is not None and self._history is not None
        return CycleResult(status=report, plan=None, inputs=inputs if is_known else None)

    async def _observe(self, active: ActiveManifests, now: datetime) -> Observed:
        runner = self.runner
        wanted = ONLY_GUESTS
        with contained(_READS):
            if active.desired is None:
                wanted = runner.features.reads_of_watcher()
            else:
                asked = runner.reads.with_other_questions(runner.questions)
                wanted = runner.wanted_reads(active.desired, now, asked)
        return await runner.observer.observe(wanted)

    def _inputs(self, active: ActiveManifests, observed: Observed, now: datetime) -> PlanInput:
        runner = self.runner
        builder = runner.input_builder
        desired = active.desired
        if desired is None:
            desired = site_without_manifests(observed, now, builder.cluster_ahead()).desired
        return builder.for_plan(
            active,
            desired,
            observed,
            now,
            orders=runner.order_watch.read(),
            history=self._history or History(),
            is_acting=runner.executor is not None,
            checks_journal=runner.journal_check.is_due,
            runs_load_tests=False,
        )

    async def _blind(self, now: datetime, cycle: CycleId, last: Status | None) -> Status:
        """Return the last known data, because the bug also hides the guests. Only nodes are new."""
        report = replace(unwatched(now, last), cycle=cycle)
        report = replace(report, only_watches=self.runner.watching is not None)
        with contained(judgement("which nodes are online", Hides.OUTAGES)):
            async with progress.watched(CYCLE, may_rest=False):
                online = await self.runner.observer.online_nodes()
            nodes = tuple(_bare_node(name, is_online=online[name]) for name in sorted(online))
            return replace(report, nodes=nodes or report.nodes)
        return report


def unwatched(now: datetime, last: Status | None) -> Status:
    """Return the last known data, while a bug keeps qlop from reading the cluster."""
    report = status.blind(
        at=now, cycle=CycleId(""), leading=True, stalled=STOPPED_BY_BUG, findings=(), before=last
    )
    return replace(report, lacks_plan_since=report.lacks_plan_since or now)


def _bare_node(name: NodeName, *, is_online: bool) -> NodeStatus:
    return NodeStatus(
        name=name, online=is_online, guests=0, memory_bytes=0, memory_promised_bytes=0
    )
