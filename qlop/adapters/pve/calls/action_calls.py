"""Return the call of the PVE API that carries out an action."""

import re
from collections.abc import Mapping
from typing import assert_never

from qlop.adapters.pve.calls import balancer, files, objects, software, templates
from qlop.model.action import action as act
from qlop.model.action.action import Action, GuestAction
from qlop.model.action.traits import shuts_down_without_force
from qlop.model.action.verb import verb_of
from qlop.model.archives import backup_job
from qlop.model.guest import guest
from qlop.model.guest.device import pve_size
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, Upid, VmId
from qlop.ports import Method, PveCall, Scalar

_ALLOCATION = re.compile(r"(?:file=)?[^/:\s]+:(?:\d+(?:\.\d+)?|cloudinit)(?:,|$)")
"""``STORAGE:GIB`` allocates a new volume (``$NEW_DISK_RE``, PVE/QemuServer/Drive.pm)."""

_DISK_KEY = re.compile(r"(?:scsi|virtio|sata|ide|efidisk|tpmstate)\d+")


def call_for(action: Action) -> PveCall:  # noqa: C901, PLR0912 - one case for each action
    """Return the call that executes ``action``."""
    match action:
        case act.CreateGuest():
            return PveCall(
                method=Method.POST,
                route=f"/nodes/{{node}}/{action.kind.value}",
                at={"node": action.node},
                params={"vmid": action.vmid, **action.params},
            )
        case act.CloneGuest():
            return _clone(action)
        case act.RestoreGuest():
            return _restore(action)
        case act.DestroyGuest():
            # `destroy-unreferenced-disks` would also delete volumes that only have this VMID in
            # their name: volumes that somebody kept, or, on a storage shared with another
            # cluster, those of another guest. qlop deletes only the disks in the guest's
            # configuration. `purge` removes the guest from backup jobs, replication and HA.
            # Otherwise these would apply to the next guest with this VMID.
            params = {"purge": 1, "destroy-unreferenced-disks": 0}
            return _on_guest(action, Method.DELETE, "", params)
        case act.StopCopy():
            return _on_guest(action, Method.POST, "/status/stop", {})
        case act.MakeTemplate():
            return _on_guest(action, Method.POST, "/template", {})
        case act.DeleteCopy():
            # The VMID had no volumes before the restore. So all of them belong to the copy, also
            # those that an interrupted restore left without a configuration. This is known only
            # for VMs: a storage that has only containers lists no volume of an unused VMID.
            params = {"purge": 1, "destroy-unreferenced-disks": int(action.kind is GuestKind.VM)}
            return _on_guest(action, Method.DELETE, "", params)
        case act.ConfigureGuest():
            return _configure(action)
        case act.MarkForReplacement():
            written = {**action.writes, **_digest(action.digest)}
            return _on_guest(action, Method.PUT, "/config", written)
        case act.ReassignDisk():
            return _reassign(action)
        case act.MoveDisk():
            return _move(action)
        case act.DeleteOldDisk():
            # A large volume takes long to delete, and only a VM has a call with a task.
            method = Method.POST if action.kind is GuestKind.VM else Method.PUT
            deletion = {"delete": action.slot, **_digest(action.digest)}
            return _on_guest(action, method, "/config", deletion)
        case act.ResizeDisk():
            resized = {"disk": action.slot, "size": pve_size(action.size_bytes)}
            return _on_guest(action, Method.PUT, "/resize", resized | _digest(action.digest))
        case act.RegenerateCloudInit():
            assert action.kind is GuestKind.VM, "containers have no cloud-init drive"
            return _on_guest(action, Method.PUT, "/cloudinit", {})
        case act.AssignPool():
            # If the pool is part of the path, PVE does not find nested pools (PVE/API2/Pool.pm).
            moved = {"poolid": action.pool, "vms": str(action.vmid)}
            flag = "delete" if action.leaves else "allow-move"
            return PveCall(method=Method.PUT, route="/pools", params={**moved, flag: 1})
        case act.StartGuest() | act.ResumeGuest():
            return _on_guest(action, Method.POST, f"/status/{verb_of(action).value}", {})
        case act.ShutdownGuest():
            shutdown = {"timeout": action.grace_s, "forceStop": int(action.force_stop)}
            return _on_guest(action, Method.POST, "/status/shutdown", shutdown)
        case act.RebootGuest() | act.RestartGuest() if shuts_down_without_force(action):
            shutdown = {"timeout": action.grace_s, "forceStop": 0}
            return _on_guest(action, Method.POST, "/status/shutdown", shutdown)
        case act.RebootGuest() | act.RestartGuest():
            return _on_guest(action, Method.POST, "/status/reboot", {"timeout": action.grace_s})
        case act.ResetGuest():
            return _on_guest(action, Method.POST, "/status/reset", {})
        case act.CleanIdentity():
            return agent_exec(action.node, action.vmid, ("sh", "-c", templates.CLEAN))
        case act.SetServers():
            return agent_exec(action.node, action.vmid, balancer.write_command(action))
        case act.RestartUnit():
            return agent_exec(action.node, action.vmid, ("systemctl", "restart", action.unit))
        case act.WriteFile():
            return agent_exec(action.node, action.vmid, files.command_for(action))
        case (
            act.ProvisionGuest()
            | act.UpdatePackages()
            | act.CheckSoftware()
            | act.GrowFileSystems()
        ):
            command = software.upload_command(is_first=True, is_last=True)
            return agent_exec(action.node, action.vmid, command)
        case act.MigrateGuest():
            return _on_guest(action, Method.POST, "/migrate", _migration(action))
        case act.CreateSnapshot():
            memory = {"vmstate": 1} if action.memory and action.kind is GuestKind.VM else {}
            texts = {"snapname": action.snapshot, "description": action.description}
            return _on_guest(action, Method.POST, "/snapshot", {**texts, **memory})
        case act.DeleteSnapshot():
            route, name = "/snapshot/{snapname}", action.snapshot
            force: dict[str, Scalar] = {"force": 1} if action.force else {}
            return _on_guest(action, Method.DELETE, route, force, snapname=name)
        case act.RollbackSnapshot():
            route, name = "/snapshot/{snapname}/rollback", action.snapshot
            start = {"start": int(action.start)}
            return _on_guest(action, Method.POST, route, start, snapname=name)
        case act.BackUpGuest():
            return _backup(action)
        case act.DeleteBackup():
            return _on_backup(action, Method.DELETE, {})
        case act.ProtectBackup():
            return _on_backup(action, Method.PUT, {"protected": int(action.protected)})
        case act.AddObject() | act.EditObject() | act.RemoveObject():
            return objects.call_for(action)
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


def _clone(action: act.CloneGuest) -> PveCall:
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
    if action.format is not None:
        params["format"] = action.format
    return _on_guest(action, Method.POST, "/clone", params, vmid=action.source)


def _backup(action: act.BackUpGuest) -> PveCall:
    """Return the call that makes a backup.

    Without ``prune-backups`` PVE applies only the retention of the storage. To send another one
    requires a privilege that not every token has.
    """
    params: dict[str, Scalar] = {
        "vmid": str(action.vmid),
        "storage": action.storage,
        "mode": action.mode.value,
        "compress": "zstd",
        "notes-template": action.notes,
    }
    if action.older is act.OlderBackups.KEEP:
        params[backup_job.PRUNE] = backup_job.KEEP_ALL
    elif action.older is act.OlderBackups.KEEP_OR_FAIL:
        params[backup_job.REMOVE] = 0
    route = "/nodes/{node}/vzdump"
    return PveCall(method=Method.POST, route=route, at={"node": action.node}, params=params)


def _on_backup(
    action: act.DeleteBackup | act.ProtectBackup, method: Method, params: Mapping[str, Scalar]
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


def _restore(action: act.RestoreGuest) -> PveCall:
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


def _move(action: act.MoveDisk) -> PveCall:
    """Return the call that moves a disk to another storage.

    It never has ``delete``: PVE can report OK for a container whose copy did not fit.
    """
    params: dict[str, Scalar] = {"storage": action.storage, **_digest(action.digest)}
    if action.kind is GuestKind.CONTAINER:
        return _on_guest(action, Method.POST, "/move_volume", params | {"volume": action.slot})
    params |= {"disk": action.slot, "format": action.format}
    return _on_guest(action, Method.POST, "/move_disk", params)


def _reassign(action: act.ReassignDisk) -> PveCall:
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


def _needs_revert(action: act.ConfigureGuest, key: str) -> bool:
    """Return whether a write of the running value would leave a pending change.

    PVE compares the texts, and has its own order of properties. The deletion of a container's option
    keeps its pending value (``update_pct_config``).
    """
    if key in action.delete:
        return action.kind is GuestKind.CONTAINER
    # For these, ``revert`` would drop the variables of others, need root, or do nothing.
    return "," in action.set[key] and not key.startswith(("env", "features", "ipconfig"))


def _configure(action: act.ConfigureGuest) -> PveCall:
    """Return the call that changes a configuration. It is synchronous unless that could be slow.

    PUT answers after the change, and with its errors. Containers have only PUT. For VMs, POST
    starts a task (``update_vm_async``, PVE/API2/Qemu.pm). It is used to allocate a volume or to
    import an image. That can take minutes, but pveproxy ends a PUT after 30 s, without an answer.
    """
    reverted = [key for key in action.discards if _needs_revert(action, key)]
    params: dict[str, Scalar] = {
        key: one for key, one in action.set.items() if key not in reverted
    }
    if reverted:
        params["revert"] = ",".join(reverted)
    if deleted := [key for key in action.delete if key not in reverted]:
        params["delete"] = ",".join(deleted)
    params |= _digest(action.digest)
    allocates = action.kind is GuestKind.VM and any(
        _DISK_KEY.fullmatch(key) and (_ALLOCATION.match(value) or "import-from=" in value)
        for key, value in action.set.items()
    )
    return _on_guest(action, Method.POST if allocates else Method.PUT, "/config", params)


def _digest(digest: str) -> dict[str, str]:
    """Return the parameter that makes PVE refuse a write if the configuration has changed."""
    return {"digest": digest} if digest else {}


def _migration(action: act.MigrateGuest) -> Mapping[str, Scalar]:
    params: dict[str, Scalar] = {"target": action.target}
    if action.mode is guest.MigrationMode.RESTART:
        params |= {"restart": 1, "timeout": action.grace_s}
    if action.mode is guest.MigrationMode.ONLINE:
        params["online"] = 1
        # Only running VMs need this (`scan_local_volumes`, PVE/QemuMigrate.pm). Stopped VMs and
        # containers always take their local disks along. Without `targetstorage`, each volume goes
        # to the storage with the same name.
        if action.with_local_disks:
            params["with-local-disks"] = 1
        if action.with_conntrack:
            params["with-conntrack-state"] = 1
    return params


def agent_exec(node: NodeName, vmid: VmId, command: tuple[str, ...], stdin: str = "") -> PveCall:
    """Start a program in a VM through its guest agent. The answer has its process id."""
    return PveCall(
        method=Method.POST,
        route="/nodes/{node}/qemu/{vmid}/agent/exec",
        at={"node": node, "vmid": vmid},
        params={"input-data": stdin} if stdin else {},
        arrays={"command": command},
    )


def stop_task(node: NodeName, upid: Upid) -> PveCall:
    """Return the call that stops a task. A token may stop its own tasks."""
    at = {"node": node, "upid": upid}
    return PveCall(method=Method.DELETE, route="/nodes/{node}/tasks/{upid}", at=at)
