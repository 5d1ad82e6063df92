"""List and describe the ZFS pools of a node (PVE/API2/Disks/ZFS.pm)."""

from pvesim.core.call import Call
from pvesim.messages import ApiError, Row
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
        if name not in node.zfs_gone
    ]


def detail(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/disks/zfs/{name}``. Each pool has one disk."""
    name, node = call.params["name"], call.world.nodes[call.node]
    storage = call.world.storages.get(name)
    is_storage = storage and storage.type == "zfspool" and volumes.is_on_node(storage, call.node)
    if name in node.zfs_gone or (not is_storage and name not in node.zfs_health):
        raise ApiError(f"command '/sbin/zpool status -P {name}' failed: exit code 1")
    state, errors = node.zfs_health.get(name, "ONLINE"), node.zfs_errors.get(name, 0)
    counters: Row = {"state": state, "msg": "", "read": 0, "write": 0, "cksum": errors}
    repaired = node.zfs_counters.get(name, {})
    disk: Row = {**counters, **repaired, "name": "/dev/sdb1", "leaf": 1}
    root: Row = {**counters, "name": name, "leaf": 0, "children": [disk]}
    sections: list[Json] = [root]
    if name in node.zfs_spares:
        spare: Row = {"name": "/dev/sdc1", "state": node.zfs_spares[name], "msg": "", "leaf": 1}
        sections.append({"name": "spares", "msg": "", "leaf": 0, "children": [spare]})
        if spare["state"] == "INUSE":
            pair: list[Json] = [disk, {**counters, **spare, "state": "ONLINE"}]
            root["children"] = [{**counters, "name": "spare-0", "leaf": 0, "children": pair}]
    row: Row = {"name": name, "state": state, "leaf": 0, "children": sections}
    row["errors"] = "No known data errors"
    if name in node.zfs_scans:
        row["scan"] = f"{node.zfs_scans[name]} in progress since Sun Jan 11 00:24:01 2026"
    if errors:
        row["errors"] = f"{errors} data errors, use '-v' for a list"
        row["status"] = (
            "One or more devices has experienced an error resulting in data corruption. "
            " Applications may be affected."
        )
        row["action"] = (
            "Restore the file in question if possible.  Otherwise restore the entire pool from"
            " backup."
        )
    return row
