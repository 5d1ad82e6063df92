"""Find the volumes that PVE can't migrate. It checks those of a container after the shutdown."""

import re
from collections.abc import Collection

from qlop.guests.builder.capacity import storage_on
from qlop.guests.ownership.marks import config_of
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import StorageId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.verdict import Held, Hold

_COPIES_SNAPSHOTS = frozenset({"zfspool", "btrfs"})
"""Storage types whose snapshots PVE migrates, as it does those in qcow2 files."""


def unmovable_disks_hold(
    guest: ObservedGuest, observed: Observed, in_snapshots: Collection[str] = ()
) -> Held | None:
    """Return why a local volume can't move. Unused volumes move with the guest too."""
    have, is_container = config_of(guest), guest.kind is GuestKind.CONTAINER
    used = [disk.volume for disk in have.disks.values() if disk.storage and not disk.is_cdrom]
    if is_container and "parent" in have.options:
        in_snapshots = used
    for volume in (*used, *have.unused.values(), *in_snapshots):
        place, _, name = volume.partition(":")
        storage = storage_on(observed, StorageId(place), guest.node)
        if storage is not None and storage.shared:
            continue
        keeps = name.endswith(".qcow2") or (storage and storage.plugin in _COPIES_SNAPSHOTS)
        owner = re.search(r"(?:vm|subvol)-([0-9]+)-", name)
        remedy = "Move the disk to another storage in PVE, then remove the unused original."
        if "base-" in name.rpartition("/")[0]:
            why = "is a linked clone on a local storage, so PVE can't move it"
        elif volume in in_snapshots and not keeps:
            why = "has snapshots, and PVE can't move them from this storage"
            remedy = "Delete the snapshots of the guest, also in its manifest."
        elif is_container and owner and int(owner[1]) != guest.vmid:
            why = f"belongs to VMID {owner[1]}, so PVE can't move it with this guest"
        else:
            continue
        if volume in have.unused.values() and volume not in in_snapshots:
            remedy = "The disk is unused. If nobody needs its data, remove it in PVE."
        return Held(reason=Hold.UNSUPPORTED_CHANGE, message=f"Disk {volume} {why}.", remedy=remedy)
    return None
