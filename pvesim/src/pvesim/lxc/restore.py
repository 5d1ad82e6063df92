"""Restore containers from backups.

It follows ``create_vm`` in ``PVE/API2/LXC.pm`` and ``PVE/LXC/Create.pm`` (pve-container). All
mount points get new volumes. Those that are not in the backup are empty. If a restore fails, the
container is deleted, even if it existed before.
"""

import re

from pvesim.backup import archives
from pvesim.core.call import Call, check_lock, write
from pvesim.core.conffile import parse
from pvesim.core.engine import World, guest_lock
from pvesim.core.state import Guest, Kind, Saved, Task, Volume, Worker
from pvesim.guests import completion, destroy, drives, firewall_file, grants
from pvesim.lxc import options as lxc_options
from pvesim.lxc import pending as lxc_pending
from pvesim.messages import ApiError, TaskError
from pvesim.outside import Json
from pvesim.storage import bandwidth, pbs, volumes

_LOCK_WAIT_S = 5.0
_FORGOTTEN = re.compile(r"lock|parent|template|unprivileged|unused\d+|rootfs|mp\d+")
_EMPTY = Saved(used_bytes=3_000_000)
"""An empty file system."""


def check_replaced(guest: Guest) -> None:
    """Refuse to restore over a running or protected container.

    Raises:
        ApiError: the container is running or protected.
    """
    if guest.is_running:
        raise ApiError("can't overwrite running container")
    if guest.config.get("protection") == "1":
        raise ApiError(f"unable to restore CT {guest.vmid} - protection mode enabled")


def lxc(call: Call, given: dict[str, str]) -> Json:
    """Answer ``POST /nodes/{node}/lxc`` with ``restore=1`` and the options ``given``."""
    world, vmid = call.world, call.vmid
    guest = world.guests.get(vmid)
    world.enter(guest_lock(vmid), call.waited_s, wait_s=_LOCK_WAIT_S)
    if guest is None:
        guest = Guest(vmid=vmid, kind=Kind.LXC, node=call.node, config={})
        world.guests[vmid] = guest
    check_lock(guest)
    guest.config["lock"] = "create"
    write(world, guest)
    return call.fork("vzrestore", vmid, lambda task: _restore(call, task, given))


def _restore(call: Call, task: Task, given: dict[str, str]) -> Worker:
    world, vmid = call.world, call.vmid
    yield from world.hold(task, guest_lock(vmid))
    guest = call.guest()
    before = [*volumes.of_guest(world, vmid)]
    is_changed = len(guest.config) == 1
    is_reading = False
    config: dict[str, str] = {}
    try:
        check_replaced(guest)
        task.say(f"recovering backed-up configuration from '{call.params['ostemplate']}'")
        archive = volumes.need(world, call.params["ostemplate"], call.node)
        pbs.check_key_in_task(task, world.storages[archive.storage], archive, "pct.conf")
        config = _recovered(archive)
        _check_rights(call, guest, config, given)
        wanted = _wanted_mounts(call, config, given)
        is_changed = True
        mounts = {key: lxc_pending.create_mount(world, guest, wanted[key]) for key in wanted}
        for mount in mounts.values():
            lxc_pending.log_created(world, task, guest, mount)
        for volume in [one for one in before if one.volid in destroy.referenced(guest)]:
            volumes.drop(world, volume)
        guest.config, guest.snapshots, guest.pending = {"lock": "create"}, {}, {}
        write(world, guest)
        task.say(f"restoring '{archive.volid}' now..")
        task.say(f"extracting archive '{_path(world, archive)}'")
        is_reading = True
        storages = {value.partition(":")[0] for value in mounts.values() if value[0] != "/"}
        with pbs.reading(world.storages[archive.storage], archive):
            yield bandwidth.restore_s(call, archives.data_bytes(archive), storages)
        _read_to_end(world, task, archive)
        is_reading = False
        task.say(f"Total bytes read: {archives.data_bytes(archive)}")
        _fill(world, guest, mounts, archive)
        if _may_change_firewall(call):
            firewall_file.write(world, vmid, archive.firewall)
    except (ApiError, TaskError) as error:
        _undo(call, guest, before, is_changed=is_changed)
        why = "received interrupt" if task.stopped and is_reading else str(error)
        text = f"command '{_command(call, config)}' failed: {why}" if is_reading else why
        raise TaskError(f"unable to restore CT {vmid} - {text}") from error
    task.say("merging backed-up and given configuration..")
    config = _without_raw_lines(call, task, config)
    _finish(call, task, guest, {**_merged(call, config, given), **mounts})
    if config.get("template") == "1":
        completion.turn_into_template(call, guest)


def _recovered(archive: Volume) -> dict[str, str]:
    """Return the configuration in a backup."""
    pbs.check_finished(archive)
    if archive.saved_kind is Kind.QEMU:
        raise TaskError("ERROR: archive contains no configuration file")
    return parse(archive.config)[0]


def _read_to_end(world: World, task: Task, archive: Volume) -> None:
    """Fail if the backup is damaged, with the messages of ``tar`` or of the server's client."""
    storage = world.storages[archive.storage]
    if storage.is_pbs and pbs.is_damaged(storage, archive):
        task.say("Error: error extracting archive - failed to copy file contents")
        raise TaskError("exit code 255")
    if archive.damaged:
        task.say("tar: Unexpected EOF in archive\ntar: Error is not recoverable: exiting now")
        raise TaskError("exit code 2")


def _path(world: World, archive: Volume) -> str:
    return archives.path(world.storages[archive.storage], archive.name)


_MAPPED = "lxc-usernsexec -m u:0:100000:65536 -m g:0:100000:65536 -- "
_COMPRESSED = {"zst": "--zstd ", "gz": "-z ", "lzo": "--lzop "}


def _command(call: Call, config: dict[str, str]) -> str:
    """Return the command that unpacks a backup (``restore_tar_archive_command``)."""
    is_unprivileged = _is_unprivileged(call, config)
    name, _, snapshot = call.params["ostemplate"].partition(":backup/")
    if (storage := call.world.storages.get(name)) is not None and storage.is_pbs:
        arguments = f"{snapshot} root.pxar /var/lib/lxc/{call.vmid}/rootfs --allow-existing-dirs"
        return pbs.client_command(storage, "restore", arguments, is_unprivileged=is_unprivileged)
    compression = _COMPRESSED.get(call.params["ostemplate"].rpartition(".")[2], "")
    mapped = _MAPPED if is_unprivileged else ""
    return (
        f"{mapped}tar xpf - {compression}--totals --one-file-system -p --sparse "
        "--numeric-owner --acls --xattrs '--xattrs-include=user.*' "
        "'--xattrs-include=security.capability' '--warning=no-file-ignored' "
        f"'--warning=no-xattr-write' -C /var/lib/lxc/{call.vmid}/rootfs --skip-old-files "
        "--anchored --exclude './dev/*'"
    )


def _is_unprivileged(call: Call, config: dict[str, str]) -> bool:
    """Return whether the call, or else the backup, has ``unprivileged``."""
    return call.text("unprivileged", config.get("unprivileged", "0")) == "1"


def _check_rights(call: Call, guest: Guest, config: dict[str, str], given: dict[str, str]) -> None:
    """Refuse bridges and a container that becomes privileged, without permission.

    Bridges in the backup are not checked if the call replaces them. The existing container is
    unchanged at this point.
    """
    before = {key: value for key, value in guest.config.items() if key != "lock"}
    try:
        grants.check_bridges(call, {key: config[key] for key in config if key not in given})
        if (
            not _is_unprivileged(call, config)
            and before.get("unprivileged", "1" if not before else "0") == "1"
        ):
            call.demand("/", "Sys.Modify")
    except ApiError as error:
        raise TaskError(f"403 {error}") from error


def _wanted_mounts(call: Call, config: dict[str, str], given: dict[str, str]) -> dict[str, str]:
    """Return the mount points of the call, or else of the backup, which request new volumes.

    Raises:
        TaskError: the backup has a mount point that only root may restore.
    """
    wanted = {key: value for key, value in given.items() if drives.is_mount(key)}
    if wanted:
        return wanted
    storage = call.text("storage", "local")
    for key in drives.mounts(config):
        mount = drives.parse(config[key])
        if mount["file"].startswith("/"):
            kind = "device" if mount["file"].startswith("/dev/") else "bind"
            if not call.who.is_root:
                raise TaskError(f"restoring '{key}' to {kind} mount is only possible for root")
            wanted[key] = config[key]
            continue
        if "size" not in mount:
            raise TaskError(f"unable to detect disk size - please specify {key} (size)")
        gib = drives.size_bytes(mount.pop("size")) / 1024**3
        wanted[key] = drives.show({**mount, "file": f"{storage}:{gib:g}"})
    return wanted


def _fill(world: World, guest: Guest, mounts: dict[str, str], archive: Volume) -> None:
    """Unpack the backup. Mount points that are not in it stay empty."""
    rest = Saved(used_bytes=archives.data_bytes(archive))
    for key, value in mounts.items():
        volume = volumes.find(world, drives.parse(value)["file"], guest.node)
        if volume is None:
            continue
        disk = archive.saved.get(key, rest if key == "rootfs" else _EMPTY)
        if volumes.room_for_data(world, volume) < disk.used_bytes:
            raise TaskError(volumes.no_space(world.storages[volume.storage], volume.volid))
        volumes.take(world, volume, disk.used_bytes)
        volume.software = disk.software


def _may_change_firewall(call: Call) -> bool:
    """Return whether the caller may replace the firewall file."""
    pool = call.text("pool")
    return call.may(f"/vms/{call.vmid}", "VM.Allocate") or (
        pool != "" and call.may(f"/pool/{pool}", "VM.Allocate")
    )


def _undo(call: Call, guest: Guest, before: list[Volume], *, is_changed: bool) -> None:
    """Delete the new volumes, and the container if it was already changed."""
    world = call.world
    for volume in [*volumes.of_guest(world, guest.vmid)]:
        if volume not in before:
            volumes.drop(world, volume)
    if is_changed:
        world.forget(guest)
        if _may_change_firewall(call):
            firewall_file.remove(world, guest.vmid)
        return
    guest.config.pop("lock", None)
    world.wrote(guest)


def _without_raw_lines(call: Call, task: Task, config: dict[str, str]) -> dict[str, str]:
    """Return the options of a backup without its ``lxc.*`` lines, unless root restores it."""
    raw = [key for key in config if key.startswith("lxc.")]
    if call.who.is_root or not raw:
        return config
    task.warn("skipping custom lxc options, restore manually as root:")
    task.say("\n".join(["-" * 32, *(f"{key}: {config[key]}" for key in raw), "-" * 32]))
    return {key: value for key, value in config.items() if key not in raw}


def _merged(call: Call, config: dict[str, str], given: dict[str, str]) -> dict[str, str]:
    """Return the options of the call and of the backup (``sanitize_and_merge_config``).

    With ``unique``, network interfaces come from the backup and get new MAC addresses.
    """
    merged = {key: value for key, value in given.items() if not drives.is_mount(key)}
    if _is_unprivileged(call, config):
        merged["unprivileged"] = "1"
    for key, value in config.items():
        is_net = re.fullmatch(r"net\d+", key) is not None
        turns = config.get("unprivileged") == "1" and "unprivileged" not in merged
        is_refused = key == "features" and turns and not call.who.is_root
        if _FORGOTTEN.fullmatch(key) or is_refused:
            continue
        if call.flag("unique") and is_net:
            parts = [part for part in value.split(",") if not part.startswith("hwaddr=")]
            merged[key] = ",".join(parts)
        else:
            merged.setdefault(key, value)
    return merged


def _finish(call: Call, task: Task, guest: Guest, config: dict[str, str]) -> None:
    for key in drives.numbered(config, "net"):
        config[key] = lxc_options.print_net(call.world, config[key])
    guest.config = {"hostname": f"CT{guest.vmid}", "memory": "512", "swap": "512", **config}
    write(call.world, guest)
    completion.complete(call, task, guest)
