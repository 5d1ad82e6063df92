"""Give a guest back the disks that a swap has moved, after an undo or a cancellation.

The owner mark of the guest lists these disks until it has them again. So their return needs no
order, and a revoked or expired one can't leave a disk in a guest that is not in use.
"""

from qlop.model.desired.source_name import is_restored, source_name
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.observed.state import ObservedGuest
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, unchanged_guest
from qlop.rules.dead_node import means, moved_guest
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.ownership.ownership import generations
from qlop.rules.preconditions import availability
from qlop.rules.replacement import disk_handover
from qlop.rules.replacement.disk_handover import Obstacle


def slots(owner: ObservedGuest, holder: ObservedGuest) -> tuple[str, ...]:
    """Return the disks that ``owner`` has given away in a swap or an undo, and ``holder`` has."""
    mark = mark_of(owner)
    if not is_restored(mark.next_build):
        return ()
    given = set(mark.moved_disks) - config_of(owner).disks.keys()
    return tuple(sorted(given.intersection(config_of(holder).disks)))


def plan_return(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Proposal | None:
    """Return the moves that make the guest in use whole again, None if none is due."""
    found = generations(builder.ownership, want.replica, guest)
    mark = mark_of(guest)
    is_back = mark.generation != found.lineage[-1].generation
    if not is_back and source_name(want.source) == mark.next_build:
        return None  # The swap goes on.
    if moved_guest.start_hold(builder, guest):
        return None  # Its other disks are on a dead node, so only its successor can be whole.
    holder = found.previous if is_back else found.successor
    if holder is None or not (due := slots(guest, holder)):
        return None
    held = availability.why_unavailable(builder, want.name, holder) or hold(builder, guest, holder)
    if held is not None:
        return Proposal(held=held)
    if holder.power is not Power.STOPPED:
        message = f"Guest {holder.vmid} is not in use, but runs with {', '.join(due)}."
        return Proposal.hold(Hold.REPLACEMENT, message, "Shut it down.")
    slot = due[0]
    reason = f"{slot} returns to guest {guest.vmid}"
    move = disk_handover.move(
        want.name, holder, slot, guest.vmid, unchanged_guest(guest), why=reason
    )
    return Proposal(steps=(move,))


def hold(builder: PlanBuilder, owner: ObservedGuest, holder: ObservedGuest) -> Held | None:
    """Return why a disk can't return to its owner, None if all can."""
    for slot in slots(owner, holder):
        obstacle = disk_handover.obstacle(builder, holder, slot)
        obstacle = obstacle or _of_target(builder, owner, holder, slot)
        if obstacle is not None:
            return Held(
                reason=Hold.REPLACEMENT,
                message=f"{slot} can't return to guest {owner.vmid}: {obstacle.why}.",
                remedy=obstacle.remedy,
            )
    return None


def _of_target(
    builder: PlanBuilder, owner: ObservedGuest, holder: ObservedGuest, slot: str
) -> Obstacle | None:
    """Return why PVE gives ``owner`` no disk. The new guest of a swap has none of these causes."""
    if owner.node != holder.node:
        return Obstacle(
            f"that guest is on {owner.node}, and guest {holder.vmid} is on {holder.node}",
            f"Migrate guest {owner.vmid} to {holder.node}.",
        )
    if owner.kind is GuestKind.CONTAINER and config_of(owner).options.get("protection") == "1":
        return disk_handover.protected(owner)
    observed = builder.inputs.observed
    storage = means.storage_of(config_of(holder).disks[slot].volume)
    jobs = means.jobs_of(owner.vmid, observed)
    if jobs and observed.plugin_of(storage, owner.node) != "zfspool":
        return Obstacle(
            f"that guest is replicated, and storage {storage} has no replication",
            f"Delete the replication jobs of guest {owner.vmid} in PVE.",
        )
    return None
