"""Check that only the guest in use starts, and that it changes only when this was decided.

This uses only the lineages in the owner marks (``model.guest.lineage``), the orders and the sources.
"""

from collections.abc import Iterable, Iterator

from qlop.model.action.action import ConfigureGuest, ResumeGuest, StartGuest
from qlop.model.desired.source_name import is_restored, source_name
from qlop.model.guest.guest import Power
from qlop.model.guest.lineage import Turn
from qlop.model.guest.owner_mark import OwnerMark, parse_mark
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.safety.finding import refused
from qlop.safety.identity.restores import is_ordered_swap
from qlop.safety.managed_guests import ManagedGuest, managed_guests


def last_turn(guests: Iterable[ManagedGuest]) -> Turn | None:
    """Return the newest turn in the marks of a replica, None if they have no lineage."""
    turns = (turn for guest in guests for turn in guest.mark.line[-1:])
    return max(turns, key=lambda turn: turn.generation, default=None)


def check_lines(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that would put another guest into use.

    Later actions of a guest are planned again before they are sent, with the marks of that time.
    """
    managed = managed_guests(source)
    for planned in plan.on_guests:
        action, own = planned.action, managed.get(planned.action.vmid)
        if own is None or planned.after:
            continue
        written = action.set.get("description", "") if isinstance(action, ConfigureGuest) else ""
        mark = parse_mark(written)
        if not (own.mark.line or own.mark.next_build or (mark is not None and mark.line)):
            continue
        replica = (own.mark.service, own.mark.index)
        guests = [one for one in managed.values() if (one.mark.service, one.mark.index) == replica]
        if isinstance(action, StartGuest | ResumeGuest) and not _may_start(own, guests):
            yield refused(planned, "replaced", "starts a guest that is not in use")
        if mark is not None and (why := _refusal(source, planned, own, mark, guests)):
            yield refused(planned, "replaced", why)


def _may_start(own: ManagedGuest, guests: list[ManagedGuest]) -> bool:
    last = last_turn(guests)
    if last is None:
        return False
    if last.vmid == own.guest.vmid:
        return own.mark.line[-1:] == (last,)
    return _is_new_guest(own, guests, last)


def _is_new_guest(new: ManagedGuest, guests: list[ManagedGuest], last: Turn) -> bool:
    """Return whether the manifest replaces the guest in use by this one, which may run beside it."""
    awaited = [one.mark.next_build for one in guests if one.guest.vmid == last.vmid]
    is_awaited = any(build and not is_restored(build) for build in awaited)
    return is_awaited and new.mark.generation > last.generation and not new.mark.next_build


def _refusal(
    source: PlanInput,
    planned: PlannedAction,
    own: ManagedGuest,
    mark: OwnerMark,
    guests: list[ManagedGuest],
) -> str:
    """Return why a mark must not be written, empty if it may."""
    last = last_turn(guests)
    if own.mark.line and not mark.line:
        return "removes the line from an owner mark"
    if last is None or not mark.line or mark.line[-1].generation <= last.generation:
        return ""
    following = next((one for one in guests if one.guest.vmid == mark.line[-1].vmid), None)
    if following is None:
        return "puts a guest into use that does not exist"
    has_begun = following.guest.power is Power.RUNNING and _is_new_guest(following, guests, last)
    if has_begun or _is_known(source, mark):
        return ""
    if following is own:
        orders, replica = in_force(source.orders, source.now), (planned.service, planned.index)
        is_ordered = own.guest.vmid in orders.claims or replica in orders.recreations
        may_return = is_ordered or _has_kept_running(planned, own)
        return "" if may_return else "puts a guest into use without an order"
    is_stopped = planned.precondition is not None and planned.precondition.power is Power.STOPPED
    build, want = own.mark.next_build, source.desired.guests.get(planned.action.subject)
    is_declared = want is not None and source_name(want.source) == build
    is_decided = (
        own.guest.vmid == last.vmid
        and build
        and (not is_restored(build) or is_declared or is_ordered_swap(source, planned))
    )
    return "" if is_stopped and is_decided else "ends the turn of a guest that has to stay in use"


def _has_kept_running(planned: PlannedAction, old: ManagedGuest) -> bool:
    """Return whether a guest still runs beside its successor, and its own turn has not ended."""
    mark, required = old.mark, planned.precondition
    is_running = required is not None and required.power is old.guest.power is Power.RUNNING
    is_whole = bool(mark.next_build) and not is_restored(mark.next_build) and not mark.moved_disks
    return is_running and is_whole and mark.is_in_use


def _is_known(source: PlanInput, mark: OwnerMark) -> bool:
    """Return whether the journal has this turn already: somebody has restored an older mark."""
    vanished = (gone.guest for gone in source.history.vanished.values())
    known = (*source.history.last_known.values(), *vanished)
    return any(guest.line[-1:] == mark.line[-1:] for guest in known)
