"""Record how the actions with a lost answer have ended."""

from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING

from qlop.guests.lost_answers import FollowTask, Settled, settle, settle_object
from qlop.model.history.records import History, Outcome
from qlop.model.ids import VmId
from qlop.model.observed.state import Observed

if TYPE_CHECKING:  # Commands that only read start faster without this.
    from qlop.executor.executor import Executor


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
