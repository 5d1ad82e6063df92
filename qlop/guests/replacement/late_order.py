"""Ask again before a swap or its undo interrupts a guest, if the order had to wait for long.

A freeze or a full storage can delay such an order for hours. Meanwhile people repair the guest, and
users write data that the other guest lacks.
"""

from dataclasses import replace
from datetime import timedelta

from qlop.guests.builder import approvals
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import Proposal, in_sequence
from qlop.guests.preconditions.readiness import condition_of
from qlop.model.action.action_id import approval_key, does
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.health import Condition
from qlop.model.local_time import utc_text
from qlop.model.orders import Restore, UndoRestore, approval_id
from qlop.model.verdict import Held, Hold

WAIT_MAX = timedelta(hours=1)


def checked(builder: PlanBuilder, want: DesiredGuest, stop: Proposal, reason: str) -> Proposal:
    """Return the shutdown of an ordered swap or undo, or the question whether it is still wanted."""
    if not stop.steps:
        return stop
    order, shutdown = (
        builder.orders.restores.get(want.replica),
        replace(stop.steps[0], reason=reason),
    )
    if order is None or _waited(builder, want, order) < WAIT_MAX:
        return Proposal(steps=(shutdown,))
    if condition_of(builder, want)[0] is Condition.UNHEALTHY:
        return Proposal(steps=(shutdown,))
    since = f"{order.by} gave the order at {utc_text(order.at)}"
    loss = "Users would lose the data that they have written to this guest since then"
    asked = replace(shutdown, reason=f"{shutdown.reason}. {since}. {loss}")
    (planned,) = in_sequence([asked], *want.replica)
    key = approval_id(approval_key(shutdown.action))
    request = Held(
        reason=Hold.APPROVAL,
        message=f"The restore had to wait, and the guest may work again. {since}. {loss}.",
        remedy=f"To go on: `qlop approve {key}`. To keep this guest: `qlop revoke {order.id}`.",
        approval=key,
    )
    held = approvals.require(builder, planned, "to shut the guest down for the restore", request)
    return Proposal(held=held) if held is not None else Proposal(steps=(shutdown,))


def _waited(builder: PlanBuilder, want: DesiredGuest, order: Restore | UndoRestore) -> timedelta:
    """Return the age of an order, without the time in which PVE restored its backup."""
    history, age = builder.source.history, builder.source.now - order.at
    reserved = history.reservations.get(want.replica)
    began_at = reserved.at if reserved is not None else None
    if began_at is None or began_at < order.at:
        return age
    ends = (
        one.at for id_, one in history.repetitions.items() if does(id_, Verb.RESTORE, want.name)
    )
    return age - (max(ends, default=began_at) - began_at)
