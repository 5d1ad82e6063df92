"""Choose the storage of each disk of a restore, and return the space that it needs there.

A restore of a container can name a storage for each mount point (``create_vm`` in
PVE/API2/LXC.pm). A restore of a VM puts all disks on one storage, or each on the storage that the
backup names (``parse_backup_hints`` in PVE/QemuServer.pm).
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import field

from qlop.model.desired.state import DesiredDisk
from qlop.model.guest.device import is_cloud_init_drive, is_local_path, mount_path, new_disk_text
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.ids import NodeName, StorageId
from qlop.model.observed.state import BackupContent, Observed
from qlop.model.value_class import value_class
from qlop.rules.builder import thin_disks
from qlop.rules.builder.capacity import storage_on

_FALLBACK = StorageId("local")
"""Where PVE restores a disk that was a device of the node, if the call names no storage."""


@value_class
class Layout:
    """Where the disks of a backup go, and how the call says this."""

    content: BackupContent
    targets: Mapping[str, StorageId]
    """The storage of each volume that the restore creates, by slot."""
    storage: StorageId | None = None
    """The storage for all disks, if the call names one."""
    mounts: Mapping[str, str] = field(default_factory=dict)
    """The mount points of a container, if the call names each."""


def layout(
    content: BackupContent,
    storage: StorageId | None,
    declared: Iterable[DesiredDisk] = (),
    kept: Iterable[str] = (),
) -> Layout:
    """Return the layout: all on ``storage``, or as the manifest says, or else as the backup says.

    A ``kept`` slot gets its disk from the old guest, so it needs no empty one.
    """
    slots = {mount_path(disk.properties): slot for slot, disk in content.config.disks.items()}
    slots.pop("", None)
    # A mount point may have another slot in the backup. Its path has priority.
    ordered = sorted(declared, key=lambda disk: mount_path(disk.properties) in slots)
    named = {slots.get(mount_path(disk.properties), disk.slot): disk.storage for disk in ordered}
    omitted = {*node_paths(content), *set(kept).intersection(content.left_out)}
    disks = [disk for disk in content.config.disks.values() if _is_created(content, disk, omitted)]
    wanted = {disk.slot: storage or named.get(disk.slot) or disk.storage for disk in disks}
    with_data = {wanted[disk.slot] for disk in disks if not disk.is_cdrom} - {None}
    only = storage or (with_data.pop() if len(with_data) == 1 else None)
    if content.kind is GuestKind.VM:
        stays = all(disk.storage and disk.storage == wanted[disk.slot] for disk in disks)
        only = None if stays and storage is None else only
        targets = {disk.slot: only or disk.storage or _FALLBACK for disk in disks}
        return Layout(content=content, targets=targets, storage=only)
    targets = {slot: name or only or _FALLBACK for slot, name in wanted.items()}
    if only is not None and not omitted and all(disk.size_bytes is not None for disk in disks):
        return Layout(content=content, targets=targets, storage=only)
    mounts = {
        disk.slot: new_disk_text(targets[disk.slot], disk.size_bytes or 0, disk.properties)
        for disk in disks
    }
    return Layout(content=content, targets=targets, storage=only, mounts=mounts)


def node_paths(content: BackupContent) -> Mapping[str, Disk]:
    """Return the directories and devices of the node that a guest uses as disks, by slot.

    Their data is not in the backup, and only root can attach them. A device of a VM is not among
    them if it is backed up: PVE restores its data to a new volume.
    """
    return {
        slot: disk
        for slot, disk in sorted(content.config.disks.items())
        if is_local_path(disk)
        and not disk.is_cdrom
        and (
            disk.properties.get("backup") == "0"
            if content.kind is GuestKind.VM
            else slot != "rootfs"
        )
    }


def _is_created(content: BackupContent, disk: Disk, omitted: set[str]) -> bool:
    if disk.is_cdrom:
        return is_cloud_init_drive(disk)
    is_dropped = content.kind is GuestKind.VM and disk.slot in content.left_out
    return not is_dropped and disk.slot not in omitted


def bytes_needed(
    observed: Observed,
    planned: Layout,
    node: NodeName,
    *,
    returns_from: NodeName | None = None,
    ignores_size: bool = False,
) -> Mapping[StorageId, int]:
    """Return the space that a restore needs on each storage that it uses.

    PVE does not show how full the disks in a backup are, so each counts with its size. There are
    two exceptions on thin storages. A mount point that is not in the backup stays empty. And the
    disk of a missing guest, last seen on ``returns_from``, has had room on its own storage: it is
    refused only if the size of the backup proves that it no longer fits. ``ignores_size`` treats each
    disk on a thin storage like this: PVE writes no zeros there.
    """
    content = planned.content
    needed: Counter[StorageId] = Counter()
    with_data: Counter[StorageId] = Counter()
    for slot, name in planned.targets.items():
        disk, seen = content.config.disks[slot], storage_on(observed, name, node)
        is_empty = disk.is_cdrom or slot in content.left_out
        size = disk.size_bytes or (0 if is_empty else content.data_bytes)  # 0: no limit.
        data_size = 0 if is_empty else size
        with_data[name] += data_size
        is_thin = thin_disks.is_thin(observed, seen, content.kind)
        is_shared = seen is not None and seen.shared
        is_own = name == disk.storage and returns_from and (is_shared or node == returns_from)
        if is_thin and (is_empty or is_own or ignores_size):
            size = 0
        needed[name] += size
    for name, size in with_data.items():
        seen = storage_on(observed, name, node)
        at_least = min(size, content.data_bytes - (with_data.total() - size))
        if seen is not None and at_least > seen.free_bytes:
            needed[name] = max(needed[name], at_least)
    return needed
