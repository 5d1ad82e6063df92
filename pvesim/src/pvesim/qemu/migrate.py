"""Migrate VMs to another node: offline or live, with local disks or on shared storage."""

import datetime as dt
import re

from pvesim.core.call import Call, Handlers, check_lock, write
from pvesim.core.engine import World, guest_lock, migration_lock
from pvesim.core.state import Guest, Run, Task, Volume, Worker
from pvesim.guests import (
    drives,
    identity,
    mapped_devices,
    migration_checks,
    power,
    processor,
    transfer,
)
from pvesim.ha import requests
from pvesim.ha import rules as ha_rules
from pvesim.messages import ApiError, Row, TaskError
from pvesim.outside import Json
from pvesim.qemu import options as qemu_options
from pvesim.replication import copies
from pvesim.replication import run as replication_run
from pvesim.storage import volumes

_POSTMIGRATE_S = 6.0
"""How long the source keeps the stopped process (``postmigrate``) after a live migration with
local disks. Meanwhile, PVE closes the connection to the storage."""


_MIRROR_ERROR = "online migrate failure - block job (mirror) error: Input/output error"


def preconditions(call: Call) -> Json:
    """Answer ``GET …/migrate``."""
    world = call.world
    world.need_quorum()
    guest = call.guest()
    check_lock(guest)
    refused = ha_rules.refusals(world, guest)
    for name, reasons in refused.items():
        reasons.update(identity.reasons(world, guest, name))
        if missing := missing_storages(world, guest, name):
            reasons["unavailable_storages"] = list[Json](missing)
        if missing := mapped_devices.missing(world, guest, name):
            reasons["unavailable-resources"] = list[Json](missing)
    mapped = mapped_devices.of(guest)
    live = {key for key in mapped if mapped_devices.moves_live(world, *mapped[key])}
    bound = [
        key for key in mapped if key not in live and (guest.is_running or mapped[key][0] != "pci")
    ]
    if _has_old_clipboard(guest):
        bound.append("clipboard=vnc")
    allowed = [name for name, reasons in refused.items() if not reasons]
    row: Row = {
        "running": 1 if guest.is_running else 0,
        "local_disks": [
            _disk_row(key, volume, guest) for key, volume in attached(world, guest) if volume.node
        ],
        "local_resources": list[Json](sorted([*_devices(guest), *bound])),
        "mapped-resources": list[Json](mapped),
        "mapped-resource-info": {
            key: {"name": name, "live-migration": 1} if key in live else {"name": name}
            for key, (_, name) in mapped.items()
        },
        "has-dbus-vmstate": 1,
        "allowed_nodes": list[Json](allowed),
        "not_allowed_nodes": dict[str, Json](refused),
    }
    if requests.is_managed(world, call.vmid):
        together = ha_rules.companions(world, f"vm:{call.vmid}", "positive")
        row["dependent-ha-resources"] = list[Json](together)
    return row


def _devices(guest: Guest) -> list[str]:
    """Return the devices of the node without a mapping, and those whose state can't move."""
    kinds = {key.rstrip("0123456789") for key in guest.config} if guest.is_running else set()
    return sorted(kinds & {"amd-sev", "intel-tdx", "virtiofs"}) + sorted(
        key
        for key, value in guest.config.items()
        if key.rstrip("0123456789") in {"usb", "hostpci", "serial", "parallel", "ivshmem"}
        and value.partition(",")[0].removeprefix("host=") not in {"socket", "spice"}
        and key not in mapped_devices.of(guest)
    )


def _has_old_clipboard(guest: Guest) -> bool:
    if guest.run is None or "clipboard=vnc" not in guest.config.get("vga", ""):
        return False
    version = re.search(r"(\d+)\.(\d+)", guest.run.machine)
    return version is None or (int(version[1]), int(version[2])) < (10, 1)


def _snapshot_problem(world: World, guest: Guest, key: str, volume: Volume, target: str) -> str:
    if guest.is_running and not copies.is_replicated(world, guest, key, volume, target):
        return "online storage migration not possible if non-replicated snapshot exists"
    storage = world.storages[volume.storage]
    can_copy = storage.type in {"zfspool", "btrfs"} or (
        volume.format == "qcow2" and storage.options.get("snapshot-as-volume-chain") != "1"
    )
    return "" if can_copy else "non-migratable snapshot exists"


def missing_storages(world: World, guest: Guest, node: str) -> list[str]:
    """Return the storages of a VM that ``node`` does not have."""
    return sorted(
        {
            volume.storage
            for _, volume in attached(world, guest)
            if not volumes.is_on_node(world.storages[volume.storage], node)
        }
    )


def _disk_row(key: str, volume: Volume, guest: Guest) -> Row:
    is_unused = key.startswith("unused")
    row: Row = {
        "volid": volume.volid,
        "is_attached": 0 if is_unused else 1,
        "is_unused": 1 if is_unused else 0,
        "is_cloudinit": 1 if "cloudinit" in volume.name else 0,
        "is_tpmstate": 1 if key == "tpmstate0" else 0,
        "is_vmstate": 0,
        "cdrom": 1 if drives.is_cdrom(guest.config[key]) else 0,
        "replicate": 1,
        "shared": 0,
    }
    if snapshots := migration_checks.snapshots_with(guest, volume):
        row["referenced_in_snapshot"] = dict[str, Json](dict.fromkeys(snapshots, 1))
    if not is_unused:
        row["drivename"] = key
        if "cloudinit" not in volume.name:
            row["size"] = volume.size_bytes
    return row


def attached(world: World, guest: Guest) -> list[tuple[str, Volume]]:
    """Return the option and volume of each disk in the configuration, including unused ones."""
    found = []
    for key in sorted(guest.config):
        if not (drives.is_drive(key) or drives.is_mount(key) or key.startswith("unused")):
            continue
        volume = volumes.find(world, drives.parse(guest.config[key]).get("file", ""), guest.node)
        if volume is not None:
            found.append((key, volume))
    return found


def missing_volumes(world: World, guest: Guest) -> list[str]:
    """Return the local disks and CDs of a guest that its node does not have."""
    named = (
        drives.parse(value).get("file", "")
        for key, value in sorted(guest.config.items())
        if (drives.is_drive(key) or drives.is_mount(key))
        and (":iso/" in value or not drives.is_cdrom(value))
    )
    return [
        volid
        for volid in named
        if (storage := world.storages.get(volid.partition(":")[0])) is not None
        and not storage.shared
        and volumes.find(world, volid, guest.node) is None
    ]


def local_disks(world: World, guest: Guest) -> list[tuple[str, Volume]]:
    """Return the disks that exist only on the guest's node, without ISOs."""
    return [
        (key, volume)
        for key, volume in attached(world, guest)
        if volume.node and volume.content != "iso"
    ]


def migrate(call: Call) -> Json:
    """Answer ``POST …/migrate``."""
    world, target = call.world, call.target()
    call.root_only("force", "migration_type", "migration_network")
    guest = call.guest()
    identity.check_target(world, guest, target)
    check_lock(guest)
    if guest.is_running and not call.flag("online"):
        raise ApiError("can't migrate running VM without --online")
    copies.check_migration(world, guest, target, force=call.flag("force"))
    migration_checks.check_storage_map(call)
    for key, volume in attached(world, guest):
        if call.text("targetstorage", "1") == "1" and not key.startswith("unused"):
            migration_checks.check_storage(world, guest, volume, call)
    if requests.is_managed(world, call.vmid):
        text = f"Requesting HA migration for VM {call.vmid} to node {target}"
        return requests.request_move(call, "hamigrate", text, target)
    return call.fork("qmigrate", call.vmid, lambda task: work(call.world, task, call.vmid, call))


class Log:
    """The log of a migration, with the time at the start of each line."""

    def __init__(self, world: World, task: Task) -> None:
        self.world, self.task, self.began = world, task, world.now

    def say(self, text: str) -> None:
        """Append a line."""
        at = dt.datetime.fromtimestamp(self.world.stamp(), tz=dt.UTC)
        self.task.say(f"{at:%Y-%m-%d %H:%M:%S} {text}")

    def duration(self) -> str:
        """Return the time since the start of the migration."""
        seconds = int(self.world.now - self.began)
        return f"{seconds // 3600:02d}:{seconds % 3600 // 60:02d}:{seconds % 60:02d}"


def work(world: World, task: Task, vmid: int, call: Call) -> Worker:
    """Migrate a VM. The HA manager also uses this.

    Raises:
        TaskError: ``migration aborted`` or ``migration problems``.
    """
    target = call.params["target"]
    source = task.node
    yield from world.hold(task, migration_lock(vmid, source))
    yield from world.hold(task, guest_lock(vmid))
    guest = world.guests.get(vmid)
    if guest is None or guest.node != source:
        raise TaskError(f"unable to find configuration file for VM {vmid} on node '{source}'")
    identity.check_target(world, guest, target)
    copies.check_removal(world, guest, target)
    check_lock(guest)
    copies.check_migration(world, guest, target, force=call.flag("force"))
    log, link = Log(world, task), transfer.Link(world, target)
    run = guest.run
    if run is not None and not call.flag("with-conntrack-state"):
        log.say(
            "conntrack state migration not supported or disabled, active connections might get "
            "dropped"
        )
    log.say(f"starting migration of VM {vmid} to node '{target}' ({world.nodes[target].ip})")
    guest.config["lock"] = "migrate"
    write(world, guest)
    moves: list[tuple[str, Volume, Volume]] = []
    try:
        power.check_target(world, target)
        _check_devices(world, guest, target)
        yield from _scan(world, guest, call, log)
        yield 1.0
        yield from replication_run.before_migration(world, guest, target)
        yield from _copy_disks(guest, call, log, link, moves)
        if run is not None:
            yield from _copy_memory(world, guest, run, target, log)
        else:
            yield world.spec.timing.migrate_s
        link.check()
    except (ApiError, TaskError) as error:
        _abort(world, guest, moves if link.answers else [], log, str(error))
        is_late = str(error) == _MIRROR_ERROR
        raise TaskError("migration problems" if is_late else "migration aborted") from error
    finally:
        world.incoming.pop(task.upid, None)
    _arrive(world, guest, target, moves)
    if run is not None and moves:
        yield _POSTMIGRATE_S
        check_arrived(world, vmid, link, log)
    guest.config.pop("lock", None)
    world.wrote(guest)
    log.say(f"migration finished successfully (duration {log.duration()})")


def check_arrived(world: World, vmid: int, link: transfer.Link, log: Log) -> None:
    """Fail if the target is down, or the guest has vanished there. PVE runs the last commands there.

    Raises:
        TaskError: ``migration problems``.
    """
    found = world.guests.get(vmid)
    if found is None or found.node != link.target or not link.answers:
        log.say(f"ERROR: migration finished with problems (duration {log.duration()})")
        raise TaskError("migration problems")


def _check_devices(world: World, guest: Guest, target: str) -> None:
    if devices := _devices(guest):
        raise TaskError(f"can't migrate VM which uses local devices: {', '.join(devices)}")
    if devices := mapped_devices.missing(world, guest, target):
        raise TaskError(
            f"can't migrate to '{target}': missing mapped devices {', '.join(devices)}"
        )
    bound = ", ".join(
        f"{key}:{name}"
        for key, (kind, name) in mapped_devices.of(guest).items()
        if not mapped_devices.moves_live(world, kind, name)
    )
    if bound and guest.is_running:
        raise TaskError(
            f"can't live migrate running VM which uses following mapped devices: {bound}"
        )
    if _has_old_clipboard(guest):
        raise TaskError(
            "VMs with 'clipboard' set to 'vnc' are not live migratable with QEMU/machine versions"
            " older than 10.1!"
        )


def _volume_problem(world: World, guest: Guest, key: str, volume: Volume, call: Call) -> str:
    if drives.is_cdrom(guest.config[key]) and "cloudinit" not in volume.name:
        return "local cdrom image"
    if "cloudinit" in volume.name:
        is_stuck = world.storages[volume.storage].type == "btrfs" and volume.format == "qcow2"
        return "cannot migrate from storage type 'btrfs' to 'btrfs'" if is_stuck else ""
    if _is_mirrored(guest, key, volume) and not call.flag("with-local-disks"):
        return "can't live migrate attached local disks without with-local-disks option"
    if volume.vmid != guest.vmid:
        return f"owned by other VM (owner = VM {volume.vmid})"
    if migration_checks.snapshots_with(guest, volume) and (
        why := _snapshot_problem(world, guest, key, volume, call.params["target"])
    ):
        return why
    base = volumes.base_of(volume)
    return base and f"can't migrate '{volume.volid}' as it's a clone of '{base}'"


def _scan(world: World, guest: Guest, call: Call, log: Log) -> Worker:
    problems = dict.fromkeys(missing_volumes(world, guest), "unable to determine size for volume")
    problems |= {path: "local file/device" for _, path in migration_checks.node_paths(guest)}
    for key, volume in attached(world, guest):
        migration_checks.check_storage(world, guest, volume, call)
        if volume.node and volume.content != "iso":
            where = "attached" if not key.startswith("unused") else "unused"
            log.say(f"found local disk '{volume.volid}' ({where})")
        if volume.node and (why := _volume_problem(world, guest, key, volume, call)):
            problems[volume.volid] = why
    for volid, why in problems.items():
        what = "cdrom drive" if volid == "cdrom" else f"disk '{volid}': {why}"
        log.say(f"can't migrate local {what}")
    if problems:
        yield world.spec.timing.migrate_s / 2  # PVE connects to the target first.
        text = "Problem found while scanning volumes - can't migrate VM - check log"
        log.say(f"ERROR: {text}")
        raise TaskError(text)


def _is_mirrored(guest: Guest, key: str, volume: Volume) -> bool:
    """Return whether QEMU copies a disk while the VM writes to it."""
    is_idle = key.startswith(("unused", "tpmstate")) or "cloudinit" in volume.name
    return guest.is_running and not is_idle


def _copy_disks(
    guest: Guest,
    call: Call,
    log: Log,
    link: transfer.Link,
    moves: list[tuple[str, Volume, Volume]],
) -> Worker:
    """Stream the idle volumes. Then create all others at once, empty, and mirror them."""
    world, disks = call.world, local_disks(call.world, guest)
    if disks:
        log.say(
            "copying local disk images" if not guest.is_running else "starting storage migration"
        )
    mirrors = []
    for key, volume in sorted(disks, key=lambda disk: _is_mirrored(guest, *disk)):
        if copies.has_copy(world, volume, link.target):
            log.say(f"volume '{volume.volid}' is replicated")
            continue
        if link.is_cut:
            raise link.failure(volume, volume.storage)
        copy = _new_copy(guest, call, log, link, (key, volume))
        if _is_mirrored(guest, key, volume):
            mirrors.append((volume, copy))
        else:
            yield from link.stream(volume, copy)
            log.say(f"volume '{volume.volid}' is '{copy.volid}' on the target")
        moves.append((key, volume, copy))
    if guest.is_running:
        transfer.start_incoming(world, log.task, guest, link.target)
    for volume, copy in mirrors:
        yield world.spec.timing.migrate_s_per_gib_disk * volume.used_bytes / 1024**3
        yield from link.check_open(TaskError(_MIRROR_ERROR))
        volumes.fill_copy(world, volume, copy)
        log.say(f"volume '{volume.volid}' is '{copy.volid}' on the target")


def _new_copy(
    guest: Guest, call: Call, log: Log, link: transfer.Link, disk: tuple[str, Volume]
) -> Volume:
    """Create the empty copy of a disk. Since qemu-server 9.1.4, a cloud-init drive keeps its name."""
    world, target, (key, volume) = call.world, link.target, disk
    storage = volumes.on_node(world, migration_checks.storage_for(volume, call), target)
    name = ""
    if "cloudinit" in volume.name:
        old = transfer.existing_drive(world, storage, target, guest.vmid, volume.format)
        name = "" if old else "cloudinit"
        if old and _renames_drives(world, guest.node):
            log.say(f"volume '{old}' already exists - importing with a different name")
        elif old:
            log.say(f"{'file' if storage.has_files else 'volume'} '{old}' already exists")
            log.say(f"command 'dd 'if={volume.name}' 'bs=64k'' failed: got signal 13")
            error = link.failure(volume, storage.name)
            log.say(f"ERROR: {error}")
            raise error
    elif not _is_mirrored(guest, key, volume):
        name = transfer.kept_name(world, volume, storage, target)
    copy = volumes.allocate(
        world,
        storage=storage,
        node=target,
        vmid=guest.vmid,
        size=volume.size_bytes,
        format_=volume.format,
        name=name,
    )
    copy.snapshots = dict(volume.snapshots)
    if not guest.is_running:  # A live migration mirrors the data without ZFS.
        copy.syncs, copy.ctime = volume.syncs, volume.ctime
        copy.written_until = volume.written_until
    log.task.say(volumes.format_line(storage, copy))
    return copy


def _renames_drives(world: World, node: str) -> bool:
    """Return whether a node has qemu-server before 9.1.4. It is taken to come with PVE 9.1.5."""
    return tuple(map(int, world.nodes[node].version.split("."))) < (9, 1, 5)


def _copy_memory(world: World, guest: Guest, run: Run, target: str, log: Log) -> Worker:
    log.say(f"starting VM {guest.vmid} on remote node '{target}'")
    if qemu_options.cpus(guest.config) > world.nodes[target].cores:
        raise TaskError(f"MAX {world.nodes[target].cores} vcpus allowed per VM on this node")
    processor.check_type(world, run.plugged, target)
    yield world.spec.timing.migrate_s
    log.say("start remote tunnel")
    log.say(f"starting online/live migration on unix:/run/qemu-server/{guest.vmid}.migrate")
    gib = qemu_options.memory_mib(guest.config) / 1024
    yield world.spec.timing.migrate_s_per_gib_memory * gib
    if guest.run is not run:
        raise TaskError("online migrate failure - VM quit/powerdown during migration")
    log.say("migration status: completed")


def _abort(
    world: World,
    guest: Guest,
    moves: list[tuple[str, Volume, Volume]],
    log: Log,
    text: str,
) -> None:
    for _, _, copy in moves:
        volumes.drop(world, copy)
    log.say("aborting phase 1 - cleanup resources")
    log.say(f"ERROR: migration aborted (duration {log.duration()}): {text}")
    if guest.config.get("lock") == "migrate":
        guest.config.pop("lock")
        world.wrote(guest)


def _arrive(
    world: World, guest: Guest, target: str, moves: list[tuple[str, Volume, Volume]]
) -> None:
    for key, volume, copy in moves:
        drive = drives.parse(guest.config[key])
        drive["file"] = copy.volid
        value = drives.show(drive) if not key.startswith("unused") else copy.volid
        guest.config[key] = value
        for section in guest.snapshots.values():
            if drives.parse(section.get(key, "")).get("file") == volume.volid:
                section[key] = value
        if guest.run is not None:
            guest.run.devices[key] = value
            copy.software = volume.software  # A mirror gets each write until the switch.
        volumes.drop(world, volume)
    world.changed(guest)
    copies.migrated(world, guest, target)
    if processor.loses_flags(world, guest, target):
        power.hang(world, guest)  # Its kernel panics at the first instruction that is missing.
    guest.node = target
    if guest.run is not None:
        guest.run.pid = world.new_pid(target)
    world.wrote(guest)


HANDLERS: Handlers = {
    "GET /nodes/{node}/qemu/{vmid}/migrate": preconditions,
    "POST /nodes/{node}/qemu/{vmid}/migrate": migrate,
}
