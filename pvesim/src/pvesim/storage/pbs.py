"""Answer for a Proxmox Backup Server: its lists, and what it refuses.

It follows ``PVE/Storage/PBSPlugin.pm`` (pve-storage) and ``api2/admin/datastore.rs``
(proxmox-backup). A backup is listed from its start, but it can be read only after its end.
"""

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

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
_BAD_REQUEST = "400 Bad Request"
"""Where PVE calls the API of the server itself, it passes on only the status line."""


def key_of(storage: Storage) -> str:
    """Return the fingerprint of the key that PVE has for a storage. Empty: it has none."""
    if storage.server.key_file is not None:
        return storage.server.key_file
    return storage.options.get(KEY, "") if storage.is_pbs else ""


def row(backup: Volume) -> Row:
    """Return the fields of a listed backup that only this type of storage has."""
    found: Row = {}
    if backup.verification:
        task = f"UPID:pbs:00000001:00000001:00000000:{backup.verified_at or backup.ctime:08X}:verify::root@pam:"
        found["verification"] = {"state": backup.verification, "upid": task}
    if backup.key:
        found["encrypted"] = backup.key
    return found


def repository(storage: Storage) -> str:
    """Return the user, the server and the datastore, as the client takes them."""
    user = storage.options.get("username", "root@pam")
    return f"{user}@{storage.options.get('server', storage.name)}:{_datastore(storage)}"


def _datastore(storage: Storage) -> str:
    return storage.options.get("datastore", storage.name)


def client_command(storage: Storage, verb: str, arguments: str, *, is_unprivileged: bool) -> str:
    """Return the command with which PVE saves or restores a container."""
    mapped = ""
    if is_unprivileged:
        mapped = "lxc-usernsexec -m u:0:100000:65536 -m g:0:100000:65536 -- "
    mode = "encrypt" if key_of(storage) else "none"
    namespace = storage.options.get("namespace", "")
    return (
        f"{mapped}/usr/bin/proxmox-backup-client {verb} '--crypt-mode={mode}' {arguments}"
        f" --repository {repository(storage)}{namespace and f' --ns {namespace}'}"
    )


def attributes(storage: Storage, backup: Volume | None) -> Row:
    """Return the fields of one backup that differ from those of other storages.

    Raises:
        ApiError: the server does not answer, or the backup is absent or unfinished.
    """
    if refusal := _unavailable(storage):
        raise ApiError(f"{_FAILED} {refusal}")
    if backup is None:
        raise ApiError(f"{_FAILED} ENOENT: No such file or directory")
    if backup.unfinished:
        why = "No such file or directory (os error 2)"
        raise ApiError(f"{_FAILED} unable to load blob '{_index(backup)}' - {why}")
    namespace = storage.options.get("namespace", "").replace("/", "%2f")
    path = f"pbs://{repository(storage)}/{backup.name.removeprefix('backup/')}"
    return {
        "path": f"{path}?ns={namespace}" if namespace else path,
        "used": backup.size_bytes,
        "protected": backup.protected,
    }


def _unavailable(storage: Storage, *, writes: bool = False) -> str:
    """Return why the client can't use the datastore. Empty: it can."""
    if storage.server.is_down:
        return "client error (Connect)"
    mode = storage.server.maintenance
    if mode == "offline" or (mode and writes):
        return f"datastore '{_datastore(storage)}' is unavailable: {mode} maintenance mode:"
    return ""


def wait_for_list(call: Call, storage: Storage, backups: Sequence[Volume]) -> None:
    """Delay an answer by the time in which the server reads these backups.

    Raises:
        ApiError: PVE does not wait that long, or the datastore is offline.
    """
    if _unavailable(storage):
        raise ApiError(f"error listing snapshots - {_BAD_REQUEST}")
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


def new_refusal(storage: Storage, name: str) -> str:
    """Return why the server refuses a new backup. Empty: it accepts it."""
    if storage.server.read_only:
        return f"missing permissions 'Datastore.Backup' on '{_path(storage)}'"
    return _unavailable(storage, writes=True) or _owner_refusal(storage, group_of(name))


def check_new(storage: Storage, name: str) -> None:
    """Refuse a new backup, with the words of QEMU.

    Raises:
        TaskError: the server refuses.
    """
    if refusal := new_refusal(storage, name):
        raise TaskError(f"backup connect failed: command error: {refusal}")


def no_space(storage: Storage) -> str:
    """Return the error of the client if the datastore is full."""
    return (
        f"inserting chunk on store '{_datastore(storage)}' failed for {'0' * 64} - write failed:"
        " No space left on device (os error 28)"
    )


def prune_refusal(storage: Storage, group: str = "") -> str:
    """Return why the server neither deletes backups nor previews that. Empty: it does."""
    if storage.server.read_only or not storage.may_prune:
        return f"{_FAILED} {_denial(storage, 'Datastore.Prune')}"
    refusal = _unavailable(storage, writes=True) or _owner_refusal(storage, group)
    return refusal and f"{_FAILED} {refusal}"


@contextmanager
def reading(storage: Storage, backup: Volume | None) -> Iterator[None]:
    """Lock a backup as a reader does. Other types of storage have no such lock."""
    locked = [backup.volid] if backup is not None and storage.is_pbs else []
    storage.server.readers += locked
    try:
        yield
    finally:
        for volid in locked:
            storage.server.readers.remove(volid)


def _lock_refusal(storage: Storage, backup: Volume) -> str:
    if backup.volid not in storage.server.verifying and backup.volid not in storage.server.readers:
        return ""
    file = backup.name.removeprefix("backup/").replace("/", "-")
    return f'unable to acquire snapshot lock "/run/proxmox-backup/locks/{storage.name}/{file}"'


def check_deletion(storage: Storage, backup: Volume, task: Task | None = None) -> None:
    """Refuse to delete one backup. Only the log of ``task`` names a lock.

    Raises:
        TaskError: the user may not, or the backup is locked or protected.
    """
    if refusal := prune_refusal(storage, group_of(backup.name)):
        raise TaskError(refusal)
    if refusal := _lock_refusal(storage, backup):
        if task is not None:
            task.say("Error: failed to delete snapshot - Error {")
            task.say(f"    context: \"while destroying snapshot '{backup.name}'\",")
            task.say("    source: Error {")
            task.say(f"        context: {json.dumps(refusal)},")
            task.say("    },")
        raise TaskError("proxmox-backup-client failed: }")  # PVE takes the client's last line.
    if backup.protected and storage.is_pbs:
        raise TaskError(
            f'{_FAILED} failed to delete snapshot - "cannot remove protected snapshot"'
        )


def check_update(storage: Storage, backup: Volume | None, *, protects: bool) -> None:
    """Refuse to change the notes or the protection. A lock prevents only the protection.

    Raises:
        ApiError: the server refuses, or is down.
    """
    if storage.server.is_down and protects:
        raise ApiError(volumes.no_connection(storage))
    if storage.server.read_only and not storage.server.is_down:
        denial = _denial(storage, "Datastore.Backup")
        raise ApiError("403 Forbidden" if protects else f"{_FAILED} {denial}")
    if backup is None:
        refusal = "ENOENT: No such file or directory"
    else:
        locked = _lock_refusal(storage, backup) if protects else ""
        refusal = _owner_refusal(storage, group_of(backup.name)) or locked
    if refusal := _unavailable(storage, writes=True) or refusal:
        raise ApiError(_BAD_REQUEST if protects else f"{_FAILED} {refusal}")


def remove(world: World, backup: Volume) -> None:
    """Delete a backup of any storage. On a server, its space stays used until a garbage collection.

    A pruning skips a locked backup, and does not fail.
    """
    storage = world.storages[backup.storage]
    if _lock_refusal(storage, backup):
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
        raise ApiError(f"{_FAILED} {_no_index(backup)}")


def _index(backup: Volume) -> str:
    return f'"/backup/{backup.storage}/{backup.name.removeprefix("backup/")}/index.json.blob"'


def _no_index(backup: Volume) -> str:
    return f"open file {_index(backup)} failed - not found"


def open_files(storage: Storage, volid: str, backup: Volume | None) -> Volume:
    """Return a backup as ``proxmox-file-restore`` opens it, which passes on the server's status.

    Raises:
        ApiError: it can't be opened.
    """
    if refusal := _unavailable(storage):
        raise ApiError(refusal, status=500 if storage.server.is_down else 400)
    if backup is None:
        raise ApiError(f"snapshot {volid.partition(':backup/')[2]} does not exist.", status=400)
    if backup.unfinished:
        raise ApiError(_no_index(backup), status=404)
    if refusal := _key_refusal(storage, backup):
        raise ApiError(refusal)
    return backup


def open_config(storage: Storage, volid: str, backup: Volume | None) -> Volume:
    """Return a backup as ``proxmox-backup-client`` opens it.

    Raises:
        ApiError: it can't be opened.
    """
    if refusal := _no_key_file(storage):
        raise ApiError(refusal)
    try:
        return open_files(storage, volid, backup)
    except ApiError as error:
        raise ApiError(f"{_FAILED} {error.text}") from None


def _no_key_file(storage: Storage) -> str:
    """Return why PVE does not start the client (``pbs_open_encryption_key``). Empty: it does."""
    noted = "" if key_of(storage) else storage.options.get(KEY, "")
    return noted and f"encryption configured ('{noted}') but no encryption key file found!"


def _key_refusal(storage: Storage, backup: Volume) -> str:
    """Return why the client can't open a backup. For keys it follows ``check_fingerprint``."""
    if is_hidden(storage, backup):
        return _owner_refusal(storage, group_of(backup.name))
    needed, given = backup.key, key_of(storage)
    if needed in {"", given}:
        return ""
    if not given:
        return f"missing key - manifest was created with key {needed[:_SHORT_KEY]}"
    return (
        f"wrong key - unable to verify signature since manifest's key {needed[:_SHORT_KEY]} does"
        f" not match provided key {given[:_SHORT_KEY]}"
    )


def check_key(storage: Storage, backup: Volume) -> None:
    """Refuse to show the configuration in a backup that is encrypted with another key.

    Raises:
        ApiError: the storage does not have the key of the backup.
    """
    if refusal := _no_key_file(storage):
        raise ApiError(refusal)
    if refusal := _key_refusal(storage, backup):
        raise ApiError(f"{_FAILED} {refusal}")


def check_key_in_task(task: Task, storage: Storage, backup: Volume, file: str) -> None:
    """Fail a restore that can't decrypt the first ``file``. Only the task's log has the reason.

    Raises:
        TaskError: the storage does not have the key of the backup.
    """
    if refusal := _no_key_file(storage) or _unavailable(storage) or _key_refusal(storage, backup):
        task.say(f"Error: {refusal}")
        mode = "encrypt" if key_of(storage) else "none"
        raise TaskError(
            f"command '/usr/bin/proxmox-backup-client restore '--crypt-mode={mode}' "
            f"{backup.name.removeprefix('backup/')} {file}' failed: exit code 255"
        )


def bad_chunks(storage: Storage, backup: Volume) -> set[bytes]:
    """Return the content of each file of a backup that has a damaged chunk."""
    return {
        content
        for group, content in storage.server.bad_chunks
        if group == group_of(backup.name)
        and any(content in disk.software.files.values() for disk in backup.saved.values())
    }


def is_damaged(storage: Storage, backup: Volume) -> bool:
    """Return whether the data of a backup can't be read to the end."""
    return backup.damaged or bool(bad_chunks(storage, backup))


def upload(storage: Storage, backup: Volume, previous: Volume | None) -> None:
    """Replace the damaged chunks of a new backup, unless it takes them over from ``previous``.

    The server offers no chunks of a backup that has failed its verification (``api2/backup``).
    """
    if previous is not None and previous.verification == "failed":
        group = group_of(backup.name)
        storage.server.bad_chunks -= {(group, one) for one in bad_chunks(storage, backup)}


def verify(backup: Volume, storage: Storage | None = None) -> None:
    """Verify a backup and its chunks on ``storage``, as a verify job does, unless it is unfinished."""
    if not backup.unfinished:
        has_failed = backup.damaged if storage is None else is_damaged(storage, backup)
        backup.verification = "failed" if has_failed else "ok"
