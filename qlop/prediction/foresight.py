"""Predict which requests the daemon will have, and which fuses approvals would trip.

The planner runs again with the approvals. So the fuse itself gives each answer.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import datetime

from qlop.cycle.planner import planner
from qlop.model.action.action_id import approval_key
from qlop.model.action.verb import Verb
from qlop.model.desired.manifest_files import SINGLE_READ
from qlop.model.guest.impact import Impact
from qlop.model.ids import OrderId
from qlop.model.orders.active_orders import Orders, in_force, orders_of
from qlop.model.orders.orders import APPROVED_FOR, Approve, Order
from qlop.model.plan.plan import Plan, PlanInput, PlannedObject, TrippedFuse
from qlop.model.plan.preview import Foresight
from qlop.prediction import fuse_reach
from qlop.rules.gates import later_approvals

_SHORT_WRITES = frozenset({Verb.CONFIGURE, Verb.RESIZE, Verb.REGENERATE, Verb.ASSIGN_POOL})


def foresee(inputs: PlanInput, orders: Sequence[Order]) -> Foresight:
    """Return what waits for people after the short waits, and the fuses that ``orders`` would trip.

    Without ``orders``, these are the fuses that the approval of all requests would trip.
    """
    sent = {one.intended.action for one in inputs.history.all_in_flight}
    inputs = _after_short_waits(inputs)
    plan = planner.what_if(inputs)
    expected = _tripped_by(orders, inputs, plan) if orders else expected_fuses(inputs, plan)
    if too_many := later_approvals.tripped_by(inputs, plan, orders):
        expected = (too_many,)
    return Foresight(
        requests=tuple(one for one in plan.awaiting_approval if one.id not in sent),
        fuses=plan.fuses,
        expected_fuses=expected,
    )


def expected_fuses(inputs: PlanInput, plan: Plan) -> tuple[TrippedFuse, ...]:
    """Return the fuses that would trip if all requests of ``plan`` were approved."""
    requests = plan.awaiting_approval
    if not any(isinstance(one, PlannedObject) or one.impact > Impact.HOT for one in requests):
        return ()  # This saves a plan.
    if not fuse_reach.may_trip(inputs, plan):
        return ()
    approvals = [
        Approve(
            id=OrderId(planned.id),
            at=inputs.now,
            by="",
            reason="",
            until=inputs.now + APPROVED_FOR,
            action=approval_key(planned.action),
        )
        for planned in requests
    ]
    return _tripped_by(approvals, inputs, plan)


def _tripped_by(orders: Sequence[Order], inputs: PlanInput, plan: Plan) -> tuple[TrippedFuse, ...]:
    """Return the fuses that hold the plan with ``orders``, but not ``plan`` itself."""
    given = _when_due(orders_of([*inputs.orders, *orders]), orders, inputs.now)
    known = {fuse.fingerprint for fuse in plan.fuses}
    return tuple(
        fuse
        for fuse in planner.what_if(replace(inputs, orders=given)).fuses
        if fuse.fingerprint not in known and not fuse.is_old_state
    )


def _when_due(orders: Orders, new: Iterable[Order], now: datetime) -> Orders:
    """Return the orders as they will be when the ``new`` approvals for later begin."""
    starts = [
        order.scheduled_at for order in new if isinstance(order, Approve) and order.scheduled_at
    ]
    if not starts:
        return orders
    begin = max(starts)

    def begun(order: Order) -> Order:
        if isinstance(order, Approve) and order.scheduled_at and order.has_begun(begin):
            return replace(order, since=now)
        return order

    return orders_of(map(begun, in_force(orders, begin)))


def _after_short_waits(inputs: PlanInput) -> PlanInput:
    """Return the data of a cycle without the waits that follow a push.

    A removal counts only after some minutes, and a guest has no request while qlop writes to it.
    """
    inflight = inputs.history.inflight
    writing = {
        name: one.intended.vmid
        for name, one in inflight.items()
        if one.intended.verb in _SHORT_WRITES and one.intended.impact <= Impact.HOT
    }
    inputs = replace(inputs, reads=SINGLE_READ)
    if not writing:
        return inputs
    others = {name: one for name, one in inflight.items() if name not in writing}
    tasks = tuple(
        task
        for task in inputs.observed.tasks
        if task.exit_status or task.user != inputs.caller or task.vmid not in writing.values()
    )
    return replace(
        inputs,
        history=replace(inputs.history, inflight=others),
        observed=replace(inputs.observed, tasks=tasks),
    )
