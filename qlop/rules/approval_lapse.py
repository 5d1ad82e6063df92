"""Let an approval for now lapse when its interruption was held for an hour.

The hour begins with the approval, and again while the guest only waits for its turn. The journal
has those times. So the hour also passes while qlop is off, and nobody is surprised by a late reboot.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.action.action_id import action_name, approval_key
from qlop.model.action.verb import LONG_COPIES
from qlop.model.guest.impact import Impact
from qlop.model.history.records import GuestsSeen, History
from qlop.model.hold_table import HOLDS, Awaits
from qlop.model.ids import GuestName, ObjectId
from qlop.model.orders.active_orders import Orders
from qlop.model.orders.orders import LAPSES_AFTER, Approve
from qlop.model.plan import reach
from qlop.model.plan.plan import Plan, PlanInput, Planned
from qlop.model.verdict import Held, Hold, held_in
from qlop.rules.builder.approvals import is_used

RECORDED_EVERY = timedelta(minutes=2)
"""How often the journal is told that a guest still waits for its turn."""


def with_lapses(orders: Orders, history: History, now: datetime) -> Orders:
    """Return the orders, in which each unused approval for now ends when it would lapse."""
    shortened = {}
    for key, approval in orders.approvals.items():
        if approval.lapses and not is_used(approval, history, now):
            lapses_at = _hour_began_at(approval, history) + LAPSES_AFTER
            if not approval.has_ended(lapses_at):
                shortened[key] = replace(approval, until=lapses_at)
    return replace(orders, approvals={**orders.approvals, **shortened}) if shortened else orders


def described(inputs: PlanInput, plan: Plan) -> Plan:
    """Return a plan that records who waits for a turn, and says why a request is asked again."""
    history = inputs.history
    now = inputs.now
    approvals = [order for order in inputs.orders.approvals.values() if order.lapses]
    unused = [order for order in approvals if not is_used(order, history, now)]
    if not unused:
        return plan
    lapsed = {order.action: order for order in unused if order.has_ended(now)}
    requests = (
        _asked_again(request, lapsed.get(approval_key(request.action)))
        for request in plan.awaiting_approval
    )
    plan = replace(plan, awaiting_approval=tuple(requests))

    began = {order.id: _hour_began_at(order, history) for order in unused}
    valid = (order for order in unused if order.action not in lapsed)
    in_turn = [order.id for order in valid if _is_in_turn(inputs, plan, order)]
    # A first record about guests would end the check for a lost journal.
    if not in_turn or not history.has_seen_guests:
        return plan
    due_at = min(began[order] for order in in_turn) + RECORDED_EVERY
    if now < due_at:
        return replace(plan, reconsider_at=min(due_at, plan.reconsider_at or due_at))
    began.update(dict.fromkeys(in_turn, now))
    return replace(plan, seen=replace(plan.seen or GuestsSeen(at=now), in_turn_at=began))


def hold_of(inputs: PlanInput, plan: Plan, approval: Approve) -> Held | None:
    """Return what holds an approved change in a plan. Waiting for its turn is no hold."""
    is_planned = any(approval_key(step.action) == approval.action for step in plan.actions)
    if is_planned or _is_in_turn(inputs, plan, approval):
        return None
    return _held(plan, action_name(approval.action).subject)


def _hour_began_at(approval: Approve, history: History) -> datetime:
    return history.in_turn_at.get(approval.id, approval.at)


def _asked_again(request: Planned, lapsed: Approve | None) -> Planned:
    if lapsed is None:
        return request
    hint = f"The approval by {lapsed.by} has lapsed, because the change could not begin in time."
    return replace(request, hints=(*request.hints, hint))


def _is_in_turn(inputs: PlanInput, plan: Plan, approval: Approve) -> bool:
    """Return whether an approved change begins now, or waits only for other work of qlop."""
    subject = action_name(approval.action).subject
    if any(drain.is_queued(subject) for drain in plan.drains):
        return True
    return _advances(inputs, plan, subject, set())


def _advances(inputs: PlanInput, plan: Plan, subject: str, seen: set[str]) -> bool:
    """Return whether qlop is changing a subject, or one that comes before it in a queue."""
    seen.add(subject)
    history = inputs.history
    running = history.inflight.get(GuestName(subject))
    if running is not None:
        return running.intended.impact > Impact.HOT or running.intended.verb in LONG_COPIES
    chain = [planned for planned in plan.actions if planned.action.subject == subject]
    if any(planned.id in history.failures for planned in chain):
        return False  # Attempts that fail may go on for a day.
    if any(map(reach.interrupts, chain)):
        return True

    held = _held(plan, subject)
    if held is None:
        return False
    if held.reason in {Hold.TURN, Hold.ROLLOUT}:
        return True
    # A budget is only a queue while its guests are being changed. They may also be down for good.
    awaited = held.waits_for if HOLDS[held.reason].awaits is Awaits.TURN else ()
    return any(name not in seen and _advances(inputs, plan, name, seen) for name in awaited)


def _held(plan: Plan, subject: str) -> Held | None:
    verdict = plan.verdicts.get(GuestName(subject)) or plan.object_verdicts.get(ObjectId(subject))
    return held_in(verdict.verdict) if verdict is not None else None
