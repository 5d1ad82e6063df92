"""Resize the disks of existing guests, and list and write their cloud-init drives."""

import re
from dataclasses import replace

from pvesim.core.call import Call, Handlers, check_lock, write
from pvesim.core.engine import guest_lock
from pvesim.core.state import Task, Volume, Worker
from pvesim.guests import drives, option_rules
from pvesim.messages import ApiError, TaskError
from pvesim.outside import Json
from pvesim.qemu import options as qemu_options
from pvesim.storage import volumes


def resize_vm(call: Call) -> Json:
    """Answer ``PUT …/qemu/{vmid}/resize``. Most errors come from the task."""
    call.refuse_skiplock()
    return call.fork("resize", call.vmid, lambda task: _resize_vm(call, task))


def _resize_vm(call: Call, task: Task) -> Worker:
    world = call.world
    disk, size = call.params["disk"], call.params["size"]
    yield from world.hold(task, guest_lock(call.vmid))
    guest = call.guest()
    if (digest := call.get("digest")) and digest != guest.digest():
        raise TaskError("checksum mismatch (file change by other user?)")
    check_lock(guest)
    if disk not in guest.config:
        raise TaskError(f"disk '{disk}' does not exist")
    drive = drives.parse(guest.config[disk])
    if not re.fullmatch(r"[^:]+:\S+", drive["file"]):
        raise TaskError(f"unable to parse volume ID '{drive['file']}'")
    if drives.is_cdrom(guest.config[disk]):
        raise TaskError("you can't resize a cdrom")
    _demand_space(call, drive["file"])
    volume = volumes.need(world, drive["file"], guest.node)
    wanted = _wanted(size, volume.size_bytes)
    if wanted < volume.size_bytes:
        raise TaskError("shrinking disks is not supported")
    if wanted == volume.size_bytes:
        return  # PVE does not update the configuration, even if its size is wrong.
    line = f"update VM {call.vmid}: resize --disk {disk} --size {size}"
    world.note(call.node, call.who.full, line)
    yield world.spec.timing.config_s
    filled_bytes = volumes.file_system_bytes(volume)
    volumes.resize(world, volume, wanted)
    if guest.is_running:
        volume.software = replace(volume.software, root_bytes=filled_bytes)
    else:
        task.say(_resized_line(call, volume.storage))
    drive["size"] = drives.size_text(volume.size_bytes)
    guest.config[disk] = drives.show(drive)
    if guest.run is not None:
        guest.run.devices[disk] = guest.config[disk]
    write(world, guest)


def _demand_space(call: Call, volid: str) -> None:
    """Refuse to grow a disk without permission, with the text of PVE's 403."""
    try:
        call.demand(f"/storage/{volid.partition(':')[0]}", "Datastore.AllocateSpace")
    except ApiError as error:
        raise TaskError(f"403 {error}") from error


def _wanted(size: str, now: int) -> int:
    if size.startswith("+"):
        return now + drives.size_bytes(size[1:])
    return drives.size_bytes(size)


def _resized_line(call: Call, storage: str) -> str:
    if call.world.storages[storage].has_files:
        return "Image resized."
    return "  Logical volume successfully resized."


def resize_ct(call: Call) -> Json:
    """Answer ``PUT …/lxc/{vmid}/resize``. An invalid size is refused before the task starts."""
    _grown_mount(call)
    return call.fork("resize", call.vmid, lambda task: _resize_ct(call, task))


def _grown_mount(call: Call) -> tuple[dict[str, str], Volume, int]:
    """Return the mount point, its volume and the new size (``$load_and_check``)."""
    guest = call.guest()
    disk = call.params["disk"]
    if (digest := call.get("digest")) and digest != guest.digest():
        raise ApiError("detected modified configuration - file changed by other user? Try again.")
    check_lock(guest)
    if disk not in guest.config:
        raise ApiError(f"no such disk '{disk}'")
    mount = drives.parse(guest.config[disk])
    volume = volumes.need(call.world, mount["file"], guest.node)
    wanted = _wanted(call.params["size"], volume.size_bytes)
    if wanted < volume.size_bytes:
        raise ApiError("unable to shrink disk size")
    if wanted == volume.size_bytes:
        raise ApiError("disk is already at specified size")
    return mount, volume, wanted


def _resize_ct(call: Call, task: Task) -> Worker:
    world, disk = call.world, call.params["disk"]
    yield from world.hold(task, guest_lock(call.vmid))
    guest = call.guest()
    mount, volume, wanted = _grown_mount(call)
    volumes.resize(world, volume, wanted)
    task.say(_resized_line(call, volume.storage))
    mount["size"] = drives.size_text(volume.size_bytes)
    guest.config[disk] = drives.show(mount)
    write(world, guest)
    yield world.spec.timing.config_s if guest.is_running else world.spec.timing.lxc_resize_s


def cloudinit(call: Call) -> Json:
    """Answer ``GET …/cloudinit``: the options on the cloud-init drive, and pending changes.

    ``ipconfigN``, ``netN`` and ``name`` are listed only if they were added or deleted, not if they
    were changed (``cloudinit_pending``, PVE/API2/Qemu.pm).
    """
    guest = call.guest()
    rows: list[Json] = []
    for key in sorted({*guest.config, *guest.cloudinit}):
        new, old = guest.config.get(key), guest.cloudinit.get(key)
        if key not in qemu_options.CLOUDINIT and old != "" and new is not None:
            continue
        hide = key == "cipassword"
        shown = qemu_options.HIDDEN if hide else new
        if old is None:
            rows.append({"key": key, "value": shown})
        elif not old:
            rows.append({"key": key, "pending": shown})
        elif new is None:
            rows.append({"key": key, "delete": 1})
        else:
            before = qemu_options.HIDDEN if hide else old
            rows.append({"key": key, "value": before, "pending": shown})
    return rows


def regenerate(call: Call) -> Json:
    """Answer ``PUT …/cloudinit``: write a new cloud-init drive."""
    call.enter()
    guest = call.guest()
    check_lock(guest)
    if error := option_rules.snippet_error(call.world, guest):
        raise ApiError(error)
    guest.cloudinit = {}
    write(call.world, guest)
    return None


HANDLERS: Handlers = {
    "PUT /nodes/{node}/qemu/{vmid}/resize": resize_vm,
    "PUT /nodes/{node}/lxc/{vmid}/resize": resize_ct,
    "GET /nodes/{node}/qemu/{vmid}/cloudinit": cloudinit,
    "PUT /nodes/{node}/qemu/{vmid}/cloudinit": regenerate,
}
