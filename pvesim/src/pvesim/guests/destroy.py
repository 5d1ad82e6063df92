"""Destroy guests: free their disks, then remove them from every configuration file.

It follows ``destroy_vm`` in ``PVE/API2/Qemu.pm`` (qemu-server) and ``PVE/API2/LXC.pm``
(pve-container). Without quorum this fails half-way: local disks are deleted, shared disks remain
because their storage needs a lock of the cluster, and the configuration file remains.
"""

from collections.abc import Iterator

from pvesim.backup import jobs as backup_jobs
from pvesim.core.call import Call, write
from pvesim.core.engine import World
from pvesim.core.state import Guest, Kind, Task, Volume, Worker
from pvesim.guests import drives, firewall_file
from pvesim.ha import rules as ha_rules
from pvesim.messages import ApiError, TaskError
from pvesim.replication import copies
from pvesim.storage import volumes


def check(call: Call, guest: Guest) -> None:
    """Refuse to destroy a guest that is protected, under HA or replicated."""
    name = _name(guest)
    if guest.config.get("protection") == "1":
        raise ApiError(f"can't remove {name} {guest.vmid} - protection mode enabled")
    if call.world.ha.of(guest.vmid) is not None and not call.flag("purge"):
        raise ApiError(
            f"unable to remove {name} {guest.vmid} - used in HA resources and purge parameter "
            f"not set."
        )
    if not call.flag("purge"):
        copies.refuse_if_any(call.world, guest.vmid)


def _name(guest: Guest) -> str:
    return "VM" if guest.kind is Kind.QEMU else "CT"


def carry_out(call: Call, task: Task, guest: Guest) -> Worker:
    """Destroy a stopped guest, in a worker that holds its lock.

    Raises:
        TaskError: a linked clone needs one of its disks, or there is no quorum.
    """
    world = call.world
    _refuse_used_base(call, guest)
    yield world.spec.timing.destroy_s
    for volume in [*_volumes(call, guest)]:
        yield from _free(world, task, guest, volume)
    guest.config = {"lock": "destroyed"}
    write(world, guest)
    if call.flag("purge"):
        _purge(world, task, guest)
    forget(world, guest.vmid)


def _refuse_used_base(call: Call, guest: Guest) -> None:
    """Refuse to destroy a template if linked clones need its disks."""
    for volume in volumes.of_guest(call.world, guest.vmid):
        if volumes.children(call.world, volume):
            raise TaskError(f"base volume '{volume.volid}' is still in use by linked cloned")


def referenced(guest: Guest) -> set[str | None]:
    """Return the ids of the volumes in a configuration file."""
    return {
        drives.parse(value, "file").get("file")
        for section in (guest.config, guest.pending, *guest.snapshots.values())
        for key, value in section.items()
        if drives.is_drive(key) or drives.is_mount(key) or key.startswith(("unused", "vmstate"))
    }


def _volumes(call: Call, guest: Guest) -> Iterator[Volume]:
    """Yield the volumes to delete: those in the configuration, or all if requested."""
    named = referenced(guest)
    for volume in volumes.of_guest(call.world, guest.vmid):
        is_here = not volume.node or volume.node == guest.node
        if is_here and (volume.volid in named or call.flag("destroy-unreferenced-disks")):
            yield volume


def _free(world: World, task: Task, guest: Guest, volume: Volume) -> Worker:
    """Free a volume.

    If that fails, the task of a VM continues and the task of a container fails.
    """
    try:
        yield from volumes.lock(world, task, volume.storage)
    except TaskError as error:
        if guest.kind is Kind.LXC:
            raise
        task.warn(f"Could not remove disk '{volume.volid}', check manually: {error}")
        return
    volumes.drop(world, volume)


def _purge(world: World, task: Task, guest: Guest) -> None:
    """Remove a guest from replication, backup jobs and HA."""
    name = _name(guest)
    task.say(f"purging {name} {guest.vmid} from related configurations..")
    for key in [key for key in world.replications if key.startswith(f"{guest.vmid}-")]:
        del world.replications[key]
    backup_jobs.remove_vmid(world, guest.vmid)
    service = world.ha.of(guest.vmid)
    if service is not None:
        world.ha.remove(service.sid)
        ha_rules.purge(world, service.sid)
        task.say(f"NOTE: removed {name} {guest.vmid} from HA resource configuration.")


def forget(world: World, vmid: int) -> None:
    """Remove a guest's configuration, permissions, firewall rules and pool membership.

    Its backups remain, and so do backup jobs that name it.
    """
    guest = world.guests.get(vmid)
    if guest is not None:
        world.forget(guest)
    world.access.acl = [entry for entry in world.access.acl if entry.path != f"/vms/{vmid}"]
    firewall_file.remove(world, vmid)
    pool = world.access.vm_pool.pop(vmid, None)
    if pool is not None:
        world.pools[pool].guests.discard(vmid)
    world.access.changed()
