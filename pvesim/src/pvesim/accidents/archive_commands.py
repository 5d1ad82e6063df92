"""Run the commands ``backup``, ``archive``, ``pbs`` and ``vzdump`` of ``pvesim do``."""

import datetime as dt
import hashlib
from dataclasses import replace

from pvesim.accidents.guest_commands import guest_of
from pvesim.backup import archives, jobs, pbs_jobs
from pvesim.cluster import Cluster
from pvesim.core.engine import World
from pvesim.core.software import App, Software
from pvesim.core.state import Storage, Volume
from pvesim.messages import ApiError, ScriptError, TaskError
from pvesim.storage import pbs

HELP = """\
backup VMID [STORAGE] [age=DAYS] [notes=TEXT] [protected=1] [unfinished=1] [split=1]
                                                 create a backup of any age
archive VMID | VOLID damage                      the backup is damaged: restores fail
archive VMID | VOLID damage app                  restores succeed, but services do not start
pbs STORAGE verify [SECONDS]                     verify all backups on a Proxmox Backup Server,
                                                 and lock them for that time
pbs STORAGE down | up                            the server is off: the storage is inactive
pbs STORAGE access read | write                  its user may only read, or also make backups
pbs STORAGE rights namespace | datastore         with rights only on a namespace, all sizes are 0
pbs STORAGE maintenance read-only|offline|off    set the maintenance mode of the datastore
pbs STORAGE read VMID SECONDS                    a reader locks the newest backup of a guest
pbs STORAGE damage VMID PATH                     damage a file in all backups that share its chunk
pbs STORAGE owner VMID USER                      give the backups of a guest to another user
pbs STORAGE sync [SOURCE]                        pull new backups from another server now
pbs STORAGE prune job RETENTION                  set the server's prune job, and run it now
pbs STORAGE gc                                   free the space of deleted backups
pbs STORAGE prune allow | deny                   give or take its user's right to delete backups
pbs STORAGE list SECONDS                         its time for each backup in a list
pbs STORAGE key new | lose | back                encrypt with a new key, lose it, or enter the key
                                                 of the newest encrypted backup again
pbs STORAGE keyfile new | lose | back            the same with the key's file, but not storage.cfg
vzdump conf NODE [OPTION=VALUE…]                 write /etc/vzdump.conf, the defaults of backups
vzdump hook NODE PHASE | ok                      the hook fails in job-init, job-start or job-end
vzdump cron HH:MM OPTION=VALUE…                  add a daily job to vzdump.cron, as before PVE 7.1
"""
_PBS_USAGE = (
    "pbs STORAGE verify [SECONDS] | prune allow|deny | list SECONDS | key[file] new|lose|back | down | up"
    " | access read|write | owner VMID USER | sync [SOURCE] | prune job RETENTION | gc"
    " | rights namespace|datastore | maintenance read-only|offline|off | read VMID SECONDS"
    " | damage VMID PATH"
)


def backup(cluster: Cluster, words: list[str]) -> str:
    """Run ``backup VMID [STORAGE] [age=DAYS] [notes=TEXT] [protected=1] [unfinished=1]``.

    Raises:
        ScriptError: the guest or storage is unknown, or the storage is full.
    """
    world = cluster.world
    guest = guest_of(world, words[0])
    options = dict(word.split("=", 1) for word in words[1:] if "=" in word)
    named = [word for word in words[1:] if "=" not in word]
    fitting = [name for name, one in world.storages.items() if "backup" in one.content]
    name = next(iter([*named, *sorted(fitting, key=lambda name: not world.storages[name].shared)]))
    if name not in fitting:
        raise ScriptError(
            f"storage '{name}' is unknown or allows no backups. Possible: {', '.join(fitting)}"
        )
    age = dt.timedelta(days=float(options.get("age", "0")))
    at = dt.datetime.fromtimestamp(world.stamp(), dt.UTC) - age
    taken = {
        one.ctime
        for one in world.volumes.values()
        if (one.storage, one.content, one.vmid) == (name, "backup", guest.vmid)
    }
    while at.timestamp() in taken:  # The name has the second, and would replace that backup.
        at += dt.timedelta(seconds=1)
    if options.get("unfinished") == "1":
        begun = archives.begin(world, guest, _server_of(world, name), at)
        return f"created unfinished backup {begun.volid}"
    split = _server_of(world, name) if options.get("split") == "1" else None
    try:
        archive = archives.write(
            world,
            guest,
            world.storages[name],
            at,
            notes=options.get("notes", ""),
            is_protected=options.get("protected") == "1",
        )
    except TaskError as error:
        raise ScriptError(str(error)) from error
    if split is not None:
        split.server.split.add(archive.name)
    return f"created backup {archive.volid}"


def vzdump_file(cluster: Cluster, words: list[str]) -> str:
    """Run ``vzdump conf``, ``vzdump cron`` or ``vzdump hook``.

    Raises:
        ScriptError: the command is invalid.
    """
    if words[0] == "hook":
        if words[2] not in {"job-init", "job-start", "job-end", "ok"}:
            raise ScriptError("vzdump hook NODE job-init | job-start | job-end | ok")
        cluster.world.nodes[words[1]].failing_backup_hook = words[2]
        result = "works" if words[2] == "ok" else f"fails in {words[2]}"
        return f"the hook script of backups on {words[1]} {result}"
    options = dict(word.split("=", 1) for word in words[2:])
    if words[0] == "conf":
        cluster.world.nodes[words[1]].vzdump_conf = options
        return f"wrote /etc/vzdump.conf on {words[1]}"
    if words[0] != "cron":
        raise ScriptError("vzdump conf NODE [OPTION=VALUE…] | cron HH:MM OPTION=VALUE…")
    try:
        return f"added backup job {jobs.add_to_cron(cluster.world, words[1], options)}"
    except ApiError as error:
        raise ScriptError(f"'{words[1]}' is not a valid time") from error


def archive(cluster: Cluster, words: list[str]) -> str:
    """Run ``archive VMID | VOLID damage [app]``. A VMID means the guest's newest backup.

    Raises:
        ScriptError: the backup is missing.
    """
    found = _archive_of(cluster.world, words[0])
    if words[1:] == ["damage"]:
        found.damaged = True
        return f"backup {found.volid} is damaged"
    if words[1:] != ["damage", "app"]:
        raise ScriptError("archive VMID | VOLID damage [app]")
    found.saved = {
        key: replace(disk, software=_spoiled(disk.software)) for key, disk in found.saved.items()
    }
    return f"after a restore of {found.volid}, services do not start"


def backup_server(cluster: Cluster, words: list[str]) -> str:
    """Run ``pbs STORAGE …``, as in ``HELP``.

    Raises:
        ScriptError: the storage is not a Proxmox Backup Server, or the command is unknown.
    """
    storage = _server_of(cluster.world, words[0])
    if storage.server.is_active:
        storage.server.inactive_since = cluster.world.now
    match words[1:]:
        case ["maintenance", "read-only" | "offline" | "off" as word]:
            storage.server.maintenance = "" if word == "off" else word
        case ["rights", "namespace" | "datastore" as word]:
            storage.server.namespace_only = word == "namespace"
        case ["down" | "up" as word]:
            storage.server.is_down = word == "down"
        case ["access", "read" | "write" as word]:
            storage.server.read_only = word == "read"
        case ["owner", vmid, user]:
            _change_owner(cluster.world, storage, vmid, user)
        case ["prune", "allow" | "deny" as word]:
            storage.may_prune = word == "allow"
        case ["list", seconds]:
            storage.list_s_per_backup = float(seconds)
        case ["key" | "keyfile" as what, "new" | "lose" | "back" as how]:
            _change_key(cluster.world, storage, how, is_only_file=what == "keyfile")
        case _:
            _run_job(cluster.world, storage, words[1:])
    return f"backup server {storage.name}: {' '.join(words[1:])}"


def _run_job(world: World, storage: Storage, words: list[str]) -> None:
    match words:
        case ["verify"]:
            pbs_jobs.verify(world, storage, 0)
        case ["verify", seconds]:
            pbs_jobs.verify(world, storage, float(seconds))
        case ["sync"] if storage.server.syncs_from:
            pbs_jobs.sync(world, storage, _server_of(world, storage.server.syncs_from))
        case ["sync", source]:
            pbs_jobs.sync(world, storage, _server_of(world, source))
        case ["prune", "job", retention]:
            storage.server.prune_job = retention
            pbs_jobs.prune(world, storage)
        case ["read", vmid, seconds]:
            volid = _newest_on(world, storage, vmid).volid
            world.schedule(float(seconds), lambda: storage.server.readers.remove(volid))
            storage.server.readers.append(volid)
        case ["damage", vmid, path]:
            _damage_chunk(storage, _newest_on(world, storage, vmid), path)
        case ["gc"]:
            pbs_jobs.collect_garbage(world, storage)
        case _:
            raise ScriptError(_PBS_USAGE)


def _newest_on(world: World, storage: Storage, vmid: str) -> Volume:
    found = archives.previous(world, guest_of(world, vmid), storage)
    if found is None:
        raise ScriptError(f"storage '{storage.name}' has no backup of guest {vmid}")
    return found


def _damage_chunk(storage: Storage, found: Volume, path: str) -> None:
    contents = (disk.software.files.get(path) for disk in found.saved.values())
    content = next(filter(None, contents), None)
    if content is None:
        raise ScriptError(f"{found.volid} has no file {path} that was written to the guest")
    storage.server.bad_chunks.add((pbs.group_of(found.name), content))


def _change_owner(world: World, storage: Storage, vmid: str, user: str) -> None:
    group = archives.group(guest_of(world, vmid))
    storage.server.owners[group] = user
    if user == storage.options.get("username", "root@pam"):
        del storage.server.owners[group]


def _change_key(world: World, storage: Storage, how: str, *, is_only_file: bool) -> None:
    key, used = "", _keys_of(world, storage)
    if how == "new":
        key = hashlib.sha256(repr((pbs.key_of(storage), used)).encode()).digest().hex(":")
    elif how == "back":
        if not used:
            raise ScriptError(f"storage '{storage.name}' has no encrypted backup")
        key = used[-1]
    storage.server.key_file = key if is_only_file else None
    if key and not is_only_file:
        storage.options[pbs.KEY] = key
    elif not is_only_file:
        storage.options.pop(pbs.KEY, None)


def _keys_of(world: World, storage: Storage) -> list[str]:
    """Return the key of each encrypted backup on a storage, oldest first."""
    backups = sorted(world.volumes.values(), key=lambda one: one.ctime)
    return [one.key for one in backups if one.storage == storage.name and one.key]


def _server_of(world: World, name: str) -> Storage:
    storage = world.storages.get(name)
    if storage is None or not storage.is_pbs:
        raise ScriptError(f"storage '{name}' is unknown or does not have the type pbs")
    return storage


def _archive_of(world: World, word: str) -> Volume:
    if word.isdigit():
        found = archives.newest(world, int(word))
    else:
        named = [one for one in world.volumes.values() if one.volid == word]
        found = next((one for one in named if one.content == "backup"), None)
    if found is None:
        raise ScriptError(f"backup not found: {word}")
    return found


def _spoiled(software: Software) -> Software:
    return replace(software, units=tuple(replace(unit, app=App.DOWN) for unit in software.units))
