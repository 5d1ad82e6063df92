"""Refuse new approvals for later that exceed the fuse, unless they say that they may."""

from collections.abc import Sequence

from qlop.model.messages.command_error import CommandError
from qlop.model.orders.orders import Order
from qlop.model.plan.plan import Plan, PlanInput
from qlop.rules.gates import later_approvals

_CONFIRM = (
    "If this is intended, tick the box on the page, add --pass-fuse to the command, or set"
    " `passes_fuse` in the order."
)


def check(inputs: PlanInput | None, plan: Plan | None, new: Sequence[Order]) -> None:
    """Raise ``CommandError`` if the orders trip the fuse, or if its limit is unknown."""
    if inputs is None or plan is None:
        raise CommandError("qlop has no plan now, so it can't check the fuse.", "Try again later.")
    if fuse := later_approvals.tripped_by(inputs, plan, new):
        raise CommandError(f"Nothing was approved. {fuse.message}", _CONFIRM)
