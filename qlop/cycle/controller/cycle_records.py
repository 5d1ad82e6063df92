"""Write what a cycle has learned to the journal: lost answers, notes, commits and qlop's uptime."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from qlop.adapters.system import progress
from qlop.cycle.controller.features import settle_object
from qlop.cycle.controller.git import commit_progress
from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.cycle.controller.offline_nodes import OfflineNodeWatch
from qlop.model.bugs import Part, PartKind, contained
from qlop.model.desired.state import Desired
from qlop.model.history.commits import CommitActive, Edit
from qlop.model.history.records import CommitRecord, History, Outcome
from qlop.model.history.uptime import HEARTBEAT_INTERVAL, first_beat, next_beat
from qlop.model.ids import VmId
from qlop.model.observed.state import Observed
from qlop.model.plan import urgent_reset
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.status.status import Status
from qlop.rules import stranded_actions
from qlop.rules.existence import lost_time
from qlop.rules.lost_answers import FollowTask, Settled, settle

if TYPE_CHECKING:  # Commands that only read start faster without this.
    from qlop.cycle.executor.executor import Executor

_EDITS = Part(PartKind.TASK, "the authors of a change")


class Uptime:
    """Records how long this process has run."""

    def __init__(self) -> None:
        self.has_begun = False
        """Whether this process has recorded its start."""

    def record(
        self,
        executor: Executor,
        history: Callable[[], History],
        now: datetime,
        every: timedelta = HEARTBEAT_INTERVAL,
    ) -> None:
        """Record how long qlop has run, if the last record of this is older than ``every``."""
        runs = history().runs
        if self.has_begun:
            beat = next_beat(runs, now, every)
        else:
            beat = replace(first_beat(runs, now), absence=lost_time.before_start(history(), now))
        if beat is not None:
            executor.note([beat])
            # If the disk is full, nothing was written. Then the next record is the first again.
            self.has_begun = history().runs != runs


@dataclass(slots=True, kw_only=True)
class CycleRecords:
    """Records the uptime of qlop, the commit in force, and what the cycles saw."""

    manifests_of: Callable[[str], Awaitable[Desired | None]] | None = None
    """Returns the manifests of an earlier commit."""
    edits_between: Callable[[str, str, Desired], Awaitable[tuple[Edit, ...] | None]] | None = None
    """Returns the commits that lie between two commits, with the services that each changes."""
    uptime: Uptime = field(default_factory=Uptime)
    offline_nodes: OfflineNodeWatch = field(default_factory=OfflineNodeWatch)

    async def earlier_manifests(
        self,
        active: ActiveManifests,
        history: History,
        *,
        last_status: Status | None,
        last_inputs: PlanInput | None,
        is_leading: bool,
    ) -> Desired | None:
        """Return the manifests of the commit in the journal, None if they are unknown."""
        recorded = history.commit
        last = last_status.commit if last_status is not None else None
        is_known = recorded in {one.id for one in (active.commit, last) if one is not None}
        if recorded and not is_known and self.manifests_of is not None and is_leading:
            return await self.manifests_of(recorded)
        return last_inputs.desired if last_inputs is not None else None

    async def new_edits(
        self, active: ActiveManifests, history: History, *, is_leading: bool
    ) -> tuple[Edit, ...] | None:
        """Return the commits since the one in the journal, None if there is at most one."""
        if self.edits_between is None or active.commit is None or not is_leading:
            return None
        if history.commit in {"", active.commit.id}:
            return None
        assert active.desired is not None, "a cycle without manifests records no commit"
        with contained(_EDITS):
            return await self.edits_between(history.commit, active.commit.id, active.desired)
        return ()


def commit_records(
    active: ActiveManifests,
    history: History,
    inputs: PlanInput,
    plan: Plan,
    report: Status,
    *,
    earlier: Desired | None,
    edits: tuple[Edit, ...] | None,
) -> list[CommitRecord]:
    """Return the new records about the commit in force. ``earlier`` are the manifests before it."""
    commits = commit_progress.new_records(
        history=history,
        commit=active.commit,
        before=earlier,
        now=inputs.desired,
        status=report,
    )
    return [
        commit_progress.with_changes(
            replace(record, edits=edits), inputs, plan, before=earlier, status=report
        )
        if isinstance(record, CommitActive)
        else record
        for record in commits
    ]


def record_notes(executor: Executor, history: Callable[[], History], plan: Plan) -> bool:
    """Record the notes of the plan. Return whether they may change the next plan."""
    if plan.seen is not None:
        executor.note([plan.seen])
    before = history()
    executor.note((*plan.journal_notes, *plan.trial_results))
    return history() is not before


async def settle_dead_nodes(executor: Executor, observed: Observed, history: History) -> None:
    """Record the end of the actions whose node has died, as far as it is certain."""
    for left in history.all_in_flight:
        match stranded_actions.settle(left, observed):
            case Settled(outcome=outcome, message=message, may_have_effect=may_have_effect):
                attempt = left.intended.action, left.intended.attempt
                executor.settle(*attempt, outcome, message, may_have_effect=may_have_effect)
            case stranded_actions.StopTask(node=node, upid=upid):
                progress.begin_changes()
                await executor.stop_task(node, upid)
            case None:
                pass


async def stop_overruled(executor: Executor, inputs: PlanInput, status: Status) -> None:
    """Stop qlop's own restarts that block a reset.

    Each is recorded as failed, and not as superseded: it was sent, and has used up its approval.
    """
    if status.stops_orders:  # No reset could follow.
        return
    for restart in urgent_reset.overruled_restarts(inputs):
        if restart.upid is not None:
            await executor.stop_task(restart.intended.node, restart.upid)


def settle_lost(
    executor: Executor,
    observed: Observed,
    history: History,
    now: datetime,
    touch: Callable[[VmId], None],
) -> None:
    """Record the results of actions with a lost answer, as far as the cluster shows them."""
    for left in history.inflight.values():
        if not left.ambiguous:
            continue
        attempt = left.intended.action, left.intended.attempt
        match settle(left, observed, now):
            case FollowTask(upid=upid):
                executor.settle(*attempt, Outcome.SUCCEEDED, "", upid=upid)
            case Settled(outcome=outcome, message=message):
                executor.settle(*attempt, outcome, message)
            case None:
                for vmid in left.intended.touches:
                    touch(vmid)
    for change in history.objects_in_flight.values():
        settled = settle_object(change, observed, now) if change.ambiguous else None
        if settled is not None:
            attempt = change.intended.action, change.intended.attempt
            executor.settle(*attempt, settled.outcome, settled.message)
