"""Log the backup of a guest, and start the process that a stopped VM needs for it.

QEMU itself reads the disks of a VM. A stopped VM therefore has a process during its backup, and is
shown as running with ``lock: backup``. If somebody starts the VM in this time, it continues to run
afterwards. It follows ``enforce_vm_running_for_backup`` and ``restore_vm_power_state`` in
``PVE/VZDump/QemuServer.pm`` (qemu-server).
"""

from collections.abc import Generator

from pvesim.backup import archives
from pvesim.core.engine import World
from pvesim.core.state import Guest, Kind, Task, Worker
from pvesim.guests import drives, power, status
from pvesim.messages import TaskError
from pvesim.qemu.options import agent_is_on
from pvesim.storage import volumes

_WAITS = "prelaunch"
_FROZEN_S = 2


def describe(task: Task, guest: Guest, mode: str, limit_kib: int) -> None:
    """Log how a guest is backed up, and which of its disks."""
    how = [f"INFO: backup mode: {mode}", "INFO: ionice priority: 7"]
    if limit_kib:
        how.insert(1, f"INFO: bandwidth limit: {limit_kib} KiB/s")
    kind = "VM" if guest.kind is Kind.QEMU else "CT"
    what = [f"INFO: {kind} Name: {status.name_of(guest)}"]
    for key, value in guest.config.items():
        drive = drives.parse(value) if drives.is_drive(key) or drives.is_mount(key) else {}
        if not drive or drives.is_cdrom(value):
            continue
        if guest.kind is Kind.QEMU:
            is_left_out = drive.get("backup") == "0"
            verb = "exclude" if is_left_out else "include"
            why = "(backup=no)" if is_left_out else drive.get("size", "")
            what.append(f"INFO: {verb} disk '{key}' '{drive['file']}' {why}")
        elif key == "rootfs" or drive.get("backup") == "1":
            where = drive.get("mp", "/")
            what.append(f"INFO: including mount point {key} ('{where}') in backup")
        else:
            where = drive.get("mp", "/")
            what.append(
                f"INFO: excluding volume mount point {key} ('{where}') from backup (disabled)"
            )
    lines = [*what, *how] if mode == "snapshot" else [*how, *what]
    for line in lines:
        task.say(line)


def begin(world: World, task: Task, guest: Guest, *, was_running: bool) -> Worker:
    """Let QEMU read the disks of a VM. A stopped VM gets a process for this.

    A VM that ran before the backup (``was_running``) is resumed at once.

    Raises:
        TaskError: the VM can't start, or a stopped container lacks a volume.
    """
    if guest.kind is not Kind.QEMU:
        if not was_running:
            _check_mounts(world, guest)
        return
    was_paused = was_running and guest.run is not None and guest.run.paused != ""
    is_frozen = False
    if guest.run is None:
        task.say("INFO: starting kvm to execute backup task")
        run = power.launch(world, guest)
        run.paused, run.work = _WAITS, run.work.stopped(world.now)
        world.changed(guest)
    elif was_running and not was_paused:
        is_frozen = yield from _freeze(world, task, guest)
    task.say("INFO: starting backup via QMP command")
    if is_frozen:
        task.say("INFO: issuing guest-agent 'fs-thaw' command")
    task.say(f"INFO: started backup task '00000000-0000-0000-0000-{task.pid:012x}'")
    if was_running and not was_paused:
        task.say("INFO: resuming VM again")
        if waits(guest):
            start(world, guest)


def lacks_snapshots(world: World, guest: Guest) -> bool:
    """Return whether a container has a saved volume without snapshots (``PVE/VZDump/LXC.pm``)."""
    if guest.kind is not Kind.LXC:
        return False
    for key in filter(drives.is_mount, guest.config):
        mount = drives.parse(guest.config[key])
        is_saved, _ = archives.is_saved(guest, key, mount)
        volume = volumes.find(world, mount["file"], guest.node) if is_saved else None
        if volume is not None and not volumes.can_snapshot(world, volume):
            return True
    return False


def copy_and_pause(world: World, task: Task, guest: Guest, folder: str) -> Worker:
    """Copy the files of a container, and again while it is frozen. The copy takes no space here."""
    sync = f"sync /proc/{task.pid}/root/ to {folder}/vzdumptmp{task.pid}_{guest.vmid}"
    task.say(f"INFO: starting first {sync}")
    yield world.spec.timing.backup_s_per_gib * archives.payload(world, guest) / 1024**3
    task.say("INFO: suspending guest")
    task.say(f"INFO: starting final {sync}")
    yield _FROZEN_S
    task.say("INFO: resuming guest")
    task.say(f"INFO: guest is online again after {_FROZEN_S} seconds")


def _check_mounts(world: World, guest: Guest) -> None:
    for key in filter(drives.is_mount, guest.config):
        mount = drives.parse(guest.config[key])
        is_saved, _ = archives.is_saved(guest, key, mount)
        if is_saved and volumes.find(world, mount["file"], guest.node) is None:
            raise TaskError(f"volume '{mount['file']}' does not exist")


def _freeze(world: World, task: Task, guest: Guest) -> Generator[float, None, bool]:
    """Freeze the file systems of a running VM while its backup starts (``qga_fs_freeze``).

    Without this, the backup is like the disks after a power failure.
    """
    agent = drives.parse(guest.config.get("agent", "0"), "enabled")
    if not agent_is_on(guest.config) or agent.get("freeze-fs-on-backup") == "0":
        task.say("INFO: skipping guest filesystem freeze - disabled in VM options")
        return False
    if not power.agent_answers(world, guest):
        yield power.AGENT_WAIT_S
        task.say("INFO: skipping guest filesystem freeze - agent configured but not running?")
        return False
    if guest.run is not None and guest.run.frozen:
        task.say("INFO: skipping guest filesystem freeze - already frozen")
        return False
    task.say("INFO: issuing guest-agent 'fs-freeze' command")
    return True


def end(world: World, task: Task, guest: Guest, *, was_running: bool) -> None:
    """Stop this process, unless a user has started the VM in the meantime."""
    if guest.kind is not Kind.QEMU or guest.run is None or was_running:
        return
    if guest.run.paused == _WAITS:
        task.say("INFO: stopping kvm after backup task")
        power.stopped(world, guest)
    else:
        task.say("INFO: kvm status changed after backup ('running') - keep VM running")


def waits(guest: Guest) -> bool:
    """Return whether a VM's process exists only for a backup."""
    return guest.lock == "backup" and guest.run is not None and guest.run.paused == _WAITS


def start(world: World, guest: Guest) -> None:
    """Let a VM run that was started or paused for a backup (``vm_start``)."""
    if guest.run is None:
        raise TaskError(f"VM {guest.vmid} not running")
    if guest.run.paused == _WAITS:
        guest.run.booted_at += world.now - guest.run.started_at
    guest.run.paused = ""
    power.go_on(world, guest.run)
    world.changed(guest)
