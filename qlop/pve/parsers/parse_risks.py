"""Read the times of backups from the preview of a pruning, and from the log of a backup task."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime

from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest
from qlop.ports import Json
from qlop.pve.parsers.payload import FormatError, instant, integer, reading_of, rows_of, text

# The lines of ``exec_backup`` and ``exec_backup_task`` in PVE/VZDump.pm.
_STORAGE = re.compile(r"INFO: starting new backup job: .* --storage '?([\w.-]+)")
_BEGUN = re.compile(r"INFO: creating Proxmox Backup Server archive '(?:vm|ct)/(\d+)/(\S+Z)'")
_FINISHED = re.compile(r"INFO: Finished Backup of VM (\d+) ")


@dataclass(frozen=True, slots=True, kw_only=True)
class LoggedBackups:
    """The backups that a task has finished on a Proxmox Backup Server."""

    storage: str
    """Empty if the task has used the default storage of its node."""
    times: Mapping[VmId, datetime]


@reading_of("preview of deleted backups")
def parse_newest_backups(
    payload: Json, guests: Mapping[VmId, ObservedGuest]
) -> Mapping[VmId, datetime]:
    """Return the time of the newest backup of each of ``guests``, from ``GET …/prunebackups``."""
    found: dict[VmId, datetime] = {}
    for row in rows_of(payload):
        guest, at = guests.get(VmId(integer(row, "vmid"))), instant(row, "ctime")
        if guest is not None and at is not None and text(row, "type") == guest.kind.value:
            found[guest.vmid] = max(at, found.get(guest.vmid, at))
    return found


@reading_of("log of a backup task")
def parse_logged_backups(payload: Json) -> LoggedBackups:
    """Return the backups that have succeeded, also in a task that has failed for other guests."""
    storage, begun, times = "", dict[str, str](), {}
    for row in rows_of(payload):
        line = text(row, "t")
        if found := _BEGUN.match(line):
            begun[found[1]] = found[2]
        elif (found := _FINISHED.match(line)) and found[1] in begun:
            try:
                times[VmId(int(found[1]))] = datetime.fromisoformat(begun[found[1]])
            except ValueError as error:
                raise FormatError(str(error)) from error
        elif not storage and (found := _STORAGE.match(line)):
            storage = found[1]
    return LoggedBackups(storage=storage, times=times)
