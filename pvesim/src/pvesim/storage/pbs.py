"""Answer for a Proxmox Backup Server: its lists, and what it refuses.

It follows ``PVE/Storage/PBSPlugin.pm`` (pve-storage) and ``api2/admin/datastore.rs``
(proxmox-backup). A backup is listed from its start, but it can be read only after its end.
"""

import re
from collections.abc import Sequence

from pvesim.core.call import Call
from pvesim.core.state import Storage, Task, Volume
from pvesim.messages import ApiError, Row, TaskError

NAME = re.compile(r"backup/(?:vm|ct)/(\d+)/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ")
KEY = "encryption-key"

_SHORT_KEY = len("01:23:45:67:89:ab:cd:ef")
_FAILED = "proxmox-backup-client failed: Error:"
_LIST_TIMEOUT_S = 120.0


def key_of(storage: Storage) -> str:
    """Return the fingerprint of the key that PVE has for a storage. Empty: it has none."""
    return storage.options.get(KEY, "") if storage.is_pbs else ""


def row(backup: Volume) -> Row:
    """Return the fields of a listed backup that only this type of storage has."""
    found: Row = {}
    if backup.verification:
        task = f"UPID:pbs:00000001:00000001:00000000:{backup.ctime:08X}:verify::root@pam:"
        found["verification"] = {"state": backup.verification, "upid": task}
    if backup.key:
        found["encrypted"] = backup.key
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


def _key_refusal(storage: Storage, backup: Volume) -> str:
    """Return why the client can't decrypt a backup, as ``check_fingerprint`` words it."""
    needed, given = backup.key, key_of(storage)
    if needed in {"", given}:
        return ""
    if not given:
        return f"missing key - manifest was created with key {needed[:_SHORT_KEY]}"
    return (
        f"wrong key - manifest's key {needed[:_SHORT_KEY]} does not match provided key "
        f"{given[:_SHORT_KEY]}"
    )


def check_key(storage: Storage, backup: Volume) -> None:
    """Refuse to show the configuration in a backup that is encrypted with another key.

    Raises:
        ApiError: the storage does not have the key of the backup.
    """
    if refusal := _key_refusal(storage, backup):
        raise ApiError(f"{_FAILED} {refusal}")


def check_key_in_task(task: Task, storage: Storage, backup: Volume, file: str) -> None:
    """Fail a restore that can't decrypt the first ``file``. Only the task's log has the reason.

    Raises:
        TaskError: the storage does not have the key of the backup.
    """
    if refusal := _key_refusal(storage, backup):
        task.say(f"Error: {refusal}")
        mode = "encrypt" if key_of(storage) else "none"
        raise TaskError(
            f"command '/usr/bin/proxmox-backup-client restore '--crypt-mode={mode}' "
            f"{backup.name.removeprefix('backup/')} {file}' failed: exit code 255"
        )


def verify(backup: Volume) -> None:
    """Verify a backup, as a verify job does. It skips unfinished ones."""
    if not backup.unfinished:
        backup.verification = "failed" if backup.damaged else "ok"
