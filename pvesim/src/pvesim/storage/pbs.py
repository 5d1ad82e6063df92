"""Answer for a Proxmox Backup Server: its lists, and what it refuses.

It follows ``PVE/Storage/PBSPlugin.pm`` (pve-storage) and ``api2/admin/datastore.rs``
(proxmox-backup). A backup is listed from its start, but it can be read only after its end.
"""

import re
from collections.abc import Sequence

from pvesim.core.call import Call
from pvesim.core.state import Storage, Volume
from pvesim.messages import ApiError, Row

NAME = re.compile(r"backup/(?:vm|ct)/(\d+)/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ")

_FAILED = "proxmox-backup-client failed: Error:"
_LIST_TIMEOUT_S = 120.0


def row(storage: Storage, backup: Volume) -> Row:
    """Return the fields of a listed backup that only this type of storage has."""
    found: Row = {}
    if backup.verification:
        task = f"UPID:pbs:00000001:00000001:00000000:{backup.ctime:08X}:verify::root@pam:"
        found["verification"] = {"state": backup.verification, "upid": task}
    if (key := storage.options.get("encryption-key")) and not backup.unfinished:
        found["encrypted"] = key
    return found


def wait_for_list(call: Call, storage: Storage, backups: Sequence[Volume]) -> None:
    """Delay an answer by the time in which the server reads these backups.

    Raises:
        ApiError: PVE does not wait that long.
    """
    seconds = storage.list_s_per_backup * len(backups)
    if seconds > _LIST_TIMEOUT_S:
        raise ApiError("error listing snapshots - 500 read timeout", delay_s=_LIST_TIMEOUT_S)
    call.delay_s = seconds


def prune_refusal(storage: Storage) -> str:
    """Return why the server neither deletes backups nor previews that. Empty: it does."""
    if storage.may_prune:
        return ""
    path = "/".join(filter(None, map(storage.options.get, ("datastore", "namespace"))))
    return (
        f"{_FAILED} permission check failed - missing Datastore.Modify|Datastore.Prune on "
        f"/datastore/{path}"
    )


def check_finished(backup: Volume) -> None:
    """Refuse to read a backup that has no index yet.

    Raises:
        ApiError: the backup is unfinished.
    """
    if backup.unfinished:
        raise ApiError(f"{_FAILED} unable to load blob 'index.json.blob' of {backup.name}")


def verify(backup: Volume) -> None:
    """Verify a backup, as a verify job does. It skips unfinished ones."""
    if not backup.unfinished:
        backup.verification = "failed" if backup.damaged else "ok"
