"""Back up guests (``vzdump``)."""

import datetime as dt
import re
import shlex

from pvesim.backup import archives, jobs, node_defaults, pruning
from pvesim.backup import process as backup_process
from pvesim.core import task_workers
from pvesim.core.call import Call, Handlers, write
from pvesim.core.engine import World, guest_lock
from pvesim.core.state import Guest, Kind, Storage, Task, Worker
from pvesim.guests import power
from pvesim.messages import ApiError, Row, TaskError, bad_parameters
from pvesim.outside import Json
from pvesim.storage import bandwidth, pbs, volume_access, volumes

_LOCK_WAIT_MINUTES = 180
"""How long a backup waits for another one on the same node (``lockwait``)."""

_STOP_WAIT_MINUTES = 10

_POLL_S = 0.25
_STALLED_S = 5.0
_LONG_S = 300
"""A longer backup of a VM logs each percent. PVE does that at most every three seconds."""
_RESTART_S = 1.5
"""Time from the end of a VM until QEMU starts again to read its disks."""

_ACTIVATE_S = 0.3
"""Time to activate the storage. Every backup and every pruning takes at least this long."""


def vzdump(call: Call) -> Json:
    """Answer ``POST /nodes/{node}/vzdump``."""
    _check(call)
    chosen = jobs.included(call.world, call.params)
    vmids = [vmid for vmid in chosen if _is_here(call, vmid)]
    if call.flag("stop"):
        call.demand(f"/nodes/{call.node}", "Sys.Modify")
        stop_running(call.world, call.node)
        if not vmids:
            return "OK"
    if not vmids and not _takes_all(call):
        return "OK"  # The guests are on other nodes, which run the same job.
    if "dumpdir" not in call.params:
        call.demand(f"/storage/{call.text('storage', 'local')}", "Datastore.AllocateSpace")
    subject = str(vmids[0]) if len(vmids) == 1 else ""
    skipped = sorted(set(chosen) - set(vmids))
    return call.fork("vzdump", subject, lambda task: _dump_all(call, task, vmids, skipped))


def _is_here(call: Call, vmid: int) -> bool:
    """Return whether this node backs up a guest. A missing guest fails on every node."""
    guest = call.world.guests.get(vmid)
    return guest is None or guest.node == call.node


def _takes_all(call: Call) -> bool:
    return call.flag("all") or ("exclude" in call.params and not call.text("pool"))


def _check(call: Call) -> None:
    """Refuse options that only root may use, and options that conflict.

    It follows ``assert_param_permission_vzdump`` and ``verify_vzdump_parameters`` (pve-manager).
    """
    if call.flag("stdout"):
        raise bad_parameters({"stdout": "option is only allowed on the command line interface."})
    jobs.check_rights(call, call.params)
    if "prune-backups" in call.params and "dumpdir" not in call.params:
        call.demand(f"/storage/{call.text('storage', 'local')}", "Datastore.Allocate")
    if call.text("vmid"):
        for option in ("all", "exclude", "pool"):
            if call.text(option) not in {"", "0"}:
                raise bad_parameters({option: "option conflicts with option 'vmid'"})
    archives.check_notes(call.text("notes-template"))
    pool = call.text("pool")
    if not (call.text("vmid") or pool or _takes_all(call) or call.flag("stop")):
        raise bad_parameters({"vmid": "property is missing"})
    if pool and pool not in call.world.pools:
        raise ApiError(f"pool '{pool}' does not exist")


def stop_running(world: World, node: str) -> None:
    """Stop the node's running backup (``stop_running_backups``)."""
    for upid in list(world.locks.get(_turn(node), {})):
        task_workers.kill(world, world.tasks[upid], "interrupted by signal")


def _turn(node: str) -> str:
    """Return the key of the lock that allows one backup at a time on a node."""
    return f"storage/{node}/vzdump"


def _dump_all(call: Call, task: Task, vmids: list[int], skipped: list[int]) -> Worker:
    world = call.world
    yield _ACTIVATE_S
    complete = node_defaults.applied(call)
    name = complete.text("storage")
    _run_hook(call, "job-init")
    _activate(world, name)
    yield from _take_turn(complete, task)
    named = re.split(r"[,;\s]+", call.text("vmid"))
    hidden = {"node", "vmid", "job-id"}
    options = {key: value for key, value in call.params.items() if key not in hidden}
    words = [*named, *(f"--{key} {shlex.quote(value)}" for key, value in options.items())]
    task.say(f"INFO: starting new backup job: vzdump {' '.join(filter(None, words))}")
    if skipped:
        task.say(f"INFO: skip external VMs: {', '.join(map(str, skipped))}")
    _run_hook(call, "job-start")
    failed = 0
    for vmid in [vmid for vmid in vmids if _is_allowed(call, vmid)]:
        guest = world.guests.get(vmid)
        if guest is None or guest.node != call.node:
            task.say(f"ERROR: Backup of VM {vmid} failed - unable to find VM '{vmid}'")
            failed += 1
            continue
        try:
            yield from _dump(complete, task, guest, name)
        except (ApiError, TaskError) as error:
            task.say(f"ERROR: Backup of VM {vmid} failed - {error}")
            task.say(f"INFO: Failed at {_clock(world)}")
            failed += 1
            if task.stopped and guest.kind is Kind.QEMU:  # For a container, only its tar fails.
                task.say("ERROR: Backup job failed - interrupted by signal")
                raise TaskError("interrupted by signal") from error
    _run_hook(call, "job-end")
    if failed:
        task.say("INFO: Backup job finished with errors")
        raise TaskError("job errors")
    task.say("INFO: Backup job finished successfully")


def _activate(world: World, name: str) -> None:
    if name not in world.storages:
        missing = f"storage '{name}' does not exist"
        raise TaskError(
            f"could not activate storage '{name}': {missing} could not get storage information "
            f"for '{name}': {missing}"
        )
    if world.storages[name].disabled:
        raise TaskError(f"could not activate storage '{name}': storage '{name}' is disabled")
    if "backup" not in world.storages[name].content:
        raise TaskError(
            f"could not get storage information for '{name}': can't use storage '{name}' for "
            f"backups - wrong content type"
        )
    if world.storages[name].server.is_down:
        why = f"error fetching datastores - {volumes.no_connection(world.storages[name])}"
        raise TaskError(f"could not activate storage '{name}': {name}: {why}")


def _run_hook(call: Call, phase: str) -> None:
    if call.world.nodes[call.node].failing_backup_hook == phase:
        raise TaskError(f"command '/usr/local/bin/vzdump-hook {phase}' failed: exit code 1")


def _clock(world: World) -> str:
    return f"{dt.datetime.fromtimestamp(world.stamp(), tz=dt.UTC):%Y-%m-%d %H:%M:%S}"


def _take_turn(call: Call, task: Task) -> Worker:
    """Wait for other backups on the node (``getlock`` in ``PVE/VZDump.pm``).

    If the wait times out, the task ends without an exit status.
    """
    key, wait_minutes = _turn(call.node), call.number("lockwait", _LOCK_WAIT_MINUTES)
    must_wait = bool(call.world.locks.get(key)) and wait_minutes > 0
    if must_wait:
        task.say("INFO: trying to get global lock - waiting...")
    try:
        yield from call.world.hold(task, key, wait_s=wait_minutes * 60)
    except TaskError as error:
        why = "- got timeout" if wait_minutes else "(wait = 0)"
        task.say(f"ERROR: can't acquire lock '/var/run/vzdump.lock' {why}")
        raise TaskError("unexpected status") from error
    if must_wait:
        task.say("INFO: got global lock")


def _is_allowed(call: Call, vmid: int) -> bool:
    """Return whether the caller may back up a guest. A backup of all guests skips the others.

    Raises:
        TaskError: the guest or its pool was named.
    """
    if vmid not in call.world.guests or call.may(f"/vms/{vmid}", "VM.Backup"):
        return True
    if _takes_all(call):
        return False
    raise TaskError(f"403 Permission check failed (/vms/{vmid}, VM.Backup)")


def _runs_under_ha(world: World, guest: Guest) -> bool:
    service = world.ha.of(guest.vmid)
    return service is not None and service.request == "started"


def _dump(call: Call, task: Task, guest: Guest, storage_name: str) -> Worker:
    world = call.world
    kind = "VM" if guest.kind is Kind.QEMU else "CT"
    began = world.now
    if call.text("mode", "snapshot") == "stop" and _runs_under_ha(world, guest):
        raise TaskError(
            "Cannot execute a backup with stop mode on a HA managed and enabled Service. Use "
            "snapshot mode or disable the Service."
        )
    _check_limits(call, guest, volumes.on_node(world, storage_name, call.node))
    task.say(f"INFO: Starting Backup of VM {guest.vmid} ({guest.kind.value})")
    at = dt.datetime.fromtimestamp(world.stamp(), tz=dt.UTC)
    task.say(f"INFO: Backup started at {_clock(world)}")
    task.say(f"INFO: status = {'running' if guest.is_running else 'stopped'}")
    yield from world.hold(task, guest_lock(guest.vmid))
    if guest.lock is not None:
        raise TaskError(f"{kind} is locked ({guest.lock})")
    guest.config["lock"] = "backup"
    write(world, guest)
    world.release_lock(task, guest_lock(guest.vmid))
    was_running = guest.is_running
    mode = call.text("mode", "snapshot") if was_running else "stop"
    storage = volumes.on_node(world, storage_name, call.node)
    if mode == "snapshot" and backup_process.lacks_snapshots(world, guest):
        task.say("INFO: mode failure - some volumes do not support snapshots")
        task.say("INFO: trying 'suspend' mode instead")
        mode = "suspend"
    begun = None
    try:
        backup_process.describe(task, guest, mode, call.number("bwlimit"))
        if was_running and mode == "stop":
            yield from _stop_first(call, task, guest)
        if mode == "suspend" and guest.kind is Kind.LXC:
            yield from backup_process.copy_and_pause(world, task, guest, _temporary(call, storage))
        if storage.is_pbs:
            _connect(task, guest, storage, archives.snapshot_name(guest, at))
            begun = archives.begin(world, guest, storage, at)
        else:
            name = archives.name(guest, at, call.text("compress", "0"))
            task.say(f"INFO: creating vzdump archive '{archives.path(storage, name)}'")
        yield from backup_process.begin(world, task, guest, was_running=was_running)
        size = archives.payload(world, guest)
        usual_s = world.spec.timing.backup_s_per_gib * size / 1024**3 + 1.0
        with pbs.reading(storage, archives.previous(world, guest, storage)):
            yield from _copy(
                world, task, guest, bandwidth.at_least_s(usual_s, size, call.number("bwlimit"))
            )
        _write_archive(call, task, guest, storage, at)
    finally:
        if begun is not None and volumes.find(world, begun.volid, "") is begun:
            volumes.drop(world, begun)
        backup_process.end(world, task, guest, was_running=was_running)
        if guest.config.get("lock") == "backup":
            guest.config.pop("lock")
            world.wrote(guest)
    if was_running and not guest.is_running:
        power.launch(world, guest)
    seconds = int(world.now - began)
    task.say(
        f"INFO: Finished Backup of VM {guest.vmid} "
        f"({seconds // 3600:02d}:{seconds % 3600 // 60:02d}:{seconds % 60:02d})"
    )
    task.say(f"INFO: Backup finished at {_clock(world)}")


def _temporary(call: Call, storage: Storage) -> str:
    """Return the folder for the copy of a container. Backups on CIFS or a server use the node."""
    if storage.type in {"dir", "nfs"}:
        return call.text("tmpdir", node_defaults.folder_of(storage))
    return call.text("tmpdir", "/var/tmp")  # noqa: S108 - the folder of the simulated node


def _copy(world: World, task: Task, guest: Guest, seconds: float) -> Worker:
    """Copy the data. Only a VM logs its progress (``query_backup_status_loop``)."""
    began = world.now
    total_mib = archives.payload(world, guest) / 1024**2
    step = 1 if guest.kind is Kind.QEMU and seconds > _LONG_S else 100
    for percent in range(step, 101, step):
        yield seconds * (step / 100)
        while guest.is_backup_stalled:
            yield _STALLED_S
        if guest.fails_backups:
            raise TaskError("job failed with err -5 - Input/output error")
        if guest.kind is Kind.QEMU:
            done = f"{total_mib * percent / 100:.1f} MiB of {total_mib:.1f} MiB"
            speed = f"{total_mib / seconds:.1f} MiB/s"
            minutes, rest_s = divmod(int(world.now - began), 60)
            task.say(
                f"INFO: {percent:3d}% ({done}) in {minutes}m {rest_s}s, read: {speed}, write: {speed}"
            )


def _connect(task: Task, guest: Guest, storage: Storage, name: str) -> None:
    """Fail if a Proxmox Backup Server refuses the backup."""
    task.say(f"INFO: creating Proxmox Backup Server archive '{name}'")
    if guest.kind is Kind.QEMU:
        pbs.check_new(storage, name)
    elif refusal := pbs.new_refusal(storage, name):
        raise _client_error(task, guest, storage, refusal)


def _client_error(task: Task, guest: Guest, storage: Storage, reason: str) -> TaskError:
    """Log why the client could not save a container, and return the error, which lacks that."""
    task.say(f"INFO: Error: {reason}")
    arguments = f"root.pxar:/mnt/vzsnap0 --backup-type ct --backup-id {guest.vmid}"
    is_mapped = guest.config.get("unprivileged") == "1"
    command = pbs.client_command(storage, "backup", arguments, is_unprivileged=is_mapped)
    return TaskError(f"command '{command}' failed: exit code 255")


def _check_limits(call: Call, guest: Guest, storage: Storage) -> None:
    """Refuse a backup above the limit if no older one may be removed (``exec_backup_task``)."""
    found = pruning.archives_of(call.world, storage, call.node, guest.vmid, guest.kind.value)
    protected = sum(volume.protected for volume in found)
    usual = "-1" if call.may(f"/storage/{storage.name}", "Datastore.Allocate") else "5"
    allowed = int(storage.options.get("max-protected-backups", usual))
    if call.flag("protected"):
        if -1 < allowed <= protected:
            raise TaskError(
                f"The number of protected backups per guest is limited to {allowed} on storage "
                f"'{storage.name}'"
            )
        return
    policy = pruning.policy(call, storage)
    limit = 0 if policy.get("keep-all") == "1" else sum(int(count) for count in policy.values())
    if call.text("remove", "1") == "0" and 0 < limit <= len(found) - protected:
        raise TaskError(
            f"There is a max backup limit of {limit} enforced by the target storage or the "
            f"vzdump parameters. Either increase the limit or delete old backups."
        )


def _write_archive(
    call: Call, task: Task, guest: Guest, storage: Storage, at: dt.datetime
) -> None:
    uses_client = storage.is_pbs and guest.kind is Kind.LXC
    try:
        archive = archives.write(
            call.world,
            guest,
            storage,
            at,
            compress=call.text("compress", "0"),
            notes=call.text("notes-template"),
            is_protected=call.flag("protected"),
        )
    except TaskError as error:
        if uses_client:
            raise _client_error(task, guest, storage, str(error)) from error
        raise
    if uses_client and call.text("pbs-change-detection-mode") in {"data", "metadata"}:
        storage.server.split.add(archive.name)
    if not storage.is_pbs:
        task.say(f"INFO: archive file size: {_size_text(archive.size_bytes)}")
    if call.text("notes-template"):
        task.say("INFO: adding notes to backup")
    if archive.protected:
        task.say("INFO: marking backup as protected")
    policy = pruning.policy(call, storage)
    if call.text("remove", "1") == "0" or policy.get("keep-all") == "1":
        return
    retention = ", ".join(f"{option}={count}" for option, count in sorted(policy.items()))
    task.say(f"INFO: prune older backups with retention: {retention}")
    pruning.check_allowed(task, storage, archive)
    found = pruning.archives_of(call.world, storage, call.node, guest.vmid, guest.kind.value)
    pruned = [
        volume for volume in found if archives.marks(found, policy)[volume.volid] == "remove"
    ]
    for volume in pruned:
        pbs.remove(call.world, volume)
    more = " not covered by keep-retention policy" if pruned else ""
    task.say(f"INFO: pruned {len(pruned)} backup(s){more}")


def _size_text(size: int) -> str:
    """Return a size as in the log of a backup (``format_size``)."""
    mib = size / 1024**2
    if mib < 1:
        return f"{size // 1024}KB"
    return f"{mib:.0f}MB" if mib < 1024 else f"{mib / 1024:.2f}GB"


def _stop_first(call: Call, task: Task, guest: Guest) -> Worker:
    """Shut down the guest for the backup: a VM in a task of its own, as ``qm shutdown`` does."""
    world = call.world
    task.say("INFO: stopping virtual guest")
    timeout_s = call.number("stopwait", _STOP_WAIT_MINUTES) * 60
    if guest.kind is Kind.LXC:
        yield from power.ask_ct_down(world, task, guest, timeout_s, force=False)
        return
    upid = task_workers.fork(
        world,
        node=call.node,
        kind="qmshutdown",
        subject=str(guest.vmid),
        user="root@pam",
        work=lambda own: _shut_down(world, own, guest, timeout_s),
    )
    while task_workers.alive(world, [upid]):
        yield _POLL_S
    if world.tasks[upid].exit != "OK":
        command = f"qm shutdown {guest.vmid} --skiplock --keepActive --timeout {timeout_s}"
        raise TaskError(f"command '{command}' failed: exit code 255")
    yield _RESTART_S


def _shut_down(world: World, task: Task, guest: Guest, timeout_s: int) -> Worker:
    task_workers.need_guest(world, task, guest)
    yield from world.hold(task, guest_lock(guest.vmid))
    if guest.is_running:
        yield from power.ask_down(world, task, guest, timeout_s, force=False)


_DEFAULTS: Row = {
    "all": 0,
    "bwlimit": 0,
    "compress": "0",
    "fleecing": {"enabled": 0},
    "ionice": 7,
    "lockwait": _LOCK_WAIT_MINUTES,
    "mailnotification": "always",
    "mode": "snapshot",
    "notification-mode": "auto",
    "performance": {"max-workers": 16, "pbs-entries-max": 1048576},
    "pigz": 0,
    "prune-backups": "keep-all=1",
    "quiet": 0,
    "remove": 1,
    "stdexcludes": 1,
    "stop": 0,
    "stopwait": _STOP_WAIT_MINUTES,
    "zstd": 1,
}
"""The defaults of a node without ``/etc/vzdump.conf``."""


def defaults(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/vzdump/defaults`` for a storage, by default that of the node."""
    conf = node_defaults.of_node(call.world, call.node)
    row = _DEFAULTS | {key: int(one) if one.isdecimal() else one for key, one in conf.items()}
    if "storage" in call.params or "dumpdir" not in conf:
        row |= _of_storage(call, call.text("storage", conf.get("storage", "local")))
    if not call.may(f"/nodes/{call.node}", "Sys.Audit"):
        row.pop("dumpdir", None)
        del row["ionice"]
    return row


def _of_storage(call: Call, name: str) -> Row:
    path = f"/storage/{name}"
    if not call.may(path, "Datastore.Audit"):
        call.demand(path, "Datastore.AllocateSpace")
    storage = volumes.config_of(call.world, name)
    if "backup" not in storage.content:
        raise ApiError(f"can't use storage '{name}' for backups - wrong content type")
    row: Row = {"storage": name}
    if not storage.is_pbs:  # ``storage_info`` in PVE/VZDump.pm
        row["dumpdir"] = node_defaults.folder_of(storage)
    if policy := storage.options.get("prune-backups"):
        row["prune-backups"] = policy
    return row


def extract_config(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/vzdump/extractconfig``."""
    volid = call.params["volume"]
    volume_access.check(call, volid, 0, "backup")
    if (parts := volume_access.split(volid)) is not None:
        storage = volumes.config_of(call.world, parts[0])
        call.demand(f"/vms/{volume_access.named(storage, parts[1]).owner}", "VM.Backup")
        if storage.is_pbs and not storage.disabled and volumes.is_on_node(storage, call.node):
            return pbs.open_config(
                storage, volid, volumes.find(call.world, volid, call.node)
            ).config
    return volumes.need(call.world, volid, call.node).config


HANDLERS: Handlers = {
    "GET /nodes/{node}/vzdump/defaults": defaults,
    "POST /nodes/{node}/vzdump": vzdump,
    "GET /nodes/{node}/vzdump/extractconfig": extract_config,
}
