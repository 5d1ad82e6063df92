"""Find out whether PVE pauses a container for its backup, and ask if nobody expects that now.

If a saved volume has no snapshots, PVE changes the mode ``snapshot`` to ``suspend`` (``prepare`` in
PVE/VZDump/LXC.pm). It copies all files to a temporary folder, and freezes the container for a
second pass.
"""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Final

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Disk, GuestKind, Power
from qlop.model.ids import StorageId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known
from qlop.model.units import format_size
from qlop.rules.builder.capacity import storage_on
from qlop.rules.data import snapshot_support
from qlop.rules.removal.backup_check import is_in_backups

_GAP_MAX: Final = timedelta(hours=1)
"""The backups of one night follow each other on a node without a longer gap."""


def pause_text(observed: Observed, guest: ObservedGuest, storage: StorageId) -> str:
    """Return why a backup pauses a guest, and the space that it needs. Empty if it does not."""
    if guest.kind is not GuestKind.CONTAINER or guest.power is Power.STOPPED:
        return ""
    saved = _saved_volumes(guest)
    cause = next(_without_snapshots(observed, guest, saved), None)
    if cause is None:
        return ""
    size = format_size(sum(disk.size_bytes or 0 for disk in saved))
    space = f"up to {size}" if all(disk.size_bytes for disk in saved) else "space"
    return (
        f"PVE pauses the container for a moment, because {cause.slot} on {cause.storage} has no"
        f" snapshots. A temporary copy of its files needs {space} {_place(observed, guest, storage)}"
    )


def new_volume_text(observed: Observed, want: DesiredGuest, guest: ObservedGuest) -> str:
    """Return a warning if a mount point that is still to be created will pause each backup."""
    if guest.kind is not GuestKind.CONTAINER or not isinstance(guest.config, Known):
        return ""
    for disk in want.disks:
        is_new = disk.slot not in guest.config.value.disks and disk.volume is None
        if not is_new or disk.storage is None or disk.properties.get("backup") == "0":
            continue
        if snapshot_support.pauses_backups(observed, guest.node, disk.storage):
            return (
                f"With {disk.slot}, PVE pauses the container for a moment in each backup, because"
                f" {disk.storage} has no snapshots of it. PVE first makes a temporary copy of all"
                " files, often in /var/tmp of the node. To avoid that, choose LVM-thin, ZFS or"
                " Ceph, or write `backup: false`."
            )
    return ""


def _saved_volumes(guest: ObservedGuest) -> list[Disk]:
    if not isinstance(guest.config, Known):
        return []
    volumes = [disk for disk in guest.config.value.disks.values() if disk.storage is not None]
    return [disk for disk in volumes if is_in_backups(guest.kind, disk)]


def _without_snapshots(
    observed: Observed, guest: ObservedGuest, disks: list[Disk]
) -> Iterator[Disk]:
    for disk in disks:
        store = storage_on(observed, disk.storage, guest.node) if disk.storage else None
        if store and not snapshot_support.has_snapshots(store, snapshot_support.format_of(disk)):
            yield disk


def _place(observed: Observed, guest: ObservedGuest, storage: StorageId) -> str:
    """Return where the copy goes. PVE uses the storage only on ext4, XFS and NFS (PVE/VZDump.pm)."""
    target = storage_on(observed, storage, guest.node)
    place = f"in /var/tmp of {guest.node}"
    if target is not None and target.plugin == "nfs":
        place = f"on storage {storage}"
    elif target is not None and target.plugin == "dir":
        place = f"on storage {storage} or {place}"
    return f"{place}, unless /etc/vzdump.conf has a tmpdir"


def is_on_time(observed: Observed, guest: ObservedGuest, due: datetime, now: datetime) -> bool:
    """Return whether a scheduled backup is late only because others on its node came first."""
    if now <= due + _GAP_MAX:
        return True
    tasks = [task for task in observed.tasks if task.verb == "vzdump" and task.node == guest.node]
    spans = [(task.started_at, task.ended_at or now) for task in tasks]
    if not any(end >= now - _GAP_MAX for _, end in spans):
        return False
    # PVE lists only its last tasks, so the backups of the other guests show the earlier ones.
    for other in observed.guests.values():
        if other.node == guest.node and observed.archives is not None:
            backups = observed.archives.everywhere(other.vmid, other.kind)
            spans += [(backup.taken_at, backup.taken_at) for backup in backups]
    return any(start <= due + _GAP_MAX and end >= due for start, end in spans)
