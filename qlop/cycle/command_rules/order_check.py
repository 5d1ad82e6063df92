"""Refuse a new order that does not fit the cluster or the other orders, wherever it comes from."""

import json
from collections.abc import Sequence

from qlop.model.messages.command_error import CommandError
from qlop.model.orders import limits
from qlop.model.orders.active_orders import in_force
from qlop.model.orders.orders import Order, Restart
from qlop.model.plan.plan import Plan, PlanInput
from qlop.rules.changes import pending_changes
from qlop.rules.gates import later_approvals
from qlop.rules.preconditions import suspend

_CONFIRM = (
    "If this is intended, tick the box on the page, add --pass-fuse to the command, or set"
    " `passes_fuse` in the order."
)


def check(inputs: PlanInput | None, plan: Plan | None, new: Sequence[Order]) -> None:
    """Raise ``CommandError`` if the orders must not be stored."""
    if limits.unconfirmed_for_later(new):
        _check_fuse(inputs, plan, new)
    if inputs is not None:  # Otherwise the planner holds such a restart later.
        for order in limits.plain_restarts(new):
            _check_restart(inputs, order)


def _check_fuse(inputs: PlanInput | None, plan: Plan | None, new: Sequence[Order]) -> None:
    """Refuse approvals for later that exceed the fuse, unless they say that they may."""
    if inputs is None or plan is None:
        raise CommandError("qlop has no plan now, so it can't check the fuse.", "Try again later.")
    if fuse := later_approvals.tripped_by(inputs, plan, new):
        raise CommandError(f"Nothing was approved. {fuse.message}", _CONFIRM)


def _check_restart(inputs: PlanInput, order: Restart) -> None:
    """Refuse a restart that a suspension prevents, or that applies values which it does not name."""
    wanted = (want for want in inputs.desired.guests.values() if want.replica == order.replica)
    want = next(wanted, None)
    guest = inputs.observed.guests.get(order.vmid)
    if want is None or guest is None:
        return
    if held := suspend.hold_of_guest(in_force(inputs.orders, inputs.now), want, (guest.node,)):
        raise CommandError(f"{want.name} can't be restarted now. {held.message}", held.way_out)
    if unseen := pending_changes.unseen(want, guest, order):
        pending = json.dumps([*(order.pending or ()), *unseen])
        raise CommandError(
            f"Any start of {want.name} applies pending values of PVE: {'; '.join(unseen)}.",
            "To accept them, repeat the command, open the dialog again, or set `pending` in the"
            f" order to {pending}.",
        )
