"""Answer what is left of a guest without its node: all its disks, a replica, or only backups."""

from collections.abc import Collection
from datetime import datetime

from qlop.model.guest import hotplug, node_device, start_needs
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.last_known import KnownHardware
from qlop.model.observed.replication import REPLICATES, ReplicationJob
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known
from qlop.model.units import MIB
from qlop.rules.ownership.marks import config_of


def hardware_of(guest: ObservedGuest) -> KnownHardware:
    """Return what a guest with a known configuration needs on another node."""
    have = config_of(guest)
    needs = start_needs.of_hardware(guest.kind, have.options, [*have.disks.values()])
    paths = {slot: (disk.volume, disk.properties) for slot, disk in have.disks.items()}
    ties = node_device.ties_of_options(have.options) | node_device.ties_of_disks(paths)
    skipped = {one.volume for one in have.disks.values() if one.properties.get("replicate") == "0"}
    return KnownHardware(
        volumes=have.disk_volumes,
        memory_bytes=hotplug.number(have.options, "memory") * MIB,
        unreplicated=tuple(sorted(skipped)),
        storages=tuple(needs.storages),
        files=tuple(sorted(needs.volumes)),
        bridges=tuple(
            sorted({nic.properties.get("bridge", "") for nic in have.nics.values()} - {""})
        ),
        ties=tuple(sorted(ties)),
    )


def storage_of(volume: str) -> StorageId:
    """Return the storage of a volume."""
    return StorageId(volume.partition(":")[0])


def local_volumes(hardware: KnownHardware, observed: Observed) -> tuple[str, ...]:
    """Return the disks that only the node of the guest has. Without any, it loses no data."""
    return observed.local_among(hardware.volumes)


def jobs_of(vmid: VmId, observed: Observed) -> tuple[ReplicationJob, ...]:
    """Return the replication jobs of a guest, as far as they were read."""
    found = observed.replication
    return found.value.get(vmid, ()) if isinstance(found, Known) else ()


def replicas(
    vmid: VmId, node: NodeName, hardware: KnownHardware, observed: Observed
) -> dict[NodeName, ReplicationJob]:
    """Return the nodes to which a job copies all local disks of a guest from ``node``.

    A job may be disabled, or may never have succeeded. After a move, PVE turns it round.
    """
    local = local_volumes(hardware, observed)
    if not local or {*local} & {*hardware.unreplicated}:
        return {}
    return {
        other: job
        for job in jobs_of(vmid, observed)
        if (other := job.source if job.target == node else job.target) and other != node
        if not job.is_being_removed
        if all(observed.plugin_of(storage_of(one), other) == REPLICATES for one in local)
    }


def prefers_replica(
    copied_at: datetime, saved_at: datetime | None, unsaved: Collection[str]
) -> bool:
    """Return whether a replica loses less than the backup, which lacks the disks ``unsaved``."""
    return saved_at is None or bool(unsaved) or copied_at >= saved_at
