"""Keep the steps of a replacement that interrupt users within the time of its approval."""

from dataclasses import replace

from qlop.model.action.action_id import approval_key
from qlop.model.desired.change_policy import REPLACE, ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.impact import Impact
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal
from qlop.rules.config import allowed_changes
from qlop.rules.ownership.marks import mark_of
from qlop.rules.replacement import handover


def within(
    builder: PlanBuilder,
    want: DesiredGuest,
    old: ObservedGuest,
    step: ProposedAction,
    *,
    is_required: bool = False,
) -> Proposal:
    """Return a step that takes users from ``old``. After the approved time it asks again.

    ``is_required``: it also asks if the approval was revoked or lost.
    """
    orders, now = builder.inputs.orders, builder.inputs.now
    marking = handover.marking(want.name, old, mark_of(old), "", Impact.NONE).action
    given = orders.approvals.get(approval_key(marking))
    given = given or next(orders.approvals_before_rename(marking), None)
    has_ended = is_required if given is None else not given.has_begun(now) or given.has_ended(now)
    if not has_ended or want.change_policy.of(REPLACE, Impact.DATA_LOSS) is not ChangeMode.ASK:
        return Proposal(steps=(step,))
    step = replace(step, reason=f"{step.reason}. The approval of the replacement has ended")
    return allowed_changes.apply_policy(builder, want, step, ChangeMode.ASK)
