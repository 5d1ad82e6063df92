"""Find the volumes with the VMID of a guest that are in the way of its migration or restore.

A cut migration or restore leaves volumes, and a failover leaves the cloud-init drive. PVE gives a
new disk another name, but it neither renames nor overwrites a cloud-init drive (``allow_rename`` in
PVE/QemuMigrate.pm, ``restore_allocate_devices`` in PVE/QemuServer.pm). qlop deletes none of them.
"""

import re
from collections.abc import Iterable
from dataclasses import replace

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.changes import replication_targets
from qlop.guests.ownership.marks import config_of
from qlop.model.guest.device import is_cloud_init_drive
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.observed.vmid_uses import StoredVolume
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold

_NO_SPACE = re.compile(r"no space|out of space|free space", re.IGNORECASE)

_NEVER_SHARED = frozenset({"zfspool", "lvmthin", "btrfs"})
"""Other storages may be one place for all nodes, although PVE has them as local."""


def with_move_advice(
    builder: PlanBuilder, guest: ObservedGuest, target: NodeName, failed: Held
) -> Held:
    """Return the hold of a failed migration, with the leftovers on its target if they block it."""
    observed = builder.source.observed
    local = {
        disk.storage
        for disk in config_of(guest).disks.values()
        if disk.storage and not observed.is_shared(disk.storage)
    }
    if not local:
        return failed
    builder.ask(Questions(volumes_of=frozenset({guest.vmid})))
    found = sorted(
        (
            one
            for one in observed.guest_volumes.get(guest.vmid, ())
            if one.node == target and one.storage in local and _is_loose(one, guest, observed)
        ),
        key=lambda one: one.volume,
    )
    own = {disk.volume for disk in config_of(guest).disks.values() if is_cloud_init_drive(disk)}
    drives = [one for one in found if one.volume in own]
    disks = [one for one in found if not one.is_cloud_init]
    if not drives and not (disks and _NO_SPACE.search(failed.message)):
        return failed
    parts = []
    if drives:
        parts.append(
            f"Node {target} has an old cloud-init drive of the guest, which blocks the move."
            f" Run on {target}: `pvesm free {drives[0].volume}`."
        )
    if disks:
        commands = ", ".join(f"`pvesm free {one.volume}`" for one in disks)
        parts.insert(0, _disks_text(disks, target, commands, observed))
    if guest.kind is GuestKind.VM:
        parts.append(f"If a volume is in use, {_process_text(guest.vmid)}")
    return replace(failed, remedy=" ".join([*parts, failed.remedy]))


def _process_text(vmid: VmId) -> str:
    """Return how to end the QEMU that waits on the target after the death of the source."""
    return (
        "the process of a cut live migration may still wait on that node. End it there:"
        f" `pkill -F /var/run/qemu-server/{vmid}.pid`."
    )


def process_hold(guest: ObservedGuest, observed: Observed) -> Held | None:
    """Return the hold of a VM that has come to the node on which its cut migration left a process."""
    if not observed.waits_for_cut_migration(guest):
        return None
    disks = guest.config.value.disks.values() if isinstance(guest.config, Known) else ()
    stored = (one.storage for one in disks if one.storage and not one.is_cdrom)
    first = (
        "The process has no data."
        if all(map(observed.is_shared, stored))
        else "The migration has written into the local disks there, so they may be incomplete. The"
        " VM starts when the process ends, so first read"
        " docs/emergencies.md#a-node-died-during-a-task."
    )
    return Held(
        reason=Hold.LOCKED,
        message=f"The VM can't start: a process on {guest.node} still waits for a live migration"
        " that was cut.",
        remedy=f"{first} Run on {guest.node}: `pkill -F /var/run/qemu-server/{guest.vmid}.pid`.",
    )


def _disks_text(
    disks: Iterable[StoredVolume], node: NodeName, commands: str, observed: Observed
) -> str:
    plugins = {one.storage: observed.plugin_of(one.storage, node) for one in disks}
    unsure = ", ".join(sorted(name for name, one in plugins.items() if one not in _NEVER_SHARED))
    check = f" and {unsure} is not the same place on both nodes" if unsure else ""
    return (
        f"Node {node} has leftover disks with this VMID, which take space. No guest there uses them,"
        f" and no replication job. If nobody needs their data{check}, run on {node}: {commands}."
    )


def _is_loose(volume: StoredVolume, guest: ObservedGuest, observed: Observed) -> bool:
    """Return whether a volume on another node is certainly neither in use nor a replica."""
    configs = [one.config for one in observed.guests.values() if one.node == volume.node]
    used = {
        name
        for config in configs
        if isinstance(config, Known)
        for one in filter(None, (config.value, config.value.running))
        for name in (*(disk.volume for disk in one.disks.values()), *one.unused.values())
    }
    if volume.volume in used or volume.is_cloud_init:  # PVE writes the drive again at each start.
        return volume.volume not in used
    may_be_replica = observed.plugin_of(volume.storage, volume.node) == "zfspool" and (
        not isinstance(observed.replication, Known)
        or volume.node in replication_targets.jobs_of(guest, observed)
    )
    return not may_be_replica and all(isinstance(config, Known) for config in configs)


def before_restore(builder: PlanBuilder, vmid: VmId) -> frozenset[StoredVolume]:
    """Ask for the volumes with the VMID of a missing guest, and return them."""
    observed = builder.source.observed
    builder.ask(Questions(vmid_uses=True, vmids=frozenset({vmid})))
    listed = observed.vmid_uses.disks_of(vmid) if observed.vmid_uses else frozenset()
    if listed or vmid in observed.guests:  # An interrupted restore may be newer than that list.
        builder.ask(Questions(volumes_of=frozenset({vmid})))
    return observed.guest_volumes.get(vmid, listed)


def drive_on(
    volumes: Iterable[StoredVolume], storage: StorageId | None, node: NodeName, observed: Observed
) -> StoredVolume | None:
    """Return the cloud-init drive that a node sees on a storage."""
    drives = (one for one in volumes if one.is_cloud_init and one.storage == storage)
    seen = (one for one in drives if one.node == node or observed.is_shared(one.storage))
    return min((replace(one, node=node) for one in seen), key=lambda one: one.volume, default=None)


def restore_hold(drive: StoredVolume) -> Held:
    """Return the hold of a restore that would fail at an old cloud-init drive."""
    return Held(
        reason=Hold.NO_NODE,
        message=f"The restore can't create the cloud-init drive, because {drive.volume} still"
        " exists. PVE does not overwrite it, and no other node is suitable.",
        remedy=f"If the guest was moving to {drive.node}, {_process_text(drive.vmid)} The old drive"
        f" has no data. Run on {drive.node}: `pvesm free {drive.volume}`. qlop restores the guest"
        " about a minute later, so do not repeat these commands.",
    )
