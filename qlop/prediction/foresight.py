"""Predict which requests the daemon will have, and what approvals would meet.

The planner runs again with the approvals. So the fuse and the gates themselves give each answer.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta

from qlop.cycle.planner import later_input, nights, planner
from qlop.model.action.action_id import action_name, approval_key
from qlop.model.guest.impact import Impact
from qlop.model.ids import ActionId, GuestName, OrderId
from qlop.model.orders.active_orders import in_force, orders_of
from qlop.model.orders.orders import APPROVED_FOR, Approve, Order
from qlop.model.plan import reach, turn_order
from qlop.model.plan.nights import Nights
from qlop.model.plan.plan import Plan, PlanInput, Planned, PlannedObject, TrippedFuse
from qlop.model.plan.preview import Foresight
from qlop.model.verdict import Hold
from qlop.prediction import fuse_reach
from qlop.rules import approval_lapse
from qlop.rules.builder.approvals import is_used
from qlop.rules.gates import later_approvals


def foresee(inputs: PlanInput, orders: Sequence[Order]) -> Foresight:
    """Return what waits for people after the short waits, and the fuses that ``orders`` would trip.

    Without ``orders``, these are the fuses that the approval of all requests would trip.
    """
    sent = {one.intended.action for one in inputs.history.all_in_flight}
    stored = approval_lapse.with_lapses(inputs.orders, inputs.history, inputs.now)
    inputs = later_input.after_short_waits(replace(inputs, orders=stored))
    plan = planner.what_if(inputs)
    shown = plan if orders else nights.foresee(inputs, plan, Nights()).shown_in(plan)
    requests = tuple(request for request in shown.awaiting_approval if request.id not in sent)
    found = Foresight(requests=requests, fuses=shown.fuses)
    if not orders:
        approved = _approved(inputs)
        return replace(found, expected_fuses=expected_fuses(inputs, plan), approved=approved)

    due = _plan_with(orders, inputs)
    too_many = later_approvals.tripped_by(inputs, plan, orders)
    expected = (too_many,) if too_many else _new_fuses(due, plan)
    approvals = [order for order in orders if isinstance(order, Approve)]
    holds = {}
    for approval in approvals:
        held = approval_lapse.hold_of(inputs, due, approval)
        # The person answers an expected fuse together with the approval.
        if held is not None and not (expected and held.reason is Hold.FUSE):
            holds[approval.action] = held
    late = _late(inputs, plan, approvals)
    return replace(found, expected_fuses=expected, holds=holds, late=late)


def _approved(inputs: PlanInput) -> tuple[Planned, ...]:
    """Return the requests that would wait without the unused approvals."""
    unused = {order.action for order in _unused(inputs)}
    if not unused:
        return ()  # This saves a plan.
    others = {key: order for key, order in inputs.orders.approvals.items() if key not in unused}
    without = planner.what_if(replace(inputs, orders=replace(inputs.orders, approvals=others)))
    requests = without.awaiting_approval
    return tuple(request for request in requests if approval_key(request.action) in unused)


def _unused(inputs: PlanInput) -> list[Approve]:
    approvals = in_force(inputs.orders, inputs.now).approvals.values()
    given = (order for order in approvals if not order.is_refusal)
    return [order for order in given if not is_used(order, inputs.history, inputs.now)]


def _late(inputs: PlanInput, plan: Plan, new: Sequence[Approve]) -> dict[ActionId, timedelta]:
    """Return the new approvals that are too short for all turns of their time."""
    harmless = {
        approval_key(request.action)
        for request in plan.awaiting_approval
        if not reach.interrupts(request)
    }
    begin = max((order.scheduled_at or inputs.now for order in new), default=inputs.now)
    guests = {}
    for order in (*_unused(inputs), *new):
        name = GuestName(action_name(order.action).subject)
        is_valid = order.has_begun(begin) and not order.has_ended(begin)
        if is_valid and name in plan.verdicts and order.action not in harmless:
            guests[order.action] = name
    # The first guest waits for nobody, and a change that has begun is finished.
    ends = dict([*turn_order.probable_ends(inputs, {*guests.values()}).items()][1:])
    late = {}
    for order in new:
        guest = guests.get(order.action)
        if guest in ends and order.has_ended(begin + ends[guest]):
            late[order.action] = ends[guest]
    return late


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
    return _new_fuses(_plan_with(approvals, inputs), plan)


def _plan_with(orders: Sequence[Order], inputs: PlanInput) -> Plan:
    given = orders_of([*inputs.orders, *orders])
    starts = [order.scheduled_at for order in orders if isinstance(order, Approve)]
    if begin := max(filter(None, starts), default=None):
        given = later_input.when_due(given, begin, inputs.now)
    return planner.what_if(replace(inputs, orders=given))


def _new_fuses(due: Plan, plan: Plan) -> tuple[TrippedFuse, ...]:
    """Return the fuses that hold the plan ``due``, but not ``plan``."""
    known = {fuse.fingerprint for fuse in plan.fuses}
    return tuple(
        fuse for fuse in due.fuses if fuse.fingerprint not in known and not fuse.is_old_state
    )
