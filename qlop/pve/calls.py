"""Return the call of the PVE API for each action and each read.

Pure: a call depends only on its action. Paths, parameter names and types are valid for PVE 8.2 to
9.2 (``docs/compatibility.md``).
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import assert_never

from qlop.model.action.action import (
    Action,
    AddObject,
    AssignPool,
    BackUpGuest,
    CheckSoftware,
    CloneGuest,
    ConfigureGuest,
    CreateGuest,
    CreateSnapshot,
    DeleteBackup,
    DeleteCopy,
    DeleteSnapshot,
    DestroyGuest,
    EditObject,
    GuestAction,
    MarkForReplacement,
    MigrateGuest,
    MigrationMode,
    ProtectBackup,
    ProvisionGuest,
    ReassignDisk,
    RebootGuest,
    RegenerateCloudInit,
    RemoveObject,
    ResetGuest,
    ResizeDisk,
    RestartGuest,
    RestartUnit,
    RestoreGuest,
    ResumeGuest,
    RollbackSnapshot,
    SetServers,
    ShutdownGuest,
    StartGuest,
    StopCopy,
    UpdatePackages,
    WriteFile,
    verb_of,
)
from qlop.model.guest.device import pve_size
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, StorageId, Upid, VmId
from qlop.model.observed.archive import PruneRequest
from qlop.ports import Method, PveCall, Scalar
from qlop.pve import file_script, object_calls, run_scripts
from qlop.pve.traffic import haproxy_socket

LOG_LINES = 200
"""The number of lines in one read of the cluster's log. PVE keeps a few thousand."""

_ALLOCATION = re.compile(r"(?:file=)?[^/:\s]+:(?:\d+(?:\.\d+)?|cloudinit)(?:,|$)")
"""``STORAGE:GIB`` allocates a new volume (``$NEW_DISK_RE``, PVE/QemuServer/Drive.pm)."""

_DISK_KEY = re.compile(r"(?:scsi|virtio|sata|ide|efidisk|tpmstate)\d+")


def call_for(action: Action) -> PveCall:  # noqa: C901, PLR0912 - one case for each action
    """Return the call that executes ``action``."""
    match action:
        case CreateGuest():
            return PveCall(
                method=Method.POST,
                route=f"/nodes/{{node}}/{action.kind.value}",
                at={"node": action.node},
                params={"vmid": action.vmid, **action.params},
            )
        case CloneGuest():
            return _clone(action)
        case RestoreGuest():
            return _restore(action)
        case DestroyGuest():
            # `destroy-unreferenced-disks` would also delete volumes that only have this VMID in
            # their name: volumes that somebody kept, or, on a storage shared with another
            # cluster, those of another guest. qlop deletes only the disks in the guest's
            # configuration. `purge` removes the guest from backup jobs, replication and HA.
            # Otherwise these would apply to the next guest with this VMID.
            params = {"purge": 1, "destroy-unreferenced-disks": 0}
            return _on_guest(action, Method.DELETE, "", params)
        case StopCopy():
            return _on_guest(action, Method.POST, "/status/stop", {})
        case DeleteCopy():
            # The VMID had no volumes before the restore. So all of them belong to the copy, also
            # those that an interrupted restore left without a configuration.
            params = {"purge": 1, "destroy-unreferenced-disks": 1}
            return _on_guest(action, Method.DELETE, "", params)
        case ConfigureGuest():
            return _configure(action)
        case MarkForReplacement():
            written = {**action.writes, **_digest(action.digest)}
            return _on_guest(action, Method.PUT, "/config", written)
        case ReassignDisk():
            return _reassign(action)
        case ResizeDisk():
            resized = {"disk": action.slot, "size": pve_size(action.size_bytes)}
            return _on_guest(action, Method.PUT, "/resize", resized | _digest(action.digest))
        case RegenerateCloudInit():
            assert action.kind is GuestKind.VM, "containers have no cloud-init drive"
            return _on_guest(action, Method.PUT, "/cloudinit", {})
        case AssignPool():
            # If the pool is part of the path, PVE does not find nested pools (PVE/API2/Pool.pm).
            moved = {"poolid": action.pool, "vms": str(action.vmid)}
            return PveCall(method=Method.PUT, route="/pools", params={**moved, "allow-move": 1})
        case StartGuest() | ResumeGuest():
            return _on_guest(action, Method.POST, f"/status/{verb_of(action).value}", {})
        case ShutdownGuest():
            shutdown = {"timeout": action.grace_s, "forceStop": int(action.force_stop)}
            return _on_guest(action, Method.POST, "/status/shutdown", shutdown)
        case RebootGuest() | RestartGuest():
            return _on_guest(action, Method.POST, "/status/reboot", {"timeout": action.grace_s})
        case ResetGuest():
            return _on_guest(action, Method.POST, "/status/reset", {})
        case SetServers():
            return agent_exec(action.node, action.vmid, haproxy_socket.write_command(action))
        case RestartUnit():
            return agent_exec(action.node, action.vmid, ("systemctl", "restart", action.unit))
        case WriteFile():
            return agent_exec(action.node, action.vmid, file_script.command_for(action))
        case ProvisionGuest() | UpdatePackages() | CheckSoftware():
            command = run_scripts.upload_command(is_first=True, is_last=True)
            return agent_exec(action.node, action.vmid, command)
        case MigrateGuest():
            return _on_guest(action, Method.POST, "/migrate", _migration(action))
        case CreateSnapshot():
            memory = {"vmstate": 1} if action.memory and action.kind is GuestKind.VM else {}
            texts = {"snapname": action.snapshot, "description": action.description}
            return _on_guest(action, Method.POST, "/snapshot", {**texts, **memory})
        case DeleteSnapshot():
            route, name = "/snapshot/{snapname}", action.snapshot
            force: dict[str, Scalar] = {"force": 1} if action.force else {}
            return _on_guest(action, Method.DELETE, route, force, snapname=name)
        case RollbackSnapshot():
            route, name = "/snapshot/{snapname}/rollback", action.snapshot
            start = {"start": int(action.start)}
            return _on_guest(action, Method.POST, route, start, snapname=name)
        case BackUpGuest():
            return _backup(action)
        case DeleteBackup():
            return _on_backup(action, Method.DELETE, {})
        case ProtectBackup():
            return _on_backup(action, Method.PUT, {"protected": int(action.protected)})
        case AddObject() | EditObject() | RemoveObject():
            return object_calls.call_for(action)
        case _ as never:
            assert_never(never)


def _on_guest(
    action: GuestAction,
    method: Method,
    suffix: str,
    params: Mapping[str, Scalar],
    **at: str | int,
) -> PveCall:
    """Return a call whose path begins with the guest of ``action``, unless ``at`` replaces it."""
    return PveCall(
        method=method,
        route=f"/nodes/{{node}}/{action.kind.value}/{{vmid}}{suffix}",
        at={"node": action.node, "vmid": action.vmid, **at},
        params=params,
    )


def _clone(action: CloneGuest) -> PveCall:
    name = "name" if action.kind is GuestKind.VM else "hostname"
    params: dict[str, Scalar] = {
        "newid": action.vmid,
        "full": int(action.full),
        name: action.name,
        "description": action.description,
    }
    if action.target != action.node:
        params["target"] = action.target
    if action.storage is not None:
        params["storage"] = action.storage
    if action.pool is not None:
        params["pool"] = action.pool
    return _on_guest(action, Method.POST, "/clone", params, vmid=action.source)


def _backup(action: BackUpGuest) -> PveCall:
    """Return the call that makes a backup.

    Without ``prune-backups`` PVE applies only the retention of the storage. To send another one
    requires a privilege that qlop does not need otherwise.
    """
    params: dict[str, Scalar] = {
        "vmid": str(action.vmid),
        "storage": action.storage,
        "mode": action.mode.value,
        "compress": "zstd",
        "notes-template": action.notes,
    }
    route = "/nodes/{node}/vzdump"
    return PveCall(method=Method.POST, route=route, at={"node": action.node}, params=params)


def without_pruning(backup: PveCall) -> PveCall:
    """Return the call of a backup that ignores the retention of its storage."""
    return replace(backup, params={**backup.params, "remove": 0})


def _on_backup(
    action: DeleteBackup | ProtectBackup, method: Method, params: Mapping[str, Scalar]
) -> PveCall:
    return PveCall(
        method=method,
        route="/nodes/{node}/storage/{storage}/content/{volume}",
        at={
            "node": action.holder,
            "storage": action.volume.partition(":")[0],
            "volume": action.volume,
        },
        params=params,
    )


def _restore(action: RestoreGuest) -> PveCall:
    """Return the call that creates a guest from a backup.

    ``unique`` is never sent. For a container it would ignore the given networks
    (``sanitize_and_merge_config`` in PVE/LXC/Create.pm). For a VM the given options do the same.
    """
    params: dict[str, Scalar] = {"vmid": action.vmid, **action.params}
    if action.kind is GuestKind.VM:
        params["archive"] = action.volume
    else:
        params |= {"ostemplate": action.volume, "restore": 1}
    if action.storage is not None:
        params["storage"] = action.storage
    if action.over_remains:
        params["force"] = 1
    return PveCall(
        method=Method.POST,
        route=f"/nodes/{{node}}/{action.kind.value}",
        at={"node": action.node},
        params=params,
    )


def _reassign(action: ReassignDisk) -> PveCall:
    """Return the call that gives a disk to another guest, in the slot with the same name.

    PVE renames the volume, and moves it from one configuration to the other (``move_vm_disk`` in
    PVE/API2/Qemu.pm, ``move_volume`` in PVE/API2/LXC.pm). It refuses this if the old guest runs,
    if a guest is locked, or if the new guest already uses the slot.
    """
    noun, path = ("disk", "/move_disk")
    if action.kind is GuestKind.CONTAINER:
        noun, path = ("volume", "/move_volume")
    params: dict[str, Scalar] = {
        noun: action.slot,
        "target-vmid": action.successor,
        f"target-{noun}": action.slot,
        **_digest(action.digest),
    }
    return _on_guest(action, Method.POST, path, params)


def _configure(action: ConfigureGuest) -> PveCall:
    """Return the call that changes a configuration. It is synchronous unless that could be slow.

    PUT answers after the change, and with its errors. Containers have only PUT. For VMs, POST
    starts a task (``update_vm_async``, PVE/API2/Qemu.pm). It is used to allocate a volume or to
    import an image. That can take minutes, but pveproxy ends a PUT after 30 s, without an answer.
    """
    params: dict[str, Scalar] = dict(action.set)
    if action.delete:
        params["delete"] = ",".join(action.delete)
    params |= _digest(action.digest)
    allocates = action.kind is GuestKind.VM and any(
        _DISK_KEY.fullmatch(key) and (_ALLOCATION.match(value) or "import-from=" in value)
        for key, value in action.set.items()
    )
    return _on_guest(action, Method.POST if allocates else Method.PUT, "/config", params)


def _digest(digest: str) -> dict[str, str]:
    """Return the parameter that makes PVE refuse a write if the configuration has changed."""
    return {"digest": digest} if digest else {}


def _migration(action: MigrateGuest) -> Mapping[str, Scalar]:
    params: dict[str, Scalar] = {"target": action.target}
    if action.mode is MigrationMode.RESTART:
        params |= {"restart": 1, "timeout": action.grace_s}
    if action.mode is MigrationMode.ONLINE:
        params["online"] = 1
        # Only running VMs need this (`scan_local_volumes`, PVE/QemuMigrate.pm). Stopped VMs and
        # containers always take their local disks along. Without `targetstorage`, each volume goes
        # to the storage with the same name.
        if action.with_local_disks:
            params["with-local-disks"] = 1
        if action.with_conntrack:
            params["with-conntrack-state"] = 1
    return params


def _read(route: str, at: Mapping[str, str | int] | None = None, **params: Scalar) -> PveCall:
    return PveCall(method=Method.GET, route=route, at=at or {}, params=params)


def version() -> PveCall:
    """Read the version of the node that answers."""
    return _read("/version")


def permissions() -> PveCall:
    """Read the privileges of the token, by path."""
    return _read("/access/permissions")


def guest_permissions(account: str, vmid: VmId) -> PveCall:
    """Read the privileges of a user or token on a guest."""
    return _read("/access/permissions", userid=account, path=f"/vms/{vmid}")


def accounts() -> PveCall:
    """Read the users with their API tokens."""
    return _read("/access/users", full=1)


def resources() -> PveCall:
    """Read the list of all guests, nodes and storages."""
    return _read("/cluster/resources")


def cluster_status() -> PveCall:
    """Read whether the cluster has a quorum, and which nodes are online."""
    return _read("/cluster/status")


def cluster_tasks() -> PveCall:
    """Read the recent tasks of all nodes."""
    return _read("/cluster/tasks")


def cluster_log(lines: int = LOG_LINES) -> PveCall:
    """Read the newest lines of the cluster's log."""
    return _read("/cluster/log", max=lines)


def guest_config(kind: GuestKind, node: NodeName, vmid: VmId) -> PveCall:
    """Read a guest's configuration as it will be after the pending changes."""
    return _guest_read(kind, node, vmid, "config")


def guest_pending(kind: GuestKind, node: NodeName, vmid: VmId) -> PveCall:
    """Read the current and the pending value of each option of a guest."""
    return _guest_read(kind, node, vmid, "pending")


def guest_status(kind: GuestKind, node: NodeName, vmid: VmId) -> PveCall:
    """Read a guest's status from its node. It is newer than the one in the list of guests."""
    return _guest_read(kind, node, vmid, "status/current")


def guest_snapshots(kind: GuestKind, node: NodeName, vmid: VmId) -> PveCall:
    """Read a guest's snapshots."""
    return _guest_read(kind, node, vmid, "snapshot")


def _guest_read(kind: GuestKind, node: NodeName, vmid: VmId, path: str) -> PveCall:
    return _read(f"/nodes/{{node}}/{kind.value}/{{vmid}}/{path}", {"node": node, "vmid": vmid})


def agent_info(node: NodeName, vmid: VmId) -> PveCall:
    """Read the version and commands of a VM's guest agent, to see whether it answers.

    It answers this even while a backup has frozen the file systems. ``ping`` would be a POST.
    """
    return _guest_read(GuestKind.VM, node, vmid, "agent/info")


def agent_file_systems(node: NodeName, vmid: VmId) -> PveCall:
    """Read the sizes of the file systems in a VM from its guest agent."""
    return _guest_read(GuestKind.VM, node, vmid, "agent/get-fsinfo")


def guest_history(kind: GuestKind, node: NodeName, vmid: VmId, period: str) -> PveCall:
    """Read the usage of a guest during the last hour, day, week, month or year."""
    at: dict[str, str | int] = {"node": node, "vmid": vmid}
    return _read(f"/nodes/{{node}}/{kind.value}/{{vmid}}/rrddata", at, timeframe=period)


def storage_history(node: NodeName, storage: StorageId) -> PveCall:
    """Read the used space of a storage during the last week."""
    at = {"node": node, "storage": storage}
    return _read("/nodes/{node}/storage/{storage}/rrddata", at, timeframe="week")


def agent_file(node: NodeName, vmid: VmId, path: str) -> PveCall:
    """Read a file in a VM through its guest agent."""
    route = "/nodes/{node}/qemu/{vmid}/agent/file-read"
    return _read(route, {"node": node, "vmid": vmid}, file=path)


def agent_exec(node: NodeName, vmid: VmId, command: tuple[str, ...], stdin: str = "") -> PveCall:
    """Start a program in a VM through its guest agent. The answer has its process id."""
    return PveCall(
        method=Method.POST,
        route="/nodes/{node}/qemu/{vmid}/agent/exec",
        at={"node": node, "vmid": vmid},
        params={"input-data": stdin} if stdin else {},
        arrays={"command": command},
    )


def agent_exec_status(node: NodeName, vmid: VmId, pid: int) -> PveCall:
    """Read whether a program in a VM has ended. PVE returns its result only once."""
    return _read(
        "/nodes/{node}/qemu/{vmid}/agent/exec-status", {"node": node, "vmid": vmid}, pid=pid
    )


def guest_interfaces(kind: GuestKind, node: NodeName, vmid: VmId) -> PveCall:
    """Read the network interfaces of a running guest. For a VM, its agent answers."""
    path = "agent/network-get-interfaces" if kind is GuestKind.VM else "interfaces"
    return _guest_read(kind, node, vmid, path)


def task_status(node: NodeName, upid: Upid) -> PveCall:
    """Read whether a task runs, and its exit status."""
    return _read("/nodes/{node}/tasks/{upid}/status", {"node": node, "upid": upid})


def task_log(node: NodeName, upid: Upid, *, limit: int) -> PveCall:
    """Read the first ``limit`` lines of a task's log."""
    return _read("/nodes/{node}/tasks/{upid}/log", {"node": node, "upid": upid}, limit=limit)


def node_tasks(node: NodeName, vmid: VmId, *, limit: int = 50) -> PveCall:
    """Read the newest tasks of a guest on one node, including running ones."""
    return _read("/nodes/{node}/tasks", {"node": node}, vmid=vmid, limit=limit, source="all")


def guest_backups(node: NodeName, storage: StorageId, vmid: VmId) -> PveCall:
    """Read the backups of a guest on a storage."""
    return _read(
        "/nodes/{node}/storage/{storage}/content",
        {"node": node, "storage": storage},
        content="backup",
        vmid=vmid,
    )


def storage_backups(node: NodeName, storage: StorageId) -> PveCall:
    """Read the backups of all guests on a storage."""
    place = {"node": node, "storage": storage}
    return _read("/nodes/{node}/storage/{storage}/content", place, content="backup")


def prune_preview(node: NodeName, asked: PruneRequest) -> PveCall:
    """Read which backups of a guest would be deleted. This changes nothing."""
    return _read(
        "/nodes/{node}/storage/{storage}/prunebackups",
        {"node": node, "storage": asked.storage},
        vmid=asked.vmid,
        type=asked.kind.value,
        **{"prune-backups": asked.keep},
    )


def storages() -> PveCall:
    """Read the settings of all storages that the token may see."""
    return _read("/storage")


def node_time(node: NodeName) -> PveCall:
    """Read the time and the time zone of a node."""
    return _read("/nodes/{node}/time", {"node": node})


def node_certificates(node: NodeName) -> PveCall:
    """Read the CA of the cluster, and the certificates of a node."""
    return _read("/nodes/{node}/certificates/info", {"node": node})


def storage_volumes(node: NodeName, storage: StorageId) -> PveCall:
    """Read all volumes on a storage."""
    return _read("/nodes/{node}/storage/{storage}/content", {"node": node, "storage": storage})


def backup_jobs() -> PveCall:
    """Read the backup jobs."""
    return _read("/cluster/backup")


def backup_config(node: NodeName, volume: str) -> PveCall:
    """Read the guest configuration in a backup."""
    return _read("/nodes/{node}/vzdump/extractconfig", {"node": node}, volume=volume)


def user_tasks(node: NodeName, user: str, *, limit: int = 1000) -> PveCall:
    """Read the newest tasks of a user and of the user's tokens on one node.

    The filter must not contain the token (``node_tasks`` in PVE/API2/Tasks.pm).
    """
    name = user.partition("!")[0]
    return _read("/nodes/{node}/tasks", {"node": node}, userfilter=name, limit=limit, source="all")


def node_bridges(node: NodeName) -> PveCall:
    """Read the bridges and virtual networks of a node that the token may use."""
    return _read("/nodes/{node}/network", {"node": node}, type="any_bridge")
