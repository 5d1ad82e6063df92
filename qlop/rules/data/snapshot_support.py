"""Check whether a snapshot of a guest is possible, and return the reason if it is not.

Which storages and formats support snapshots: ``volume_has_feature`` of the plugins in
``PVE/Storage``. Every volume of a guest must support them (``has_feature``, PVE/QemuConfig.pm
and PVE/LXC/Config.pm), except drives with an ISO or cloud-init.
"""

from collections import Counter
from collections.abc import Iterable

from qlop.model.archives.retention import is_scheduled
from qlop.model.guest import node_device
from qlop.model.guest.device import is_local_path
from qlop.model.guest.guest import Disk, GuestKind, Power
from qlop.model.guest.option import base_of
from qlop.model.ids import NodeName, StorageId
from qlop.model.observed.config_versions import as_running
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest
from qlop.model.orders.timed_snapshot import OLD
from qlop.model.reading import Known
from qlop.model.times.local_time import utc_text
from qlop.model.units import MIB, format_size
from qlop.rules.builder.capacity import Capacity, storage_on
from qlop.rules.builder.volume_chains import NEW_MACHINE, Chains
from qlop.rules.ownership.marks import config_of

SNAPSHOTS_MAX = 20
"""How many snapshots a guest may have before qlop takes no more. PVE has no limit, but every
further snapshot can make writes slower. Scheduled snapshots have a limit of their own."""

STATE_EXTRA = 500 * MIB
"""The space that PVE needs for a snapshot with memory, besides twice the memory
(``PVE/QemuConfig.pm``)."""

_WITHOUT_STATE = frozenset({"amd-sev", "intel-tdx", "virtiofs"})
"""See ``check_non_migratable_resources`` in ``PVE/QemuMigrate/Helpers.pm``."""

_ALL_FORMATS = frozenset({"lvmthin", "zfspool", "zfs", "rbd"})
"""Storage types that support snapshots of all volumes."""
_FORMATS = {
    "dir": frozenset({"qcow2"}),
    "nfs": frozenset({"qcow2"}),
    "cifs": frozenset({"qcow2"}),
    "glusterfs": frozenset({"qcow2"}),
    "lvm": frozenset({"qcow2"}),
    "btrfs": frozenset({"qcow2", "raw", "subvol"}),
}
"""The volume formats that support snapshots, for the other storage types."""


def refusal(
    guest: ObservedGuest,
    have: GuestConfig,
    observed: Observed,
    capacity: Capacity,
    *,
    memory: bool,
) -> str:
    """Return why no snapshot of ``guest`` can be taken now; empty text if it can.

    ``memory`` says whether the snapshot includes the memory of a running VM.
    """
    if not isinstance(guest.snapshots, Known):
        return f"the snapshots of guest {guest.vmid} could not be listed"
    count = sum(not is_scheduled(found.name) for found in guest.snapshots.value)
    if count >= SNAPSHOTS_MAX:
        return f"the guest already has {count} snapshots; delete those that nobody needs"
    if memory and (why := memory_refusal(guest, have, capacity)):
        return why
    storages: dict[StorageId, ObservedStorage] = {}
    doubled: Counter[StorageId] = Counter()
    for disk in have.disks.values():
        if disk.is_cdrom:
            continue
        why = _volume_refusal(guest.node, disk, observed)
        if why:
            return f"{disk.slot} {why}"
        storage = storage_on(observed, disk.storage, guest.node) if disk.storage else None
        if storage is not None:
            storages[storage.storage] = storage
            if storage.plugin == "lvm":  # ``alloc_snap_image`` in PVE/Storage/LVMPlugin.pm
                doubled[storage.storage] += disk.size_bytes or 0
    needed = 2 * guest.memory_bytes + STATE_EXTRA if memory and guest.kind is GuestKind.VM else 0
    for name, storage in sorted(storages.items()):
        free = capacity.storage_free(storage)
        if free <= needed + doubled[name]:
            size = format_size(max(0, free) // MIB * MIB)
            why = f"storage {name} has only {size} of usable space left"
            if doubled[name]:
                why += f", and each snapshot on LVM needs {format_size(doubled[name])}"
            return why
    return ""


def lasting_refusal(node: NodeName, disks: Iterable[Disk], observed: Observed) -> str:
    """Return why these disks never have a snapshot, or "". A storage that is down may return."""
    for disk in disks:
        is_down = disk.storage is not None and storage_on(observed, disk.storage, node) is None
        if not is_down and (why := _volume_refusal(node, disk, observed)):
            return f"{disk.slot} {why}"
    return ""


def memory_refusal(guest: ObservedGuest, have: GuestConfig, capacity: Capacity) -> str:
    """Return why a snapshot can't include the memory of a VM, or "". A stopped VM has none.

    PVE itself refuses ``_WITHOUT_STATE``. For a PCI device that can't move live, QEMU refuses
    ``savevm-start``.
    """
    if guest.power is Power.STOPPED:
        return ""
    for key, value in sorted(as_running(have).options.items()):
        blocks = base_of(key) in _WITHOUT_STATE
        if base_of(key) == "hostpci":
            device = node_device.mapping_of(key, value)
            mapping = capacity.mapping(device) if device else None
            blocks = device is None or (
                isinstance(mapping, Known) and not mapping.value.moves_live
            )
        if blocks:
            return f"PVE can't save the memory of a VM with {key}"
    return ""


def pausing_disk(guest: ObservedGuest, observed: Observed) -> str:
    """Return the disk for which QEMU stands still while it takes or deletes a snapshot, or "".

    The snapshot is inside the qcow2 file. Over a network, that work takes minutes or hours
    (footnote 2 of the storage types in PVE's manual).
    """
    if guest.kind is not GuestKind.VM or guest.power is Power.STOPPED:
        return ""
    for slot, disk in sorted(config_of(guest).disks.items()):
        is_small = disk.is_cdrom or slot.startswith(("efidisk", "tpmstate"))
        if is_small or disk.storage is None or format_of(disk) != "qcow2":
            continue
        storage = storage_on(observed, disk.storage, guest.node)
        if storage is not None and storage.shared and storage.holds_files:
            return f"{slot} is qcow2 on {disk.storage}"
    return ""


def pause_note(guest: ObservedGuest, observed: Observed) -> str:
    """Return the same as the end of the reason of an action."""
    disk = pausing_disk(guest, observed)
    return f"; taking and deleting a snapshot pause the VM, because {disk}" if disk else ""


def volume_remedy(guest: ObservedGuest, have: GuestConfig, capacity: Capacity) -> str:
    """Return how a person gives snapshots to the first disk without them, empty if none can."""
    observed = capacity.observed
    disks = (one for one in have.disks.values() if not one.is_cdrom)
    disk = next((disk for disk in disks if _volume_refusal(guest.node, disk, observed)), None)
    storage = storage_on(observed, disk.storage, guest.node) if disk and disk.storage else None
    if disk is None or storage is None:
        return ""
    chains = Chains(capacity, guest.node, have.options)
    is_convertible = guest.kind is GuestKind.VM and not disk.slot.startswith("tpm")
    if is_convertible and (storage.holds_files or chains.has_chains(disk.storage)):
        refuses = chains.refuses_qcow2(disk.storage)
        if refuses:
            return (
                f"Snapshots on {disk.storage} need machine version 10, and the VM has an older"
                f" one. {NEW_MACHINE}, and reboot the VM. qlop then shows how to convert the disk."
            )
        if refuses is None:
            return (
                "Convert it to qcow2 with Move Storage in PVE, but only if"
                f" {disk.storage} has no volume chains. They need machine version 10."
            )
        command = f"qm disk move {guest.vmid} {disk.slot} {disk.storage} --format qcow2"
        old = "file" if storage.holds_files else "volume"
        return (
            f"Convert it on {guest.node}: `{command}`. PVE keeps the old {old} as an unused disk."
        )
    return "Move it to LVM-thin, ZFS or Ceph in PVE, and write that storage in the manifest."


def old_snapshots(guest: ObservedGuest, observed: Observed) -> tuple[str, ...]:
    """Return the name and date of each old snapshot, including snapshots of other people."""
    if not isinstance(guest.snapshots, Known):
        return ()
    return tuple(
        f"{snapshot.name} of {utc_text(snapshot.taken_at)}"
        for snapshot in guest.snapshots.value
        if snapshot.taken_at is not None and observed.taken_at - snapshot.taken_at > OLD
    )


def _volume_refusal(node: NodeName, disk: Disk, observed: Observed) -> str:
    if is_local_path(disk) or disk.storage is None:
        return "is not a storage volume, and PVE can't snapshot it"
    storage = storage_on(observed, disk.storage, node)
    if storage is None:
        return f"is on storage {disk.storage}, which is not active on {node}"
    volume_format = format_of(disk)
    if has_snapshots(storage, volume_format):
        return ""
    return f"is {volume_format} on {disk.storage} ({storage.plugin}), which does not support snapshots"


def has_snapshots(storage: ObservedStorage, volume_format: str) -> bool:
    """Return whether a storage can take snapshots of a volume in this format."""
    return storage.plugin in _ALL_FORMATS or volume_format in _FORMATS.get(storage.plugin, ())


def pauses_backups(observed: Observed, node: NodeName, storage: StorageId) -> bool:
    """Return whether a new volume on a storage makes PVE pause its container in each backup."""
    store = storage_on(observed, storage, node)
    return store is not None and not has_snapshots(store, "raw")


def needs_qcow2(storage: ObservedStorage) -> bool:
    """Return whether only qcow2 gives a VM's disk snapshots. On LVM, it needs volume chains."""
    return has_snapshots(storage, "qcow2") and not has_snapshots(storage, "raw")


def format_of(disk: Disk) -> str:
    """Return the format that PVE reads from the name of a volume (``parse_name_dir``)."""
    name = disk.volume.partition(":")[2].rpartition("/")[2]
    if name.startswith(("subvol-", "basevol-")):
        return "subvol"
    _, dot, suffix = name.rpartition(".")
    known = {"qcow2", "raw", "vmdk", "subvol"}
    return suffix if dot and suffix in known else "raw"
