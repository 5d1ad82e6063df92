"""Find the orders that are over, although their job is not done.

While qlop still tries, the hold of the guest has the error. So such an order is not among these.
"""

from collections.abc import Collection, Iterator, Mapping
from datetime import datetime, timedelta

from qlop.cycle.controller.status import status
from qlop.model.action.action_id import action_name
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.history.records import Failure, Repetition
from qlop.model.ids import ActionId, GuestName, OrderId, VmId
from qlop.model.messages.text import sentence
from qlop.model.orders.orders import BackUp, Order, Recreate, Restart, Restore
from qlop.model.plan import urgent_reset
from qlop.model.plan.plan import PlanInput
from qlop.model.status.failed_order import FailedOrder

SHOWN_FOR = timedelta(days=7)
"""PVE forgets its tasks, so later qlop can't tell whether a person has done the job."""

Job = Restart | BackUp | Restore | Recreate

_VERBS: Mapping[type[Job], frozenset[Verb]] = {
    Restart: frozenset({Verb.RESTART, Verb.RESET, Verb.REBOOT, Verb.START}),
    BackUp: frozenset({Verb.BACK_UP}),
    Restore: frozenset({Verb.RESTORE}),
    Recreate: frozenset({Verb.CREATE, Verb.CLONE}),
}
"""The actions that do the job of each kind of order."""


class FailedOrders:
    """Finds the failed orders of each cycle."""

    def __init__(self) -> None:
        self._done: set[OrderId] = set()
        """The orders whose job is done. The evidence, such as a task in PVE, does not last."""

    def find(self, inputs: PlanInput, open_orders: Collection[Order]) -> tuple[FailedOrder, ...]:
        """Return the failed orders. ``open_orders`` are those that qlop still works on."""
        open_ids = {order.id for order in open_orders}
        jobs = [order for order in _recent_jobs(inputs) if order.id not in open_ids]
        self._done &= {order.id for order in jobs}
        jobs = [order for order in jobs if order.id not in self._done]
        if not jobs:
            return ()

        names = {want.replica: want.name for want in inputs.desired.guests.values()}
        failed = []
        for order in jobs:
            guest = names.get(order.replica)
            if guest is None or _is_running(order, guest, inputs):
                continue
            if _is_done(order, guest, inputs):
                self._done.add(order.id)
            else:
                failed.append(
                    FailedOrder(order=order, guest=guest, why=_why(order, guest, inputs))
                )
        return tuple(failed)


def _recent_jobs(inputs: PlanInput) -> Iterator[Job]:
    """Yield the recent orders whose results the journal would have."""
    runs = inputs.history.runs
    if not runs:
        return
    earliest = max(runs[0].first.at, inputs.now - SHOWN_FOR)
    for order in inputs.orders:
        is_dump = isinstance(order, Restore) and bool(order.dump)  # Its command loads the dump.
        if isinstance(order, Job) and order.at >= earliest and not is_dump:
            yield order


def _is_running(order: Job, guest: GuestName, inputs: PlanInput) -> bool:
    action = inputs.history.inflight.get(guest)
    return action is not None and action.intended.verb in _VERBS[type(order)]


def _is_done(order: Job, guest: GuestName, inputs: PlanInput) -> bool:
    """Return whether qlop or a person has done the job since the order, or nobody needs it now."""
    if _results(order, guest, inputs.history.repetitions):
        return True
    if isinstance(order, Restore | Recreate):
        return status.is_spent(order, inputs)
    if isinstance(order, Restart) and urgent_reset.why_needless(order, inputs):
        return True
    return _has_task(_VERBS[type(order)], order.vmid, order.at, inputs)


def _has_task(verbs: Collection[Verb], vmid: VmId, since: datetime, inputs: PlanInput) -> bool:
    """Return whether PVE lists a successful task for one of these actions."""
    words = set[str]().union(*(TRAITS[verb].tasks for verb in verbs))
    for task in inputs.observed.tasks:
        is_for_job = task.vmid == vmid and task.verb in words
        is_later = task.started_at >= since + inputs.cluster_ahead
        if is_for_job and is_later and task.exit_status.startswith(("OK", "WARNINGS")):
            return True
    return False


def _why(order: Job, guest: GuestName, inputs: PlanInput) -> str:
    history = inputs.history
    failures = _results(order, guest, {**history.unsent, **history.failures})
    if not failures:
        return "The order has ended before qlop could carry it out."
    last = max(failures, key=lambda failure: failure.at)
    return sentence(f"Last error: {last.message}")


def _results[Result: Failure | Repetition](
    order: Job, guest: GuestName, results: Mapping[ActionId, Result]
) -> list[Result]:
    """Return the results of the actions that do the job of an order, since it was given."""
    own = []
    for action, result in results.items():
        if result.at >= order.at:
            name = action_name(action)
            if name.subject == guest and name.verb in _VERBS[type(order)]:
                own.append(result)
    return own
