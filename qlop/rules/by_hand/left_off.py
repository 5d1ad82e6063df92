"""Find the guests that a person has shut down on purpose, and that qlop leaves off.

A crash stays an outage, also during a suspension. So does the stop of a guest that had failed
before, until somebody suspends the guest.
"""

from datetime import datetime

from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import POWER
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.base import last_to_end
from qlop.model.orders.endless import written_end
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.stops import started_again
from qlop.rules.stops.why_off import Cause, Off, why_off


def find(builder: PlanBuilder) -> dict[GuestName, datetime | None]:
    """Return these guests, each with the end of its suspension.

    The end is None if a freeze or an open question keeps the guest off. Then nobody has
    said that it should be off, so its shutdown is still reported as a change by hand.
    """
    inputs, found = builder.inputs, dict[GuestName, datetime | None]()
    for want in inputs.desired.guests.values():
        verdict = builder.verdicts.get(want.name)
        guest = inputs.observed.guests.get(verdict.vmid) if verdict and verdict.vmid else None
        if guest is None or want.power is not Power.RUNNING:
            continue
        with builder.planning(want.name):
            off = (
                why_off(builder, guest) if guest.power is not Power.RUNNING else Off(Cause.UNKNOWN)
            )
            is_off = off.cause is Cause.PERSON and _is_undecided(builder, guest)
            is_off = is_off or started_again.is_starting(builder, guest)
            until = suspended_until(builder, want, guest)
            if until is not None and (
                is_off or off.is_settling or _is_shutting_down(builder, guest)
            ):
                found[want.name] = until
            elif builder.orders.freezes or _is_asked(builder, want, guest):
                is_planned = off.is_settling or (is_off and not off.was_failing)
                if is_planned:
                    found[want.name] = None
    return found


def suspended_until(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> datetime | None:
    """Return the end of a guest's last suspension for the status, None if it has none."""
    orders, nodes = builder.orders.suspensions, (guest.node,)
    last = last_to_end(
        order for order in orders if order.scope.covers(want.name, want.service, nodes)
    )
    return None if last is None else written_end(last.until)


def _is_asked(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether qlop asks before it undoes the stop of a guest."""
    watched = builder.watched.get(guest.vmid) or builder.inputs.history.watched.get(guest.vmid)
    return want.change_policy.asks_by_hand or (watched is not None and watched.has_repeated_stop)


def _is_undecided(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether nobody has allowed qlop to undo a person's stop."""
    watched = builder.watched.get(guest.vmid) or builder.inputs.history.watched.get(guest.vmid)
    changes = watched.open if watched is not None else ()
    return any(one.field == POWER and one.approval is None for one in changes)


def _is_shutting_down(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether a shutdown is running. Health checks fail before the guest is off."""
    return any(
        task.vmid == guest.vmid
        and not task.exit_status
        and task.verb in TRAITS[Verb.SHUTDOWN].tasks
        for task in builder.inputs.observed.tasks
    )
