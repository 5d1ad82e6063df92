"""Write backups of guests, and apply retention policies."""

import datetime as dt
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from pvesim.core.engine import World
from pvesim.core.state import Guest, Kind, Saved, Storage, Volume
from pvesim.guests import drives, firewall_file, status
from pvesim.messages import TaskError, bad_parameters
from pvesim.storage import pbs, volumes

_EXTENSIONS = {
    (Kind.QEMU, "zstd"): "vma.zst",
    (Kind.QEMU, "gzip"): "vma.gz",
    (Kind.QEMU, "lzo"): "vma.lzo",
    (Kind.QEMU, "0"): "vma",
    (Kind.LXC, "zstd"): "tar.zst",
    (Kind.LXC, "gzip"): "tar.gz",
    (Kind.LXC, "lzo"): "tar.lzo",
    (Kind.LXC, "0"): "tar",
}

_COMPRESSION = 2
"""Each kind of compression halves the data. A Proxmox Backup Server always compresses."""

_INDEX_BYTES = 1024
"""The index and the configuration in a backup on a Proxmox Backup Server."""


def is_saved(guest: Guest, key: str, drive: Mapping[str, str]) -> tuple[bool, str]:
    """Return whether a backup includes a disk, and the reason (``get_backup_volumes``)."""
    if guest.kind is Kind.QEMU:
        if key.startswith("efidisk") and guest.config.get("bios") != "ovmf":
            return False, "efidisk but no OVMF BIOS"
        return drive.get("backup") != "0", f"backup={'no' if 'backup' in drive else 'yes'}"
    if key == "rootfs":
        return True, "rootfs"
    if drive["file"].startswith("/"):
        return False, "not a volume"
    is_wanted = drive.get("backup") == "1"
    return is_wanted, "enabled" if is_wanted else "disabled"


def contents(world: World, guest: Guest) -> dict[str, Saved]:
    """Return what a backup that starts now would contain of each disk."""
    found: dict[str, Saved] = {}
    for key, value in guest.config.items():
        if not (drives.is_drive(key) or drives.is_mount(key)) or drives.is_cdrom(value):
            continue
        drive = drives.parse(value)
        volume = volumes.find(world, drive.get("file", ""), guest.node)
        if volume is not None and is_saved(guest, key, drive)[0]:
            used = volumes.data_bytes(world, volume)
            found[key] = Saved(used_bytes=used, software=world.saved(volume.software))
    return found


def newest(world: World, vmid: int) -> Volume | None:
    """Return the newest backup of a guest."""
    found = [
        volume
        for volume in world.volumes.values()
        if (volume.content, volume.vmid) == ("backup", vmid) and not volume.unfinished
    ]
    return max(found, key=lambda volume: volume.ctime, default=None)


def previous(world: World, guest: Guest, storage: Storage) -> Volume | None:
    """Return the backup on a Proxmox Backup Server whose chunks the next one uses."""
    if not storage.is_pbs:
        return None
    start = f"{storage.name}:backup/{group(guest)}/"
    found = (one for one in world.volumes.values() if one.vmid == guest.vmid)
    own = (one for one in found if one.volid.startswith(start) and not one.unfinished)
    return max(own, key=lambda one: one.ctime, default=None)


def data_bytes(backup: Volume) -> int:
    """Return how many bytes a restore writes."""
    return backup.used_bytes * (1 if backup.format in {"vma", "tar"} else _COMPRESSION)


def payload(world: World, guest: Guest) -> int:
    """Return how many bytes a backup of a guest reads."""
    return sum(disk.used_bytes for disk in contents(world, guest).values())


def name(guest: Guest, at: dt.datetime, compress: str) -> str:
    """Return the file name of a backup that starts at ``at``."""
    extension = _EXTENSIONS[guest.kind, compress.replace("1", "lzo")]
    return f"vzdump-{guest.kind.value}-{guest.vmid}-{at:%Y_%m_%d-%H_%M_%S}.{extension}"


def snapshot_name(guest: Guest, at: dt.datetime) -> str:
    """Return the name of a backup on a Proxmox Backup Server."""
    return f"{group(guest)}/{at:%Y-%m-%dT%H:%M:%SZ}"


def group(guest: Guest) -> str:
    """Return the group of a guest's backups on a Proxmox Backup Server."""
    return f"{_type(guest)}/{guest.vmid}"


def _type(guest: Guest) -> str:
    return "vm" if guest.kind is Kind.QEMU else "ct"


def begin(world: World, guest: Guest, storage: Storage, at: dt.datetime) -> Volume:
    """Create an unfinished backup on a Proxmox Backup Server. PVE lists it with the size 1."""
    return volumes.add(
        world,
        Volume(
            volid=f"{storage.name}:backup/{snapshot_name(guest, at)}",
            node="",
            size_bytes=1,
            used_bytes=0,
            format=f"pbs-{_type(guest)}",
            content="backup",
            ctime=int(at.timestamp()),
            vmid=guest.vmid,
            unfinished=True,
        ),
    )


def path(storage: Storage, file: str) -> str:
    """Return the path of a backup on its node."""
    folder = storage.options.get("path", f"/mnt/pve/{storage.name}")
    return f"{folder}/dump/{file.rpartition('/')[2]}"


def write(
    world: World,
    guest: Guest,
    storage: Storage,
    at: dt.datetime,
    *,
    compress: str = "zstd",
    notes: str = "",
    is_protected: bool = False,
) -> Volume:
    """Create a backup of the current state of a guest, dated ``at``.

    Raises:
        TaskError: the storage is full.
    """
    saved = contents(world, guest)
    size = sum(disk.used_bytes for disk in saved.values())
    if storage.is_pbs or compress != "0":
        size //= _COMPRESSION
    file = snapshot_name(guest, at) if storage.is_pbs else name(guest, at, compress)
    if volumes.free_bytes(storage, guest.node) < size:
        if storage.is_pbs:
            raise TaskError(pbs.no_space(storage))
        raise TaskError("vma_queue_write: write error - No space left on device")
    config = {key: value for key, value in guest.config.items() if key != "lock"}
    is_pbs = storage.is_pbs
    base = previous(world, guest, storage) if storage.server.bad_chunks else None
    backup = volumes.add(
        world,
        Volume(
            volid=f"{storage.name}:backup/{file}",
            node=volumes.place(storage, guest.node),
            size_bytes=_logical_bytes(guest, saved) if is_pbs else max(1, size),
            used_bytes=size,
            format=f"pbs-{_type(guest)}" if is_pbs else file.partition(".")[2],
            content="backup",
            ctime=int(at.timestamp()),
            vmid=guest.vmid,
            saved=saved,
            firewall=firewall_file.read(world, guest.vmid),
            notes=_filled(world, guest, notes),
            protected=is_protected,
            key=pbs.key_of(storage),
            config=replace(guest, config=config, pending={}, deletes={}, snapshots={}).text(),
        ),
    )
    pbs.upload(storage, backup, base)
    if is_pbs and storage.verifies_new:
        pbs.verify(backup, storage)
    return backup


def _logical_bytes(guest: Guest, saved: Mapping[str, Saved]) -> int:
    """Return the size that a backup server shows: whole disks of a VM, files of a container."""
    if guest.kind is Kind.LXC:
        return _INDEX_BYTES + sum(disk.used_bytes for disk in saved.values())
    sizes = (drives.parse(guest.config[key]).get("size", "0") for key in saved)
    return _INDEX_BYTES + sum(map(drives.size_bytes, sizes))


def check_notes(template: str) -> None:
    """Refuse a ``notes-template`` with unknown variables.

    It follows ``verify_notes_template`` in ``PVE/VZDump.pm`` (pve-manager).
    """
    if "\n" in template:
        raise bad_parameters({"notes-template": "contains a line feed\n"})
    unknown = [
        f"escape sequence '{found[0]}' at char {found.start()}"
        for found in re.finditer(r"\\(.)", template)
        if found[1] not in "n\\"
    ] + [
        f"variable '{found[1]}' at char {found.end() - len(found[1])}"
        for found in re.finditer(r"\{\{([^\s{}]+)\}\}", template)
        if found[1] not in {"cluster", "guestname", "node", "vmid"}
    ]
    if unknown:
        raise bad_parameters({"notes-template": f"found unknown: {', '.join(unknown)}\n"})


def _filled(world: World, guest: Guest, notes: str) -> str:
    """Return a ``notes-template`` with its variables replaced."""
    for word, value in (
        ("guestname", status.name_of(guest)),
        ("node", guest.node),
        ("vmid", str(guest.vmid)),
        ("cluster", world.spec.name),
    ):
        notes = notes.replace("{{" + word + "}}", value)
    return notes.replace("\\n", "\n")


_PERIODS: Mapping[str, Callable[[dt.datetime], object]] = {
    "keep-last": lambda at: at,
    "keep-hourly": lambda at: (at.date(), at.hour),
    "keep-daily": lambda at: at.date(),
    "keep-weekly": lambda at: at.isocalendar()[:2],
    "keep-monthly": lambda at: (at.year, at.month),
    "keep-yearly": lambda at: at.year,
}
"""The options of a retention policy in PVE's order, and the period of a backup for each."""

_USUAL_NAME = re.compile(r"vzdump-(?:qemu|lxc)-\d+-\d{4}_\d\d_\d\d-\d\d_\d\d_\d\d\.")


def has_usual_name(volume: Volume) -> bool:
    """Return whether a backup has the name that ``vzdump`` gives it. Others are never pruned."""
    file = volume.name.rpartition("/")[2]
    return bool(_USUAL_NAME.match(file) or pbs.NAME.fullmatch(volume.name))


def marks(found: Sequence[Volume], policy: Mapping[str, str]) -> dict[str, str]:
    """Return what a policy does to each backup: keep, remove, protected or renamed.

    It follows ``prune_mark_backup_group`` in ``PVE/Storage.pm``. Each option keeps the newest
    backup of a number of periods. Periods that an earlier option has covered do not count.
    An unfinished backup is kept only if it is the newest, and it covers no period.
    """
    known = {volume.volid: "renamed" for volume in found if not has_usual_name(volume)}
    known |= {volume.volid: "protected" for volume in found if volume.protected}
    counts = {name: int(policy.get(name, "0")) for name in _PERIODS}
    if policy.get("keep-all") == "1" or not any(counts.values()):
        return {volume.volid: known.get(volume.volid, "keep") for volume in found}
    newest_first = sorted(found, key=lambda volume: volume.ctime, reverse=True)
    finished = [volume for volume in newest_first if not volume.unfinished]
    for name, period_of in _PERIODS.items():
        if counts[name]:
            _keep(finished, known, counts[name], period_of)
    known |= {volume.volid: "keep" for volume in newest_first[:1] if volume.unfinished}
    return {volume.volid: known.get(volume.volid, "remove") for volume in found}


def _keep(
    newest_first: Sequence[Volume],
    known: dict[str, str],
    count: int,
    period_of: Callable[[dt.datetime], object],
) -> None:
    periods = {
        volume.volid: period_of(dt.datetime.fromtimestamp(volume.ctime, dt.UTC))
        for volume in newest_first
    }
    covered = {periods[volid] for volid, mark in known.items() if mark == "keep"}
    kept: set[object] = set()
    for volume in newest_first:
        period = periods[volume.volid]
        if volume.volid in known or period in covered:
            continue
        if period in kept:
            known[volume.volid] = "remove"
        elif len(kept) >= count:
            return
        else:
            kept.add(period)
            known[volume.volid] = "keep"
