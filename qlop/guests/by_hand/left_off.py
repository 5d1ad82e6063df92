"""Find the guests that a person has shut down on purpose, and that qlop leaves off.

The proof is the task of that person in PVE. A crash leaves no task, and neither does ``poweroff``
in the guest. So both stay outages, also during a suspension.
"""

from datetime import datetime

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import POWER
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest


def find(builder: PlanBuilder) -> dict[GuestName, datetime | None]:
    """Return these guests, each with the end of its suspension.

    The end is None if a freeze or ``changes.byHand: ask`` keeps the guest off. Then nobody has
    said that it should be off, so its shutdown is still reported as a change by hand.
    """
    source, found = builder.source, dict[GuestName, datetime | None]()
    for want in source.desired.guests.values():
        verdict = builder.verdicts.get(want.name)
        guest = source.observed.guests.get(verdict.vmid) if verdict and verdict.vmid else None
        if guest is None or want.power is not Power.RUNNING:
            continue
        is_off, until = _is_off_by_hand(builder, guest), suspended_until(builder, want, guest)
        if until is not None and (is_off or _is_shutting_down(builder, guest)):
            found[want.name] = until
        elif is_off and (builder.orders.freezes or want.change_policy.asks_by_hand):
            found[want.name] = None
    return found


def suspended_until(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> datetime | None:
    """Return when the last suspension of a guest ends, None if it has none."""
    orders, nodes = builder.orders.suspensions, (guest.node,)
    ends = (one.until for one in orders if one.scope.covers(want.name, want.service, nodes))
    return max(ends, default=None)


def _is_off_by_hand(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether a person has stopped or paused a guest, and nobody has allowed its start."""
    if guest.power is Power.RUNNING:
        return False
    watched = builder.watched.get(guest.vmid) or builder.source.history.watched.get(guest.vmid)
    changes = watched.open if watched is not None else ()
    return any(one.field == POWER and one.approval is None for one in changes)


def _is_shutting_down(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether a shutdown is running. Health checks fail before the guest is off."""
    return any(
        task.vmid == guest.vmid
        and not task.exit_status
        and task.verb in TRAITS[Verb.SHUTDOWN].tasks
        for task in builder.source.observed.tasks
    )
