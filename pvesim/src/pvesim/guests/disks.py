"""Resize and move the disks of existing guests."""

import re

from pvesim.core.call import Call, Handlers, check_lock, write
from pvesim.core.engine import guest_lock
from pvesim.core.state import Kind, Task, Volume, Worker
from pvesim.guests import drives, migration_checks, option_rules, reassign
from pvesim.messages import ApiError, TaskError, bad_parameters
from pvesim.outside import Json
from pvesim.qemu import disks as qemu_disks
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
    volumes.resize(world, volume, wanted)
    if not guest.is_running:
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


def move(call: Call) -> Json:
    """Answer ``POST …/move_disk`` and ``POST …/move_volume``: move to a storage or a guest."""
    key = call.text("disk") or call.text("volume")
    if (other := call.get("target-vmid")) is not None and call.get("storage") is not None:
        text = "either set 'storage' or 'target-vmid', but not both"
        raise bad_parameters({"target-vmid": text, "storage": text})
    if other is not None:
        return reassign.reassign(call, key, int(other))
    storage = call.get("storage")
    if storage is not None:
        call.demand(f"/storage/{storage}", "Datastore.AllocateSpace")
    guest = call.guest()
    if storage is None:
        text = "both 'storage' and 'target-vmid' missing, either needs to be set"
        raise bad_parameters({"target-vmid": text, "storage": text})
    if guest.kind is Kind.QEMU:
        _check_move(call, key)
        return call.fork("qmmove", call.vmid, lambda task: _move_disk(call, task, key))
    call.enter()
    _check_move(call, key)
    return call.fork_marked("move_volume", lambda task: _move(call, task, key))


def _check_move(call: Call, key: str) -> None:
    world, guest, storage = call.world, call.guest(), call.text("storage")
    is_vm = guest.kind is Kind.QEMU
    check_lock(guest)
    if not is_vm and guest.is_running:
        raise ApiError("cannot move volumes of a running container")
    if not is_vm and key.startswith("unused"):
        raise ApiError(
            f"cannot move volume '{key}', only configured volumes can be moved to another storage"
        )
    if (digest := call.get("digest")) and digest != guest.digest():
        raise ApiError("detected modified configuration - file changed by other user? Try again.")
    if key not in guest.config:
        raise ApiError(f"disk '{key}' does not exist")
    old = drives.parse(guest.config[key])["file"]
    if drives.is_cdrom(guest.config[key]) and "cloudinit" not in old:
        raise ApiError("you can't move a cdrom")
    place = volumes.on_node(world, storage, call.node)
    volume = volumes.need(world, old, call.node)
    format_ = call.get("format") or volume.format
    if (
        is_vm
        and place.name == volume.storage
        and (not place.has_files or format_ == volume.format)
    ):
        raise ApiError("you can't move to the same storage with same format")
    if is_vm and "images" not in place.content:
        raise bad_parameters({"storage": f"storage '{storage}' does not support vm images"})
    if call.flag("delete") and migration_checks.snapshots_with(guest, volume):
        noun = "disk" if is_vm else "volume"
        raise ApiError(f"you can't move a {noun} with snapshots and delete the source")


def _move_disk(call: Call, task: Task, key: str) -> Worker:
    guest = yield from call.hold_guest(task)
    _check_move(call, key)
    if key == "tpmstate0" and guest.is_running:
        raise TaskError("storage migration failed: cannot move TPM state while VM is running")
    mirrors = guest.run.mirrors if guest.run is not None else set()
    if key in mirrors:
        mirrors.remove(key)  # PVE cancels the old job after this error.
        raise TaskError(
            f"storage migration failed: mirroring error: VM {guest.vmid} qmp command"
            f" 'drive-mirror' failed - Job ID 'drive-{key}' already in use"
        )
    mirrors.add(key)
    try:
        yield from _move(call, task, key)
    except (ApiError, TaskError):
        mirrors.remove(key)
        raise
    mirrors.remove(key)


def _move(call: Call, task: Task, key: str) -> Worker:
    world, guest = call.world, call.guest()
    world.load(task, guest)
    if key not in guest.config:
        raise TaskError(f"disk '{key}' does not exist")
    drive = drives.parse(guest.config[key])
    source = volumes.need(world, drive["file"], call.node)
    storage = volumes.on_node(world, call.text("storage"), call.node)
    task.say(f"create full clone of drive {key} ({source.volid})")
    copy = volumes.allocate(
        world,
        storage=storage,
        node=call.node,
        vmid=call.vmid,
        size=_moved_size(call, key, source),
        format_=call.get("format")
        or (source.format if storage.has_files or storage.has_lvm_chains else "raw"),
        content=source.content,
        name="cloudinit" if "cloudinit" in source.volid else "",
    )
    task.say(volumes.format_line(storage, copy))
    total = f"{source.size_bytes / 1024**3:.1f} GiB"
    task.say(f"transferred 0.0 B of {total} (0.00%)")
    try:
        yield world.spec.timing.copy_s_per_gib * source.used_bytes / 1024**3
        volumes.fill_copy(world, source, copy)
    except TaskError as error:
        volumes.drop(world, copy)
        raise TaskError(f"storage migration failed: {error}") from error
    for _ in range(2):
        task.say(f"transferred {total} of {total} (100.00%)")
    drive["file"] = copy.volid
    if not key.startswith("unused"):
        drive["size"] = drives.size_text(copy.size_bytes)
    guest.config[key] = drives.show(drive)
    if guest.run is not None:
        guest.run.devices[key] = guest.config[key]
    if call.flag("delete"):
        volumes.drop(world, source)
    else:
        if qemu_disks.is_cloudinit(source.volid):
            task.say(f"found unused cloudinit disk '{source.volid}', removing it")
        qemu_disks.add_unused(call.world, guest, source.volid)
    write(world, guest)


def _moved_size(call: Call, key: str, source: Volume) -> int:
    """Return the size of a disk after a move. It has the extents of its source, except for EFI."""
    if key == "efidisk0":
        return source.size_bytes
    return volumes.real_size(call.world.storages[source.storage], source.size_bytes)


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
    "POST /nodes/{node}/qemu/{vmid}/move_disk": move,
    "POST /nodes/{node}/lxc/{vmid}/move_volume": move,
    "GET /nodes/{node}/qemu/{vmid}/cloudinit": cloudinit,
    "PUT /nodes/{node}/qemu/{vmid}/cloudinit": regenerate,
}
