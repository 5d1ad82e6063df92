"""Find the copies that replication has left of the disks of a missing guest.

A copy has the same volume id as its original, on another node. It is usually minutes old, and a
backup hours. The storages show it, so this needs neither the journal nor the replication job.
"""

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.state import BackupContent, Observed
from qlop.model.plan.questions import Questions


def copies_text(observed: Observed, vmid: VmId, content: BackupContent) -> str:
    """Return which nodes have all local disks of the guest in a backup, empty if none has."""
    shared = {store.storage for store in observed.storages.values() if store.shared}
    local = {
        disk.volume
        for disk in content.config.disks.values()
        if disk.storage is not None and disk.storage not in shared and not disk.is_cdrom
    }
    on_node: dict[NodeName, set[str]] = {}
    for disk in observed.vmid_uses.disks if observed.vmid_uses is not None else ():
        if disk.vmid == vmid:
            on_node.setdefault(disk.node, set()).add(disk.volume)
    nodes = sorted(node for node, volumes in on_node.items() if local and local <= volumes)
    if not nodes or vmid in observed.guests:
        return ""
    return (
        f"Node {' and '.join(nodes)} has a replica of its disks, which may be newer than the"
        f" backup. See its time there: `zfs list -t snapshot -o name,creation | grep _{vmid}-`."
        f" To use it, {_copy_text(vmid, content.kind, nodes[0])}"
    )


def remains_text(builder: PlanBuilder, gone: KnownGuest) -> str:
    """Ask for the disks of a missing guest, and return where some are left, empty if nowhere."""
    observed = builder.source.observed
    builder.ask(Questions(vmid_uses=True, vmids=frozenset({gone.vmid})))
    disks = observed.vmid_uses.disks if observed.vmid_uses is not None else frozenset()
    left = sorted(f"{disk.volume} on {disk.node}" for disk in disks if disk.vmid == gone.vmid)
    if not left or gone.vmid in observed.guests:
        return ""
    return (
        f"Disks of it still exist: {', '.join(left)}. If these are all its disks, you can use"
        f" them: {_copy_text(gone.vmid, gone.kind, 'NODE')}"
    )


def _copy_text(vmid: VmId, kind: GuestKind, node: str) -> str:
    folder = "qemu-server" if kind is GuestKind.VM else "lxc"
    return f"copy the saved {vmid}.conf to /etc/pve/nodes/{node}/{folder}/."
