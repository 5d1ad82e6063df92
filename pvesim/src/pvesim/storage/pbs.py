"""Answer for a Proxmox Backup Server: its lists, and what it refuses.

It follows ``PVE/Storage/PBSPlugin.pm`` (pve-storage) and ``api2/admin/datastore.rs``
(proxmox-backup). A backup is listed from its start, but it can be read only after its end.
"""

import re
from collections.abc import Sequence

from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.core.state import Storage, Task, Volume
from pvesim.messages import ApiError, Row, TaskError
from pvesim.storage import volumes

NAME = re.compile(r"backup/(?:vm|ct)/(\d+)/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ")
KEY = "encryption-key"

_SHORT_KEY = len("01:23:45:67:89:ab:cd:ef")
_FAILED = "proxmox-backup-client failed: Error:"
_LIST_TIMEOUT_S = 120.0


def key_of(storage: Storage) -> str:
    """Return the fingerprint of the key that PVE has for a storage. Empty: it has none."""
    if storage.server.key_file is not None:
        return storage.server.key_file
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


def group_of(name: str) -> str:
    """Return the group of the backup with this name, such as ``vm/100``."""
    return name.removeprefix("backup/").rpartition("/")[0]


def _path(storage: Storage) -> str:
    parts = map(storage.options.get, ("datastore", "namespace"))
    return f"/datastore/{'/'.join(filter(None, parts))}"


def _denial(storage: Storage, privilege: str) -> str:
    return f"permission check failed - missing Datastore.Modify|{privilege} on {_path(storage)}"


def _owner_refusal(storage: Storage, group: str) -> str:
    owner, user = storage.server.owners.get(group), storage.options.get("username", "root@pam")
    return f"backup owner check failed ({user} != {owner})" if owner else ""


def is_hidden(storage: Storage, backup: Volume) -> bool:
    """Return whether the server lists a backup only for another owner. A reader sees all."""
    return not storage.server.read_only and group_of(backup.name) in storage.server.owners


def check_new(storage: Storage, name: str) -> None:
    """Refuse a new backup of a reader, or in the group of another owner.

    Raises:
        TaskError: the server refuses.
    """
    refusal = _owner_refusal(storage, group_of(name))
    if storage.server.read_only:
        refusal = f"missing permissions 'Datastore.Backup' on '{_path(storage)}'"
    if refusal:
        raise TaskError(f"backup connect failed: command error: {refusal}")


def prune_refusal(storage: Storage, group: str = "") -> str:
    """Return why the server neither deletes backups nor previews that. Empty: it does."""
    if storage.server.read_only or not storage.may_prune:
        return f"{_FAILED} {_denial(storage, 'Datastore.Prune')}"
    refusal = _owner_refusal(storage, group)
    return refusal and f"{_FAILED} {refusal}"


def _lock_refusal(storage: Storage, backup: Volume) -> str:
    if backup.volid not in storage.server.verifying:
        return ""
    file = backup.name.removeprefix("backup/").replace("/", "-")
    return f'unable to acquire snapshot lock "/run/proxmox-backup/locks/{storage.name}/{file}"'


def check_deletion(storage: Storage, backup: Volume) -> None:
    """Refuse to delete one backup.

    Raises:
        TaskError: the user may not, or a verification has locked the backup.
    """
    if refusal := prune_refusal(storage, group_of(backup.name)):
        raise TaskError(refusal)
    if refusal := _lock_refusal(storage, backup):
        raise TaskError(f"{_FAILED} {refusal}")


def check_update(storage: Storage, backup: Volume, *, protects: bool) -> None:
    """Refuse to change the notes or the protection. A verification locks only the protection.

    Raises:
        ApiError: the server refuses, or is down.
    """
    if storage.server.is_down:
        raise ApiError(volumes.no_connection(storage))
    refusal = _owner_refusal(storage, group_of(backup.name))
    if storage.server.read_only:
        refusal = _denial(storage, "Datastore.Backup")
    if refusal := refusal or (_lock_refusal(storage, backup) if protects else ""):
        raise ApiError(refusal if protects else f"{_FAILED} {refusal}")


def remove(world: World, backup: Volume) -> None:
    """Delete a backup of any storage. On a server, its space stays used until a garbage collection.

    A pruning skips a locked backup, and does not fail.
    """
    storage = world.storages[backup.storage]
    if backup.volid in storage.server.verifying:
        return
    volumes.drop(world, backup)
    if storage.is_pbs:
        touched_at = max(backup.ctime, storage.server.collected_at)
        storage.server.garbage.append((touched_at, backup.used_bytes))
        storage.own_bytes[""] += backup.used_bytes


def check_finished(backup: Volume) -> None:
    """Refuse to read a backup that has no index yet.

    Raises:
        ApiError: the backup is unfinished.
    """
    if backup.unfinished:
        raise ApiError(f"{_FAILED} unable to load blob 'index.json.blob' of {backup.name}")


def _key_refusal(storage: Storage, backup: Volume) -> str:
    """Return why the client can't open a backup. For keys it follows ``check_fingerprint``."""
    if is_hidden(storage, backup):
        return _owner_refusal(storage, group_of(backup.name))
    needed, given = backup.key, key_of(storage)
    if not given and (noted := storage.options.get(KEY)):  # ``pbs_open_encryption_key``
        return f"encryption configured ('{noted}') but no encryption key file found!"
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
