"""Ask a person about the result of a trial, with ``qlop approve``.

The same action can follow several results. So only an answer from after the result is valid.
"""

from datetime import datetime

from qlop.model.action.action import RollbackSnapshot
from qlop.model.action.action_id import approval_key
from qlop.model.desired.state import DesiredGuest
from qlop.model.history.trial import DISKS_APPROVED_FOR
from qlop.model.orders.orders import Approve, approval_id
from qlop.model.plan.plan import ProposedAction
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import in_sequence


def answer_to(builder: PlanBuilder, step: ProposedAction, judged_at: datetime) -> Approve | None:
    """Return the unused approval or the refusal of a step, if it was given after ``judged_at``."""
    inputs = builder.inputs
    answer = approvals.approval_of(builder.orders, inputs.history, step.action, inputs.now)
    if answer is None or answer.at < judged_at:
        return None
    if isinstance(step.action, RollbackSnapshot) and not answer.is_refusal:
        # An approval that has met an obstacle must not take effect when that ends hours later.
        ends_at = max(answer.at, answer.scheduled_at or answer.at) + DISKS_APPROVED_FOR
        if inputs.now >= ends_at:
            return None
        builder.replan_at(ends_at)
    return answer


def is_valid_now(builder: PlanBuilder, answer: Approve) -> bool:
    """Return whether an answer is an approval whose time has begun."""
    return answer.has_begun(builder.inputs.now)


def ask(builder: PlanBuilder, want: DesiredGuest, step: ProposedAction) -> str:
    """Request the approval of a step, and return the id for ``qlop approve``."""
    (planned,) = in_sequence([step], want.service, want.index)
    builder.request(planned)
    return approval_id(approval_key(step.action))
