"""Apply the fuse to approvals for later when they are given.

Nobody may be there when they begin, so the fuse of that plan lets them pass. This rule counts
approvals, and makes no plan: what holds a guest now may have ended by then.
"""

from collections.abc import Sequence

from qlop.model.action.action_id import approval_key
from qlop.model.desired.site_policy import Disruption
from qlop.model.desired.state import Desired
from qlop.model.guest.impact import Impact
from qlop.model.orders.active_orders import in_force, orders_of
from qlop.model.orders.limits import unconfirmed_for_later
from qlop.model.orders.orders import Approve, Order
from qlop.model.plan import reach
from qlop.model.plan.plan import (
    Plan,
    PlanInput,
    Planned,
    PlannedAction,
    PlannedObject,
    TrippedFuse,
)
from qlop.model.units import counted
from qlop.rules.builder.approvals import is_used
from qlop.rules.gates.fuse import fingerprint_of


def tripped_by(inputs: PlanInput, plan: Plan, new: Sequence[Order]) -> TrippedFuse | None:
    """Return the fuse that ``new`` orders trip, together with the approvals for the same time.

    Only the impact of a waiting action is known. Each other approval may interrupt its guest.
    """
    known = {
        approval_key(planned.action): planned
        for planned in (*plan.awaiting_approval, *plan.offers)
    }
    harmless = {key for key, planned in known.items() if not reach.interrupts(planned)}
    asked = [order for order in unconfirmed_for_later(new) if order.action not in harmless]
    if not asked:
        return None

    together = []
    for approval in in_force(orders_of([*inputs.orders, *new]), inputs.now).approvals.values():
        if approval.action in harmless or is_used(approval, inputs.history, inputs.now):
            continue
        if any(_overlap(approval, order) for order in asked):
            together.append(approval)

    requests = [known[order.action] for order in together if order.action in known]
    count = reach.guest_count(requests, together)
    limit = _limit(inputs, requests)
    if count <= limit:
        return None
    actions = frozenset(order.action for order in together)
    loses_data = any(planned.impact is Impact.DATA_LOSS for planned in requests)
    effect = "lose data of" if loses_data else "interrupt"
    return TrippedFuse(
        fingerprint=fingerprint_of(actions),
        message=f"The approvals for this time {effect} up to {counted(count, 'guest')}."
        f" The safety limit (policy.fuse) allows {limit}.",
        actions=actions,
    )


def _overlap(first: Approve, second: Approve) -> bool:
    """Return whether both approvals are for later, and are valid at the same moment."""
    if first.scheduled_at is None or second.scheduled_at is None:
        return False
    start = max(first.scheduled_at, second.scheduled_at)
    return not (first.has_ended(start) or second.has_ended(start))


def _limit(inputs: PlanInput, requests: Sequence[Planned]) -> int:
    """Return the lowest limit for the requests, else the limit that all disruptions share."""
    own = lowest_limit(inputs.desired, requests)
    if own is not None:
        return own
    return inputs.desired.cluster.policy.fuse.limit(None, len(inputs.desired.guests))


def lowest_limit(desired: Desired, requests: Sequence[Planned]) -> int | None:
    """Return the lowest limit of the fuse for the interruptions in requests, None without one."""
    kinds = {planned.disruption for planned in requests if isinstance(planned, PlannedAction)}
    if any(isinstance(planned, PlannedObject) and planned.shortens for planned in requests):
        kinds.add(Disruption.SHORTEN)
    fuse = desired.cluster.policy.fuse
    return min((fuse.limit(kind, len(desired.guests)) for kind in kinds - {None}), default=None)
