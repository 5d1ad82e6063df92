"""Decide whether PVE can give a disk to another guest, and return the action that does it.

The limits are those of ``move_vm_disk`` (PVE/API2/Qemu.pm) and ``move_volume`` (PVE/API2/LXC.pm).
"""

from dataclasses import replace
from typing import NamedTuple

from qlop.model.action.action import ReassignDisk
from qlop.model.desired.state import Snapshots
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import OtherGuest, ProposedAction
from qlop.rules.builder.capacity import storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import on_guest, precondition_of
from qlop.rules.dead_node import moved_guest
from qlop.rules.ownership.marks import config_of

RENAMING = frozenset({"dir", "nfs", "cifs", "btrfs", "lvm", "lvmthin", "zfspool", "rbd"})
"""Storage types that can give a volume to another guest. They have the feature ``rename``
(``volume_has_feature`` of the plugins in PVE/Storage)."""


class Obstacle(NamedTuple):
    """Why a disk can't move, and the sentence that says how to change that."""

    why: str
    remedy: str = ""


def obstacle(builder: PlanBuilder, guest: ObservedGuest, slot: str) -> Obstacle | None:
    """Return why a guest can't give a disk away, None if it can."""
    have = config_of(guest)
    disk = have.disks[slot]
    if snapshot := have.options.get("parent"):
        why = f"guest {guest.vmid} has snapshots (the last one is {snapshot})"
        return Obstacle(why, _way_without_snapshots(builder, guest))
    if slot in have.pending:
        # The pending value would stay with the old guest, and name a volume that it no longer has.
        remedy = "Reboot the guest first, or revert that change in PVE."
        return Obstacle(f"{slot} has a pending change", remedy)
    if have.options.get("protection") == "1":
        return protected(guest)
    elsewhere = f"Move {slot} to a storage of another type."
    if disk.storage is None:
        return Obstacle(f"{disk.volume} is not a storage volume", elsewhere)
    storage = storage_on(builder.inputs.observed, disk.storage, guest.node)
    if storage is None:
        why = f"storage {disk.storage} is not active on {guest.node}"
        return Obstacle(why, "Bring that storage back.")
    if storage.plugin not in RENAMING or disk.volume.endswith(".subvol"):
        why = f"storage {disk.storage} ({storage.plugin}) can't rename volumes"
        return Obstacle(why, elsewhere)
    if not storage.shared and moved_guest.start_hold(builder, guest):
        return Obstacle(f"its volume is not on {guest.node}")
    return None


def _way_without_snapshots(builder: PlanBuilder, guest: ObservedGuest) -> str:
    """Return how to delete the snapshots of a guest, so that qlop does not take them again."""
    replica = builder.replicas.get(guest.vmid)
    want = builder.wanted.get(replica) if replica else None
    snapshots = want.snapshots if want else Snapshots()
    keys = []
    if snapshots.keep:
        keys.append("snapshots.keep")
    if snapshots.schedule:
        keys.append("snapshots.schedule")
    if not keys:
        return "Delete these snapshots."
    return (
        f"Remove {' and '.join(keys)} from the manifest until the disk has moved."
        " Then delete these snapshots."
    )


def protected(guest: ObservedGuest) -> Obstacle:
    """Return the obstacle of a guest with the protection flag."""
    return Obstacle(
        f"guest {guest.vmid} has the option Protection",
        "Write protection: false in the manifest. For a guest that is not in use, turn off"
        " Options > Protection in PVE.",
    )


def move(
    name: GuestName,
    guest: ObservedGuest,
    slot: str,
    to: VmId,
    other: OtherGuest | None,
    *,
    why: str,
) -> ProposedAction:
    """Return the move of a disk. ``other`` is the required state of ``to``, None if that is new."""
    precondition = precondition_of(config_of(guest), Power.STOPPED)
    return ProposedAction(
        action=ReassignDisk(**on_guest(name, guest), slot=slot, successor=to, digest=""),
        reason=why,
        impact=Impact.NONE,
        precondition=replace(precondition, other_guest=other),
    )
