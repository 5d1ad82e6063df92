"""Remove old backups by a retention policy, or show which ones it would remove.

It follows ``PVE/API2/Storage/PruneBackups.pm`` and ``prune_backups`` in ``PVE/Storage.pm``.
"""

from pvesim.backup import archives
from pvesim.core.call import Call, Handlers
from pvesim.core.engine import World
from pvesim.core.state import Kind, Storage, Task, Volume, Worker
from pvesim.guests import drives
from pvesim.messages import ApiError, TaskError
from pvesim.outside import Json
from pvesim.storage import pbs, volumes

_ACTIVATE_S = 0.3
"""Time to activate the storage. Every pruning takes at least this long."""


def policy(call: Call, storage: Storage) -> dict[str, str]:
    """Return the retention policy of the call, or else of the storage."""
    retention = call.text("prune-backups", storage.options.get("prune-backups", "keep-all=1"))
    return drives.parse(retention, "keep-all")


def archives_of(world: World, storage: Storage, node: str, vmid: int, kind: str) -> list[Volume]:
    """Return the backups of a guest of one kind on a storage."""
    return [
        volume
        for volume in world.volumes.values()
        if (volume.storage, volume.node) == (storage.name, volumes.place(storage, node))
        and (volume.content, volume.vmid) == ("backup", vmid)
        and volume.saved_kind.value == kind
    ]


REFUSED = "error pruning backups - check log"
"""The error if a Proxmox Backup Server refuses. Only the log has the reason."""


def check_allowed(task: Task, storage: Storage, backup: Volume) -> None:
    """Fail if the backup server does not let its user prune the backups of a guest."""
    group = pbs.group_of(backup.name)
    if refusal := pbs.prune_refusal(storage, group):
        task.say(f"ERROR: prune '{group}': {refusal}")
        raise TaskError(REFUSED)


def _marks(call: Call) -> list[tuple[str, Volume]]:
    """Return the backups on the storage, each with what pruning does to it."""
    world, name = call.world, call.params["storage"]
    storage = volumes.config_of(world, name)
    if "backup" not in storage.content:
        raise ApiError(f"storage '{name}' does not support backups")
    if not {"prune-backups"} & {*call.params, *storage.options}:
        raise ApiError(f"no prune-backups options configured for storage '{name}'")
    storage = volumes.on_node(world, name, call.node)
    wanted_policy = policy(call, storage)
    groups: dict[tuple[int | None, Kind], list[Volume]] = {}
    for volume in world.volumes.values():
        is_here = (volume.storage, volume.node) == (name, volumes.place(storage, call.node))
        is_seen = is_here and (_is_one_group(call) or not pbs.is_hidden(storage, volume))
        if is_seen and volume.content == "backup" and volume.vmid is not None:
            groups.setdefault((volume.vmid, volume.saved_kind), []).append(volume)
    marked: list[tuple[str, Volume]] = []
    for (vmid, kind), found in groups.items():
        if (call.text("vmid", str(vmid)), call.text("type", kind.value)) == (
            str(vmid),
            kind.value,
        ):
            marks = archives.marks(found, wanted_policy)
            marked += [(marks[volume.volid], volume) for volume in found]
    return sorted(marked, key=lambda pair: (pair[1].vmid or 0, pair[1].ctime))


def _is_one_group(call: Call) -> bool:
    """Return whether PVE asks a backup server for one group, without listing the backups first."""
    return {"vmid", "type"} <= call.params.keys()


def _demand_pruning(call: Call) -> None:
    """Refuse a caller who may not delete these backups (``assert_prune_permission``)."""
    vmid, path = call.text("vmid"), f"/storage/{call.params['storage']}"
    if not vmid:
        call.demand(path, "Datastore.Allocate")
    elif not call.may(path, "Datastore.Allocate"):
        call.demand(path, "Datastore.AllocateSpace")
        call.demand(f"/vms/{vmid}", "VM.Backup")


def prune_preview(call: Call) -> Json:
    """Answer ``GET …/prunebackups`` with what a pruning would do."""
    if call.world.nodes[call.node].release >= (9, 3):  # pve-storage 9.1.16
        _demand_pruning(call)
    marked = _marks(call)
    storage = call.world.storages[call.params["storage"]]
    groups = {pbs.group_of(one.name) for _, one in marked} | (
        {""} if _is_one_group(call) else set()
    )
    if any(pbs.prune_refusal(storage, group) for group in groups):
        raise ApiError(REFUSED)
    return [
        {
            "volid": volume.volid,
            "ctime": volume.ctime,
            "type": volume.saved_kind.value,
            "vmid": volume.vmid
            if archives.has_usual_name(volume) and not storage.is_pbs
            else str(volume.vmid),
            "mark": mark,
        }
        for mark, volume in marked
    ]


def prune(call: Call) -> Json:
    """Answer ``DELETE …/prunebackups``."""
    vmid, storage = call.text("vmid"), call.params["storage"]
    _demand_pruning(call)
    subject = f"{vmid}@{storage}" if vmid else storage
    return call.fork("prunebackups", subject, lambda task: _prune(call, task))


def _prune(call: Call, task: Task) -> Worker:
    yield _ACTIVATE_S
    for mark, volume in _marks(call):
        check_allowed(task, call.world.storages[volume.storage], volume)
        if mark == "remove":
            task.say(f"removing backup {volume.volid}")
            pbs.remove(call.world, volume)
            yield 0.2


_PRUNE = "/nodes/{node}/storage/{storage}/prunebackups"

HANDLERS: Handlers = {f"GET {_PRUNE}": prune_preview, f"DELETE {_PRUNE}": prune}
