"""List the ZFS pools of a node (PVE/API2/Disks/ZFS.pm)."""

from pvesim.core.call import Call
from pvesim.outside import Json
from pvesim.storage import volumes

HEALTHS = ("ONLINE", "DEGRADED", "FAULTED", "OFFLINE", "REMOVED", "UNAVAIL", "SUSPENDED")


def pools(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/disks/zfs``. Each ZFS storage is a pool with its name."""
    node = call.world.nodes[call.node]
    sizes = dict.fromkeys(node.zfs_health, (node.rootfs_bytes, 0)) | {
        name: (storage.total_bytes, volumes.used_bytes(storage, call.node))
        for name, storage in call.world.storages.items()
        if storage.type == "zfspool" and volumes.is_on_node(storage, call.node)
    }
    return [
        {
            "name": name,
            "size": size,
            "alloc": used,
            "free": size - used,
            "frag": 0,
            "dedup": 1,
            "health": node.zfs_health.get(name, "ONLINE"),
        }
        for name, (size, used) in sorted(sizes.items())
    ]
