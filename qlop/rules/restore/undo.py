"""Return from a restored guest to the one that it replaced, because a person ordered it.

This is a replacement whose new guest exists already. The restored guest is marked, stopped, and
kept like every replaced guest. The previous guest gets the next turn in the line, and then
the disks that the swap has moved (``returning_disks``).
"""

from collections.abc import Iterable
from dataclasses import replace

from qlop.model.desired.source_name import guest_name, is_restored
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.lineage import Turn
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.orders.orders import UndoRestore
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, unchanged_guest
from qlop.rules.changes import power
from qlop.rules.creation import create_guest
from qlop.rules.data.disk_data import DiskData
from qlop.rules.dead_node import moved_guest
from qlop.rules.existence import missing_guest
from qlop.rules.gates import interruption, late_order
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.ownership.ownership import previous
from qlop.rules.preconditions import availability
from qlop.rules.replacement import blockers, cancellation, handover, returning_disks


def plan_returns(builder: PlanBuilder, missing: Iterable[DesiredGuest]) -> list[DesiredGuest]:
    """Plan the ordered returns from missing guests to their predecessors; return the others."""
    others = []
    for want in missing:
        with builder.planning(want.name):
            previous = DiskData(builder, want).fallback()
            order = missing_guest.recreation(builder, want) if previous is not None else None
            if previous is None or order is None:
                others.append(want)
                continue
            held = create_guest.existence_hold(builder, want, 0) or availability.why_unavailable(
                builder, want.name, previous
            )
            reason = f"{order.by} ordered to continue with guest {previous.vmid}"
            steps = () if held else (handover.begin_turn(builder, want, previous, reason),)
            builder.add_actions(want.name, None, want.replica, Proposal(steps=steps, held=held))
    return others


def plan_undo(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal | None:
    """Return the next action that returns to the previous guest, None if nobody ordered it."""
    order = builder.orders.restores.get(want.replica)
    if not isinstance(order, UndoRestore):
        return None
    if (order.vmid, order.generation) != (guest.vmid, mark_of(guest).generation):
        return None
    older = builder.ownership.predecessors.get(want.replica, ())
    previous = next((one for one in older if one.vmid == order.previous), None)
    if previous is None or config_of(previous).hardware_id != order.hardware_id:
        return Proposal.hold(
            Hold.REPLACEMENT,
            message=f"{order.by} ordered to return to guest {order.previous}, which no longer"
            f" exists. Guest {guest.vmid} stays in use.",
            remedy=f"`qlop revoke {order.id}`",
        )
    held = availability.why_unavailable(builder, want.name, previous) or blockers.ha_hold(
        builder, guest
    )
    lacking = disks_hold(builder, want, guest, previous)
    shutdown = power.plan_power(builder, replace(want, power=Power.STOPPED), guest, have)
    if not (held or lacking):  # Before the guest is marked, so that it stays as it is.
        lacking = interruption.why_not(builder, want.replica, shutdown.steps)
    if lacking:
        revoke = f"To stay with guest {guest.vmid}: `qlop revoke {order.id}`."
        held = held or replace(lacking, remedy=f"{lacking.remedy} {revoke}")
    if held is not None:
        return Proposal(held=held)
    reason = f"{order.by} ordered to return to guest {previous.vmid}"
    build, found = guest_name(previous.vmid), builder.ownership.generations[want.replica]
    if mark_of(guest).next_build != build:
        if mark_of(guest).next_build:
            return cancellation.cancel(builder, want, guest, reason)
        slots = returning_disks.slots(previous, guest)
        mark = replace(mark_of(guest), next_build=build, moved_disks=slots)
        return Proposal(
            steps=(handover.marking(want.name, guest, mark, reason, Impact.DATA_LOSS),)
        )
    shutdown = late_order.checked(builder, want, guest, shutdown, reason)
    if shutdown.held is not None:
        return shutdown
    turn = Turn(generation=found.next_generation, vmid=previous.vmid)
    end = handover.end_turn(builder, want, guest, turn, unchanged_guest(previous, None))
    end = replace(end, prepares=False)
    return Proposal(steps=(*shutdown.steps, end))


def disks_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, previous: ObservedGuest
) -> Held | None:
    """Return why the previous guest would not have all its disks, None if it would."""
    returning = returning_disks.slots(previous, guest)
    held = DiskData(builder, want).undo_hold(previous, returning)
    return held or returning_disks.hold(builder, previous, guest)


# Name the way back for a restored guest that has replaced another one, and does not start.


def recommend_undo(builder: PlanBuilder) -> None:
    """Add ``qlop restore --undo`` to the hold of each such guest."""
    for replica in sorted(builder.ownership.predecessors):
        want, guest = builder.wanted.get(replica), builder.ownership.owned.get(replica)
        old = previous(builder.ownership, replica)
        if want is None or guest is None or old is None or moved_guest.start_hold(builder, old):
            continue
        if returning_disks.slots(guest, old):
            continue  # No undo begins before these disks are back.
        held = builder.verdicts[want.name].verdict
        is_down = want.power is Power.RUNNING and guest.power is Power.STOPPED
        is_swapped = is_restored(mark_of(old).next_build)
        if is_down and is_swapped and isinstance(held, Held) and held.reason is Hold.BACKOFF:
            remedy = (
                f"{held.remedy} To return to guest {old.vmid}, with its data from before the"
                f" restore: `qlop restore {want.name} --undo`."
            )
            builder.reword_hold(want.name, replace(held, remedy=remedy))
