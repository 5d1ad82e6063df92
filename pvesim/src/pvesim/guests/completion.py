"""Finish the creation of a guest: add it to its pool, turn it into a template, start it, manage it.

It follows the ends of ``create_vm`` in ``PVE/API2/Qemu.pm`` and ``PVE/API2/LXC.pm``.
"""

from dataclasses import replace

from pvesim.core.call import Call, write
from pvesim.core.engine import guest_lock
from pvesim.core.state import Guest, Kind, Task
from pvesim.guests import drives, power
from pvesim.ha import requests
from pvesim.messages import TaskError
from pvesim.storage import volumes


def check(call: Call, pool: str) -> None:
    """Refuse to start the guest or to add it to HA without the privileges."""
    if call.flag("ha-managed"):
        call.demand("/", "Sys.Console")
    may_start = pool and call.may(f"/pool/{pool}", "VM.PowerMgmt")
    if call.flag("start") and call.kind is Kind.QEMU and not may_start:
        call.demand(f"/vms/{call.vmid}", "VM.PowerMgmt")


def complete(call: Call, task: Task, guest: Guest) -> None:
    """Add the guest to its pool, start it and add it to HA. An error is only a warning."""
    world = call.world
    call.join_pool(guest.vmid)
    world.release_lock(task, guest_lock(guest.vmid))
    if call.flag("start"):
        task.say("Execute autostart")
        try:
            power.autostart(world, guest, call.who.full)
        except TaskError as error:
            task.warn(str(error))
    if call.flag("ha-managed"):
        requests.manage(world, guest, "started" if call.flag("start") else "stopped")


def turn_into_template(call: Call, guest: Guest, *, only: str = "") -> None:
    """Turn the guest into a template, and its disks (or the disk ``only``) into base images."""
    world = call.world
    for key, value in list(guest.config.items()):
        if only not in {"", key}:
            continue
        is_disk = drives.is_drive(key) or drives.is_mount(key)
        if not is_disk or drives.is_cdrom(value):
            continue
        drive = drives.parse(value)
        volume = volumes.find(world, drive.get("file", ""), guest.node)
        if volume is None or volume.vmid != guest.vmid:
            continue
        volumes.make_base(world, volume)
        volume.software = replace(volume.software, is_imported=False)
        drive["file"] = volume.volid
        guest.config[key] = drives.show(drive)
    guest.config["template"] = "1"
    write(world, guest)
