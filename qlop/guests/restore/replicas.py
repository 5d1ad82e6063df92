"""Find the copies that replication has left of the disks of a missing guest.

A copy has the same volume id as its original, on another node. It is usually minutes old, and a
backup hours. The storages show it, so this needs neither the journal nor the replication job.
"""

from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import BackupContent, Observed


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
    folder = "qemu-server" if content.kind is GuestKind.VM else "lxc"
    return (
        f"Node {' and '.join(nodes)} has a replica of its disks, which is probably newer than the"
        f" backup. To use it, copy the saved {vmid}.conf to /etc/pve/nodes/{nodes[0]}/{folder}/."
    )
