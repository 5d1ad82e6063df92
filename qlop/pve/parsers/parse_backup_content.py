"""Read the configurations of guests that backups contain."""

import re
from urllib.parse import unquote

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.owner_mark import parse_mark
from qlop.model.observed.last_known import ArchivedGuest, KnownGuest
from qlop.model.observed.reading import Unknown
from qlop.model.observed.state import GuestConfig
from qlop.model.observed.vmid_uses import StoredVolume
from qlop.ports import Json
from qlop.pve.parsers.parse_config import parse_config
from qlop.pve.parsers.payload import FormatError, integer, reading_of, row_of

_CONTAINER = re.compile(r"vzdump-lxc-|backup/ct/")
"""In the file name of a container's backup, or in its group on a Proxmox Backup Server."""

_RAW = re.compile(r"(lxc\.[\w.-]+)\s*[:=]\s*(.*)")


def kind_of(volume: str) -> GuestKind:
    """Return whether a backup contains a VM or a container."""
    return GuestKind.CONTAINER if _CONTAINER.search(volume) is not None else GuestKind.VM


@reading_of("configuration in the backup")
def parse_backup_config(kind: GuestKind, payload: Json) -> GuestConfig:
    """Return the configuration of the guest in a backup.

    ``payload`` is the text of the file. Snapshots are left out.
    """
    if not isinstance(payload, str):
        raise FormatError("expected a text")
    current = payload.partition("\n[")[0].splitlines()
    notes = [unquote(line[1:]) for line in current if line[:1] == "#" and line[:8] != "#qmdump#"]
    options: dict[str, Json] = {"description": "\n".join(notes)} if notes else {}
    raw: list[Json] = []
    for line in current:
        key, colon, value = line.partition(": ")
        if found_raw := _RAW.fullmatch(line):
            raw.append([found_raw[1], found_raw[2]])
        elif line[:1] != "#" and colon:
            options[key] = value.strip()
    if raw:
        options["lxc"] = raw
    found = parse_config(kind, options)
    if isinstance(found, Unknown):
        raise FormatError(found.reason)
    return found.value


@reading_of("size of the backup")
def parse_data_bytes(payload: Json) -> int:
    """Return how much data a backup has at least, from ``GET …/content/{volume}``.

    For a VM, a Proxmox Backup Server shows only the sizes of the disks, however empty they are.
    """
    row = row_of(payload)
    return 0 if row.get("format") == "pbs-vm" else integer(row, "size")


def parse_archived(payload: Json, backup: StoredVolume) -> ArchivedGuest | None:
    """Return the guest of a backup, None if it has no owner mark of qlop.

    ``payload`` is the configuration file in the backup. The notes are url-encoded comment lines
    at its top. If the mark names another VMID, the guest was a copy and not a guest of qlop.
    """
    if not isinstance(payload, str):
        return None
    lines = payload.splitlines()
    notes = [unquote(line[1:]) for line in lines if line.startswith("#")]
    mark = parse_mark("\n".join(notes))
    if mark is None or mark.vmid != backup.vmid:
        return None
    options = dict(line.split(": ", 1) for line in lines if line[:1] != "#" and ": " in line)
    guest = KnownGuest(
        vmid=mark.vmid,
        kind=kind_of(backup.volume),
        name=options.get("name") or options.get("hostname") or f"{mark.service}-{mark.index}",
        node=backup.node,
        replica=(mark.service, mark.index),
        hardware_id=mark.hardware_id,
        storage=options.get("rootfs", "").partition(":")[0],
        generation=mark.generation,
        line=mark.line,
    )
    return ArchivedGuest(mark=mark, guest=guest)
