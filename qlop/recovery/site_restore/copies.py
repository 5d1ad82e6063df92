"""List the data of a guest that has outlived its node: replicas, and disks on shared storage."""

from collections.abc import Iterator
from datetime import datetime

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.means import Means
from qlop.model.guest.node_device import owner_of
from qlop.model.ids import NodeName
from qlop.model.observed.last_known import KnownDrive
from qlop.model.observed.replication import REPLICATES
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.relocation import MIGRATIONS
from qlop.model.plan.site_restore import DataCopy, Way
from qlop.model.reading import Known
from qlop.recovery.site_restore.stranded import Stranded
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.dead_node import means
from qlop.rules.replacement.disk_handover import RENAMING


def may_have_unread_replica(observed: Observed, stranded: Stranded) -> bool:
    """Return whether the replication jobs are unknown, and one of them could copy the guest."""
    if isinstance(observed.replication, Known) or len(observed.nodes) < 2:
        return False
    return any(REPLICATES in _plugins(observed, volume) for volume in stranded.local)


def replicas(builder: PlanBuilder, stranded: Stranded) -> Iterator[DataCopy]:
    """Yield each replica, also those that can't be used."""
    inputs, vmid = builder.inputs, stranded.guest.vmid
    times = _remembered_times(inputs, stranded)
    if origin := origin_of_moved_replica(inputs, stranded):
        times[stranded.guest.node] = times[origin]
    nodes = means.replica_nodes(vmid, stranded.dead, inputs.observed)
    if stranded.earlier is not None and stranded.earlier.means is Means.REPLICA:
        nodes.add(stranded.earlier.target)  # After two moves, no job names that node any more.
    for node in sorted(nodes):
        lacking = _lacking(builder, stranded, node)
        fault = _fault(inputs.observed, stranded, node, lacking)
        if node in times and times[node] is None:
            fault = "its job had never succeeded"
        yield DataCopy(
            way=Way.REPLICA,
            place=node,
            taken_at=times.get(node),
            lacks=tuple(sorted(map(stranded.slot_of, lacking))),
            fault=fault,
        )


def origin_of_moved_replica(inputs: PlanInput, stranded: Stranded) -> NodeName | None:
    """Return the node from which a replica has come along with its guest, None if none has.

    After a failed start, PVE HA migrates the guest to a third node. No job then names the second.
    """
    guest = stranded.guest
    before = set(_remembered_times(inputs, stranded))
    now = means.replica_nodes(guest.vmid, stranded.dead, inputs.observed)
    left = before - now
    if now - before == {guest.node} and len(left) == 1:
        return left.pop()
    return None


def _remembered_times(inputs: PlanInput, stranded: Stranded) -> dict[NodeName, datetime | None]:
    """Return the time of the replica on each node, as qlop saw it before the failure."""
    outage = inputs.history.offline_nodes.get(stranded.dead)
    remembered = outage.copies if outage is not None else ()
    return {copy.target: copy.synced_at for copy in remembered if copy.vmid == stranded.guest.vmid}


def _lacking(builder: PlanBuilder, stranded: Stranded, node: NodeName) -> set[str]:
    """Return the local disks whose data a node does not have."""
    observed = builder.inputs.observed
    lacking = set(means.unreplicated(stranded.hardware, node, observed))
    if observed.is_online(node):
        for volume in stranded.local:
            # An unread list is no reason to lose more data. Without the volume, only the start fails.
            if means.is_absent(builder, stranded.guest.vmid, volume, node):
                lacking.add(volume)
    return lacking


def _fault(observed: Observed, stranded: Stranded, node: NodeName, lacking: set[str]) -> str:
    guest = stranded.guest
    if not observed.is_online(node):
        return "that node is offline"
    tasks = (task for task in observed.tasks if task.vmid == guest.vmid and not task.exit_status)
    if guest.lock == "migrate" or any(task.verb in MIGRATIONS for task in tasks):
        return "an interrupted migration may have written into it"
    if lacking.issuperset(stranded.local):
        return "it has none of the disks"
    spare = {disk.volume for disk in stranded.hardware.disks if _may_be_empty(guest.kind, disk)}
    if needed := sorted(map(stranded.slot_of, lacking - spare)):
        return f"the guest can't start without {', '.join(needed)}"
    return ""


def _may_be_empty(kind: GuestKind, disk: KnownDrive) -> bool:
    """Return whether a new volume can stand in for a disk. A container needs a file system in it."""
    is_usable = kind is GuestKind.VM or ":subvol-" in disk.volume
    return is_usable and disk.size_bytes > 0 and not disk.is_system


def surviving_disks(builder: PlanBuilder, stranded: Stranded) -> DataCopy | None:
    """Return the guest's own disks on shared storage. Volumes of other VMIDs are attached anyway."""
    shared = [volume for volume in stranded.hardware.volumes if volume not in stranded.local]
    own = [volume for volume in shared if owner_of(volume) == stranded.guest.vmid]
    if not own:
        return None
    return DataCopy(
        way=Way.SHARED,
        place=", ".join(sorted(set(map(means.storage_of, own)))),
        slots=tuple(sorted(map(stranded.slot_of, own))),
        fault=_why_not_kept(builder.inputs.observed, stranded, own),
    )


def _why_not_kept(observed: Observed, stranded: Stranded, volumes: list[str]) -> str:
    """Return why a restored guest can't take these disks over (``move_vm_disk``, API2/Qemu.pm)."""
    hardware = stranded.hardware
    if stranded.want is None or not hardware.disks:
        return "only you can give it to the restored guest, with Reassign Owner in the GUI"
    if hardware.has_snapshots:
        return "the guest has snapshots, so PVE gives the disk to no restored guest"
    if hardware.is_protected:
        return "the guest has the option Protection, so qlop takes no disk from it"
    if any(disk.is_system for disk in hardware.disks if disk.volume in volumes):
        return "a restored guest boots from the disk in its backup"
    if not all(_plugins(observed, volume) <= RENAMING for volume in volumes):
        return "its storage can't give it to a restored guest"
    return ""


def _plugins(observed: Observed, volume: str) -> set[str]:
    storage = means.storage_of(volume)
    return {observed.plugin_of(storage, node) for node in observed.nodes} - {""}
