"""Move a disk of a guest to another storage.

It follows ``move_vm_disk`` of qemu-server, and ``move_volume`` and ``copy_volume`` of pve-container.
"""

from dataclasses import replace

from pvesim.core.call import Call, Handlers, check_lock, write
from pvesim.core.state import Kind, Storage, Task, Volume, Worker
from pvesim.guests import drives, migration_checks, reassign
from pvesim.messages import ApiError, TaskError, bad_parameters
from pvesim.outside import Json
from pvesim.qemu import disks as qemu_disks
from pvesim.qemu import machine
from pvesim.storage import bandwidth, volumes

_PARTS = 4
"""A copy takes the space of its target in this many steps."""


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
    return call.fork_marked("move_volume", lambda task: _move_volume(call, task, key))


def _check_move(call: Call, key: str) -> None:
    world, guest, storage = call.world, call.guest(), call.text("storage")
    is_vm = guest.kind is Kind.QEMU
    check_lock(guest)
    if not is_vm and guest.is_running:
        raise ApiError("cannot move volumes of a running container")
    if not is_vm:
        reassign.check_protection(call, guest)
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
    if not is_vm and old.startswith("/"):
        return  # Only the task refuses a bind mount.
    volume = volumes.need(world, old, call.node)
    format_ = call.get("format") or volume.format
    has_choice = place.has_files or place.has_lvm_chains
    if is_vm and place.name == volume.storage and (not has_choice or format_ == volume.format):
        raise ApiError("you can't move to the same storage with same format")
    if is_vm and not place.takes("images"):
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
    except TaskError as error:
        mirrors.remove(key)
        raise TaskError(f"storage migration failed: {error}") from error
    except ApiError:
        mirrors.remove(key)
        raise
    mirrors.remove(key)


def _move_volume(call: Call, task: Task, key: str) -> Worker:
    volid = drives.parse(call.guest().config.get(key, "")).get("file", "")
    if volid.startswith("/"):
        raise TaskError(f"unable to parse volume ID '{volid}'")
    storage = volumes.on_node(call.world, call.text("storage"), call.node)
    if not storage.takes("rootdir") and storage.type != "zfspool":
        raise TaskError(
            f"content type 'rootdir' is not available or configured on storage '{storage.name}'"
        )
    yield from _move(call, task, key)


def _move(call: Call, task: Task, key: str) -> Worker:
    world, guest = call.world, call.guest()
    world.load(task, guest)
    if key not in guest.config:
        raise TaskError(f"disk '{key}' does not exist")
    drive = drives.parse(guest.config[key])
    source = volumes.need(world, drive["file"], call.node)
    storage = volumes.on_node(world, call.text("storage"), call.node)
    task.say(f"create full clone of drive {key} ({source.volid})")
    machine.check_mirror(world, guest, key, source, storage)
    copy = volumes.allocate(
        world,
        storage=storage,
        node=call.node,
        vmid=call.vmid,
        size=_moved_size(call, key, source),
        format_=_format(call, storage, source),
        content=source.content,
        name="cloudinit" if "cloudinit" in source.volid else "",
    )
    task.say(volumes.format_line(storage, copy))
    total = f"{source.size_bytes / 1024**3:.1f} GiB"
    task.say(f"transferred 0.0 B of {total} (0.00%)")
    try:
        yield from _copy(call, source, copy)
    except TaskError:
        volumes.drop(world, copy)
        raise
    for _ in range(2):
        task.say(f"transferred {total} of {total} (100.00%)")
    drive["file"] = copy.volid
    drive.pop("format", None)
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


def _format(call: Call, storage: Storage, source: Volume) -> str:
    """Return the format of the copy. A VM's disk keeps its own, if the target has it."""
    if call.kind is Kind.LXC:
        return ""
    return volumes.copy_format(storage, call.get("format") or source.format)


def _copy(call: Call, source: Volume, copy: Volume) -> Worker:
    """Copy the data, including what the guest writes meanwhile.

    A container's files are written into a mounted image. Those that fit into the page cache get no
    error from a full storage, so the task succeeds, and the copy is destroyed.

    Raises:
        TaskError: the target is full, and the copy has noticed it.
    """
    world = call.world
    if source.damaged:
        raise TaskError(f"command 'mount {source.volid}' failed: exit code 32")
    seconds = bandwidth.move_s(call, source.used_bytes, (source.storage, copy.storage))
    for done in range(1, _PARTS + 1):
        yield seconds / _PARTS
        more = max(0, volumes.data_bytes(world, source) * done // _PARTS - copy.used_bytes)
        fitting = int(min(more, volumes.room_for_data(world, copy)))
        volumes.take(world, copy, fitting)
        if fitting < more:
            _fail_if_noticed(call, copy)
            copy.damaged = True
    copy.software = replace(source.software, files={}) if copy.damaged else source.software


def _fail_if_noticed(call: Call, copy: Volume) -> None:
    world, guest = call.world, call.guest()
    if guest.kind is Kind.LXC and copy.format == "subvol":
        raise TaskError("command 'rsync' failed: exit code 11")
    if guest.kind is Kind.QEMU and guest.is_running:
        raise TaskError(
            f"block job (mirror) error: mirror-{call.text('disk')}: No space left on device"
            " (io-status: ok)"
        )
    if guest.kind is Kind.QEMU:
        no_space = volumes.no_space(world.storages[copy.storage], copy.volid)
        raise TaskError(f"copy failed: {no_space}")


def _moved_size(call: Call, key: str, source: Volume) -> int:
    """Return the size of a disk after a move. It has the extents of its source, except for EFI."""
    if key == "efidisk0":
        return source.size_bytes
    return volumes.real_size(call.world.storages[source.storage], source.size_bytes)


HANDLERS: Handlers = {
    "POST /nodes/{node}/qemu/{vmid}/move_disk": move,
    "POST /nodes/{node}/lxc/{vmid}/move_volume": move,
}
