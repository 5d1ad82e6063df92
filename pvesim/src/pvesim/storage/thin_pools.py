"""Simulate the pools of LVM-thin: their metadata, and what LVM refuses when they are full.

It follows ``PVE/Storage/LvmThinPlugin.pm`` and ``PVE/API2/Disks/LVMThin.pm``.
"""

from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.core.state import Storage, Task, Volume
from pvesim.guests import drives
from pvesim.messages import ScriptError, TaskError
from pvesim.outside import Json
from pvesim.storage import volumes


def listing(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/disks/lvmthin``."""
    rows: list[Json] = []
    for _, storage in sorted(call.world.storages.items()):
        if storage.type != "lvmthin" or not volumes.is_on_node(storage, call.node):
            continue
        rows.append(
            {
                "lv": storage.thin_pool,
                "vg": storage.volume_group,
                "lv_type": "t",
                "lv_state": "c" if call.node in storage.metadata_damaged_on else "a",
                "ctime": str(int(call.world.started_at)),
                "lv_size": storage.total_bytes,
                "used": min(storage.total_bytes, volumes.used_bytes(storage, call.node)),
                "metadata_size": storage.metadata_bytes,
                "metadata_used": storage.metadata_used(call.node),
            }
        )
    return rows


def check_snapshot(world: World, volume: Volume, name: str) -> None:
    """Refuse a snapshot on a full pool. It is a thin volume like any other.

    Raises:
        TaskError: the pool is full.
    """
    storage = world.storages[volume.storage]
    if storage.type == "lvmthin" and volumes.is_full(storage, volume.node):
        snapshot = _snapshot_path(storage, volume, name)
        raise TaskError(f"lvcreate snapshot '{snapshot}' error: {volumes.thin_refusal(storage)}")


def check_rollback(world: World, task: Task, volid: str, node: str, name: str) -> None:
    """Lose a volume on a full pool: PVE removes it before it creates it from the snapshot.

    Raises:
        TaskError: the volume is lost, now or since an earlier rollback.
    """
    storage = world.storages.get(volid.partition(":")[0])
    if storage is None or storage.type != "lvmthin":
        return
    volume = volumes.find(world, volid, node)
    if volume is None:
        path = f"{storage.volume_group}/{volid.partition(':')[2]}"
        raise TaskError(f"lvremove '{path}' error:   Failed to find logical volume \"{path}\"")
    if not volumes.is_full(storage, node):
        return
    task.say(f'  Logical volume "{volume.name}" successfully removed.')
    volumes.drop(world, volume)
    storage.only_in_snapshots[volid, node] = volume
    storage.fill_bytes[node] = storage.fill_bytes.get(node, 0) + volume.taken_bytes
    snapshot = _snapshot_path(storage, volume, name)
    raise TaskError(f"lvm rollback '{snapshot}' error: {volumes.thin_refusal(storage)}")


def run_lvm(world: World, node: str, words: list[str]) -> None:
    """Run the ``lvcreate`` that brings a lost volume back, or enlarge or repair a pool.

    Raises:
        ScriptError: the command is unknown, or LVM refuses it.
    """
    match words:
        case ["lvcreate", "-kn", "-n", name, "-s", snapshot]:
            _create_from_snapshot(world, node, name, snapshot)
        case ["lvextend", "-L", size, pool] if size.startswith("+"):
            _storage_of(world, pool).total_bytes += drives.size_bytes(size[1:])
        case ["lvextend", "--poolmetadatasize", size, pool] if size.startswith("+"):
            _storage_of(world, pool).metadata_bytes += drives.size_bytes(size[1:])
        case ["lvconvert", "--repair", pool]:
            _storage_of(world, pool).metadata_damaged_on.discard(node)
        case _:
            raise ScriptError(f"'{' '.join(words)}' is unknown. See 'help'.")


def _storage_of(world: World, pool: str) -> Storage:
    for storage in world.storages.values():
        if storage.type == "lvmthin" and pool == f"{storage.volume_group}/{storage.thin_pool}":
            return storage
    raise ScriptError(f"Logical volume {pool} not found.")


def _create_from_snapshot(world: World, node: str, name: str, path: str) -> None:
    for storage in world.storages.values():
        key = f"{storage.name}:{name}", node
        volume = storage.only_in_snapshots.get(key)
        snapshot = path.removeprefix(f"{storage.volume_group}/snap_{name}_")
        if volume is None or snapshot == path or snapshot not in volume.snapshots:
            continue
        if volumes.is_full(storage, node):
            raise ScriptError(volumes.thin_refusal(storage).strip())
        del storage.only_in_snapshots[key]
        storage.fill_bytes[node] = max(0, storage.fill_bytes.get(node, 0) - volume.taken_bytes)
        volume.software = volume.snapshots[snapshot]
        volumes.add(world, volume)
        return
    raise ScriptError(f"lvcreate: no lost volume {name} has the snapshot {path} on {node}.")


def _snapshot_path(storage: Storage, volume: Volume, name: str) -> str:
    return f"{storage.volume_group}/snap_{volume.name}_{name}"
