"""Write what a cycle has learned to the journal: lost answers, notes, and the uptime of qlop."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from qlop.controller.features import settle_object
from qlop.model.history.records import History, Outcome
from qlop.model.history.uptime import HEARTBEAT_INTERVAL, first_beat, next_beat
from qlop.model.ids import VmId
from qlop.model.observed.state import Observed
from qlop.model.plan import urgent_reset
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Reading
from qlop.model.status.status import Status
from qlop.rules import stranded_actions
from qlop.rules.existence import lost_time
from qlop.rules.lost_answers import FollowTask, Settled, settle

if TYPE_CHECKING:  # Commands that only read start faster without this.
    from qlop.executor.executor import Executor


class Uptime:
    """Records how long this process has run."""

    def __init__(self) -> None:
        self.has_begun = False
        """Whether this process has recorded its start."""

    def record(
        self,
        executor: "Executor",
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


def check_absence(executor: "Executor", source: PlanInput, in_lease: Reading[datetime]) -> bool:
    """Record what is new about the time before qlop's start, and return whether there was news."""
    before, runs = source.history.absence, source.history.runs
    after = before and lost_time.checked(before, source, in_lease)
    if after != before:
        executor.note(
            [replace(next_beat(runs, source.now, timedelta()) or runs[-1].last, absence=after)]
        )
    return after != before


def record_notes(executor: "Executor", history: Callable[[], History], plan: Plan) -> bool:
    """Record the notes of the plan. Return whether they may change the next plan."""
    if plan.seen is not None:
        executor.note([plan.seen])
    before = history()
    executor.note((*plan.journal_notes, *plan.trial_results))
    return history() is not before


async def settle_dead_nodes(executor: "Executor", observed: Observed, history: History) -> None:
    """Record the end of the actions whose node has died, as far as it is certain."""
    for left in history.all_in_flight:
        match stranded_actions.settle(left, observed):
            case Settled(outcome=outcome, message=message, may_have_effect=may_have_effect):
                attempt = left.intended.action, left.intended.attempt
                executor.settle(*attempt, outcome, message, may_have_effect=may_have_effect)
            case stranded_actions.StopTask(node=node, upid=upid):
                await executor.stop_task(node, upid)
            case None:
                pass


async def stop_overruled(executor: "Executor", source: PlanInput, status: Status) -> None:
    """Stop qlop's own restarts that block a reset.

    Each is recorded as failed, and not as superseded: it was sent, and has used up its approval.
    """
    if status.stops_orders:  # No reset could follow.
        return
    for restart in urgent_reset.overruled_restarts(source):
        if restart.upid is not None:
            await executor.stop_task(restart.intended.node, restart.upid)


def settle_lost(
    executor: "Executor",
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
