"""Predict which requests the daemon will have, and what approvals would meet.

The planner runs again with the approvals. So the fuse and the gates themselves give each answer.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.cycle.planner import planner
from qlop.model.action.action_id import action_name, approval_key
from qlop.model.action.verb import Verb
from qlop.model.desired.manifest_files import SINGLE_READ
from qlop.model.guest.impact import Impact
from qlop.model.ids import ActionId, GuestName, OrderId
from qlop.model.orders.active_orders import Orders, in_force, orders_of
from qlop.model.orders.orders import APPROVED_FOR, Approve, Freeze, Order, Suspend
from qlop.model.plan import reach, turn_order
from qlop.model.plan.plan import Plan, PlanInput, Planned, PlannedObject, TrippedFuse
from qlop.model.plan.preview import Foresight
from qlop.model.verdict import Hold
from qlop.prediction import fuse_reach
from qlop.rules import approval_lapse
from qlop.rules.builder.approvals import is_used
from qlop.rules.gates import later_approvals

_SHORT_WRITES = frozenset({Verb.CONFIGURE, Verb.RESIZE, Verb.REGENERATE, Verb.ASSIGN_POOL})


def foresee(inputs: PlanInput, orders: Sequence[Order]) -> Foresight:
    """Return what waits for people after the short waits, and the fuses that ``orders`` would trip.

    Without ``orders``, these are the fuses that the approval of all requests would trip.
    """
    sent = {one.intended.action for one in inputs.history.all_in_flight}
    stored = approval_lapse.with_lapses(inputs.orders, inputs.history, inputs.now)
    inputs = _after_short_waits(replace(inputs, orders=stored))
    plan = planner.what_if(inputs)
    requests = tuple(request for request in plan.awaiting_approval if request.id not in sent)
    found = Foresight(requests=requests, fuses=plan.fuses)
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
        name = guests.get(order.action)
        if name in ends and order.has_ended(begin + ends[name]):
            late[order.action] = ends[name]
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
    given = _when_due(orders_of([*inputs.orders, *orders]), orders, inputs.now)
    return planner.what_if(replace(inputs, orders=given))


def _new_fuses(due: Plan, plan: Plan) -> tuple[TrippedFuse, ...]:
    """Return the fuses that hold the plan ``due``, but not ``plan``."""
    known = {fuse.fingerprint for fuse in plan.fuses}
    return tuple(
        fuse for fuse in due.fuses if fuse.fingerprint not in known and not fuse.is_old_state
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
        if isinstance(order, Freeze | Suspend):
            return replace(order, since=None)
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
