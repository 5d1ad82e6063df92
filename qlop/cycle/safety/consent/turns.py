"""Check that a plan reboots no more services at once than may have a turn."""

from collections.abc import Iterator

from qlop.cycle.safety.consent.orders import is_emergency
from qlop.cycle.safety.finding import refused
from qlop.model.action.action import RebootGuest
from qlop.model.guest.health import Condition, Health
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import Plan, PlanInput


def check_turns(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the reboots of working guests that would begin a turn too many."""
    orders = in_force(inputs.orders, inputs.now)
    turns = dict(inputs.history.turns)
    if plan.seen is not None:
        turns |= {turn.guest: turn for turn in plan.seen.turns}
    busy = {turn.service for turn in turns.values() if turn.ended_at is None}
    limit = inputs.desired.cluster.policy.budget.cluster or 1
    for planned in plan.on_guests:
        if not isinstance(planned.action, RebootGuest) or planned.disruption is None:
            continue
        if planned.undoes or is_emergency(orders, planned):
            continue
        health = inputs.observed.whole_health(planned.action.vmid)
        if (planned.service, planned.index) in orders.restores or _may_be_down(health):
            continue
        if planned.service not in busy and len(busy) >= limit:
            yield refused(planned, "turn", f"does not wait for {', '.join(sorted(busy))}")
        busy.add(planned.service)


def _may_be_down(health: Health | None) -> bool:
    return health is not None and health.condition is Condition.UNHEALTHY
