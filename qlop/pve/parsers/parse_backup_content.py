"""Read the configurations of guests that backups contain."""

import re
from urllib.parse import unquote

from qlop.model.guest.guest import GuestKind
from qlop.model.observed.state import GuestConfig
from qlop.model.reading import Unknown
from qlop.ports import Json
from qlop.pve.parsers.parse_config import parse_config
from qlop.pve.parsers.payload import FormatError, integer, reading_of, row_of

_RAW = re.compile(r"(lxc\.[\w.-]+)\s*[:=]\s*(.*)")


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
