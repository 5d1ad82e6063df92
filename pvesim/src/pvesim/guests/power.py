"""Start and stop the processes of guests.

The API methods in ``qemu.power`` and ``lxc.power``, the nodes, the HA manager and the commands of
``pvesim do`` all use these functions.
"""

from dataclasses import replace

from pvesim.core import task_workers
from pvesim.core.engine import World, guest_lock
from pvesim.core.software import Os, Software
from pvesim.core.state import Guest, Kind, Run, Task, Volume, Work, Worker
from pvesim.guests import drives, option_rules, processor, setup
from pvesim.lxc import pending as lxc_pending
from pvesim.messages import TaskError
from pvesim.qemu import hotplug, machine
from pvesim.qemu.options import agent_is_on, cpus
from pvesim.storage import volumes

REBOOT_GAP_S = 3.0
"""Time from the stop of a VM by an API reboot until ``qmeventd`` starts it again."""

AGENT_WAIT_S = 3.0
"""How long a ping to a guest agent takes that does not answer."""


INCOMING = "inmigrate"
"""The state of a process that waits for the memory of a migration."""

_TEMPORARY = ("/tmp/", "/run/")  # noqa: S108 - in a simulated guest


def check_target(world: World, target: str) -> None:
    """Refuse a migration to a node that can't be reached.

    Raises:
        TaskError: with the error text of the migration.
    """
    if not world.is_linked(target):
        raise TaskError(f"can't connect to node '{target}' - Connection timed out")
    if not world.is_reachable(target):
        raise TaskError(f"can't connect to node '{target}' - Connection refused")


def root_volume(world: World, guest: Guest) -> Volume | None:
    """Return the volume from which the guest boots."""
    disk = "rootfs" if guest.kind is Kind.LXC else drives.boot_disk(guest.config)
    volid = drives.parse(guest.config.get(disk or "", "")).get("file", "")
    return volumes.find(world, volid, guest.node)


def installed(world: World, guest: Guest) -> Software:
    """Return the software that would boot. A container always has an operating system."""
    software = volumes.software_on(root_volume(world, guest))
    if guest.kind is Kind.LXC:
        return replace(software, os=Os.PLAIN)
    if software.setup.firmware not in {"", guest.config.get("bios", "seabios")}:
        return replace(software, os=Os.NONE)
    return software


def process(world: World, guest: Guest, *, started_at: float, booted_at: float) -> Run:
    """Return a process for the guest that was started at ``started_at``."""
    os = installed(world, guest).os
    work = Work(since=started_at)
    return Run(
        pid=world.new_pid(guest.node),
        started_at=started_at,
        booted_at=booted_at if os is not Os.NONE else float("inf"),
        devices=dict(guest.config),
        booted_with=dict(guest.config),
        plugged=dict(guest.config),
        work=work if os is not Os.NONE else work.stopped(started_at),
        has_agent=os is Os.AGENT,
        machine=machine.at_start(world, guest),
    )


def launch(world: World, guest: Guest, *, boot_s: float | None = None) -> Run:
    """Start a process for the guest. Its operating system answers after the boot time.

    ``boot_s`` replaces the boot time if the guest resumes from a saved state.

    Raises:
        TaskError: the node can't run it (missing volume or bridge, too many CPUs).
    """
    _check_startable(world, guest)
    if _runs_elsewhere(world, guest):
        world.truth.ran_twice.append((world.now, guest.vmid))
    wait_s = world.spec.timing.boot_s if boot_s is None else boot_s
    if guest.kind is Kind.LXC:
        wait_s = 0.5
    if boot_s is None:
        _clean_temporary(world, guest)
    guest.run = process(world, guest, started_at=world.now, booted_at=world.now + wait_s)
    guest.restarting = False
    guest.cloudinit = {}
    if boot_s is None:
        _boot(world, guest, guest.run)
    world.changed(guest)
    return guest.run


def _boot(world: World, guest: Guest, run: Run) -> None:
    root = root_volume(world, guest)
    if root is not None and run.booted_at != float("inf") and guest.lock != "backup":
        root.software = setup.booted(root.software, guest.kind, guest.vmid, run.booted_with)
    if guest.kind is Kind.QEMU:
        _mount_at_boot(installed(world, guest), guest, run)
        world.on_boot(world, guest)
    _hang_at_boot(world, guest)


def _mount_at_boot(software: Software, guest: Guest, run: Run) -> None:
    """With ``nofail``, systemd gives a late disk up, and the boot goes on without it."""
    late_s, guest.disks_late_s = guest.disks_late_s, 0.0
    run.unmounted = {
        path
        for path in software.file_systems
        if late_s > (30 if path in software.short_waits else 90)
    }


def _hang_at_boot(world: World, guest: Guest) -> None:
    # The process for the backup of a stopped VM boots nothing.
    if guest.hangs_at_boot and guest.lock != "backup":
        guest.hangs_at_boot = False
        hang(world, guest)


def _runs_elsewhere(world: World, guest: Guest) -> bool:
    """Return whether another node has a process of the guest, with or without its file."""
    left = (key for key, run in world.left_running.items() if run.paused != INCOMING)
    nodes = {node for node, _, vmid in left if vmid == guest.vmid}
    for viewer, part in world.copies.items():
        other = part["guests"].get(guest.vmid)
        if other is not None and other.is_running and other.node == viewer:
            nodes.add(viewer)
    return bool(nodes - {guest.node})


def _clean_temporary(world: World, guest: Guest) -> None:
    """Delete the files that a boot removes."""
    volume = root_volume(world, guest)
    if volume is not None and volume.software.files:
        found = volume.software.files.items()
        kept = {path: text for path, text in found if not path.startswith(_TEMPORARY)}
        volume.software = replace(volume.software, files=kept)


def _check_startable(world: World, guest: Guest) -> None:
    node = world.nodes[guest.node]
    for key, value in guest.config.items():
        is_disk = drives.is_drive(key) or drives.is_mount(key)
        if is_disk:
            volid = drives.parse(value).get("file", "none")
            storage = world.storages.get(volid.partition(":")[0])
            if storage is not None and storage.disabled:  # ``activate_storage``, PVE/Storage.pm
                raise TaskError(f"storage '{storage.name}' is disabled")
            if ":" in volid and volumes.find(world, volid, guest.node) is None:
                _create_missing(world, guest, volid)
        elif key.startswith("net") and key[3:].isdigit():
            option_rules.check_nic_at_start(world, guest, key)
    option_rules.check_hook_at_start(world, guest)
    if guest.kind is Kind.LXC:
        return
    option_rules.check_vm_at_start(world, guest)
    processor.check_at_start(world, guest)
    has_kvm = node.has_kvm and "vmx" in processor.flags(world, guest.node)
    if not has_kvm and guest.config.get("kvm") != "0":
        raise TaskError(
            "KVM virtualisation configured, but not available. Either disable in VM "
            "configuration or enable in BIOS."
        )
    if cpus(guest.config) > node.cores:
        raise TaskError(f"MAX {node.cores} vcpus allowed per VM on this node")


def _create_missing(world: World, guest: Guest, volid: str) -> None:
    """Create a cloud-init drive again (``commit_cloudinit_disk``). Other volumes must exist."""
    storage = world.storages.get(volid.partition(":")[0])
    _, is_drive, ending = volid.partition(f"vm-{guest.vmid}-cloudinit")
    if not is_drive or storage is None or not volumes.is_on_node(storage, guest.node):
        raise TaskError(f"volume '{volid}' does not exist")
    volumes.allocate(
        world,
        storage=storage,
        node=guest.node,
        vmid=guest.vmid,
        size=4 * 1024**2,
        format_=ending.removeprefix("."),
        name="cloudinit",
    )


def restart_system(world: World, guest: Guest, *, boot_s: float) -> None:
    """Restart the operating system in the same process, as a reset does."""
    run = guest.run
    if run is None or run.booted_at == float("inf"):
        return
    _clean_temporary(world, guest)
    run.rebooted_at = world.now
    run.booted_at = world.now + boot_s
    run.frozen = run.hung = run.shuts_down = False
    run.off_at = None
    run.has_agent = installed(world, guest).os is Os.AGENT
    run.booted_with = guest.on_drive  # Only a new process gets a new drive.
    run.units.clear()
    run.connect_errors.clear()
    run.processes.clear()
    _boot(world, guest, run)
    go_on(world, run)
    world.changed(guest)


def go_on(world: World, run: Run) -> None:
    """Resume a machine, unless it is paused or hangs for another reason."""
    if not run.hung and not run.paused and run.booted_at != float("inf"):
        run.work = run.work.resumed(world.now)


def hang(world: World, guest: Guest) -> None:
    """Let the kernel of a running guest hang, as after a panic, a deadlock or lost disks."""
    if guest.run is not None:
        guest.run.hung = True
        guest.run.work = guest.run.work.stopped(world.now)
        world.changed(guest)


def kill(world: World, guest: Guest) -> None:
    """End the process at once. No pending changes are applied and nothing is logged."""
    if guest.run is None:
        return
    guest.last_run = guest.run.started_at, world.now
    guest.run = None
    for volume in volumes.of_guest(world, guest.vmid):
        if volume.node in {"", guest.node}:
            volume.written_until = world.now
    world.changed(guest)


def stopped(world: World, guest: Guest) -> None:
    """End the process as a stop through PVE does, and apply pending changes."""
    kill(world, guest)
    if guest.vmid not in world.guests:
        return
    if guest.pending or guest.deletes:
        apply_pending(world, guest)


def apply_pending(world: World, guest: Guest) -> None:
    """Apply a stopped guest's pending changes."""
    if guest.kind is Kind.QEMU:
        hotplug.apply_cold(world, guest)
    else:
        lxc_pending.apply_cold(world, guest)
    world.wrote(guest)


def agent_answers(world: World, guest: Guest) -> bool:
    """Return whether the guest agent answers a ping now."""
    run = guest.run
    if run is None or run.paused or run.hung or guest.agent_hung or not run.has_agent:
        return False
    is_free = world.now + AGENT_WAIT_S >= run.agent_busy_until
    return agent_is_on(run.devices) and world.now >= run.booted_at and is_free


def start_vm(world: World, task: Task, guest: Guest) -> Worker:
    """Start a VM. The caller holds its lock and has checked templates and lock marks.

    Raises:
        TaskError: it already runs, or can't start.
    """
    if guest.is_running:
        raise TaskError(f"VM {guest.vmid} already running")
    resumes = guest.lock == "suspended"
    if not resumes and (guest.pending or guest.deletes):
        apply_pending(world, guest)
    _check_startable(world, guest)
    if resumes:
        task.say("Resuming suspended VM")
    if any("cloudinit" in value for value in guest.config.values()):
        task.say("generating cloud-init ISO")
    yield world.spec.timing.start_s
    if guest.run is not None:  # HA and the end of a reboot have both started it.
        return
    on_drive = guest.on_drive
    run = launch(world, guest, boot_s=0.0 if resumes else None)
    if resumes:
        run.booted_with = on_drive
    if resumes:
        task.say("Resumed VM, removing state")
        forget_state(world, guest)


def forget_state(world: World, guest: Guest) -> None:
    """Delete the saved state of a hibernated VM."""
    volid = guest.config.get("vmstate", "")
    volume = volumes.find(world, volid, guest.node)
    if volume is not None:
        volumes.drop(world, volume)
    for key in ("lock", "vmstate", "runningmachine", "runningcpu", "running-nets-host-mtu"):
        guest.config.pop(key, None)
    world.wrote(guest)


def ask_down(world: World, task: Task, guest: Guest, timeout_s: float, *, force: bool) -> Worker:
    """Send a shutdown request to a VM and wait until it stops.

    Raises:
        TaskError: it did not stop within ``timeout_s``, and ``force`` is not set.
    """
    run = guest.run
    assert run is not None
    if agent_is_on(guest.config) and not agent_answers(world, guest):
        yield AGENT_WAIT_S
        task.say(
            f"QEMU Guest Agent is not running - VM {guest.vmid} qga command 'guest-ping' "
            f"failed - got timeout"
        )
    needed_s = world.spec.timing.guest_shutdown_s
    listens = world.now >= run.booted_at and not run.hung and not guest.ignores_shutdown
    if listens and guest.slow_shutdown_s:
        needed_s = _shut_down_slowly(world, guest, run)
    if listens and needed_s <= timeout_s:
        run.shuts_down = True
        yield needed_s
    else:
        yield timeout_s
        if guest.run is run and not force:
            raise TaskError("VM quit/powerdown failed - got timeout")
        if guest.run is run:
            task.say("VM still running - terminating now with SIGTERM")
            yield world.spec.timing.stop_s
    if guest.run is run or (guest.slow_shutdown_s and guest.run is None):
        stopped(world, guest)


def _shut_down_slowly(world: World, guest: Guest, run: Run) -> float:
    """Begin a shutdown that goes on without its task, and return the seconds until its end."""
    if run.off_at is None:
        off_at = run.off_at = world.now + guest.slow_shutdown_s

        def end() -> None:
            if guest.run is run and run.off_at == off_at:
                run.off_at = None
                if not run.hung and not run.paused:
                    # Only the post-stop hook of a container applies pending changes.
                    (kill if guest.kind is Kind.QEMU else stopped)(world, guest)

        world.schedule(guest.slow_shutdown_s, end)
    return run.off_at - world.now


def ask_ct_down(
    world: World, task: Task, guest: Guest, timeout_s: float, *, force: bool
) -> Worker:
    """Send a shutdown request to a container and wait until it stops.

    Raises:
        TaskError: it did not stop within ``timeout_s``, and ``force`` is not set.
    """
    run = guest.run
    if run is None:
        return
    needed_s = world.spec.timing.lxc_shutdown_s
    listens = not guest.ignores_shutdown and not run.hung
    if listens and guest.slow_shutdown_s:
        needed_s = _shut_down_slowly(world, guest, run)
    if not listens or needed_s > timeout_s:
        yield float(timeout_s)
        if guest.run is not run:
            return  # Somebody has killed it, and `vm_stop` in PVE/LXC.pm only sees that it is off.
        if not force:
            task.say(
                f"command 'lxc-stop -n {guest.vmid} --nokill --timeout {timeout_s}' failed: "
                f"exit code 1"
            )
            raise TaskError("container did not stop")
        yield world.spec.timing.stop_s
    else:
        yield needed_s
    if guest.run is run:
        kill(world, guest)


def autostart(world: World, guest: Guest, user: str) -> str:
    """Start a guest in a task (``start=1`` at creation, ``onboot``), and return the UPID."""
    if guest.kind is Kind.QEMU:
        return task_workers.fork(
            world,
            node=guest.node,
            kind="qmstart",
            subject=str(guest.vmid),
            user=user,
            work=lambda task: _autostart_vm(world, task, guest),
        )
    return task_workers.fork(
        world,
        node=guest.node,
        kind="vzstart",
        subject=str(guest.vmid),
        user=user,
        work=lambda task: start_ct(world, task, guest),
    )


def _autostart_vm(world: World, task: Task, guest: Guest) -> Worker:
    task_workers.need_guest(world, task, guest)
    yield from world.hold(task, guest_lock(guest.vmid))
    if guest.lock not in {None, "suspended"}:
        raise TaskError(f"VM is locked ({guest.lock})")
    yield from start_vm(world, task, guest)


def start_ct(world: World, task: Task, guest: Guest) -> Worker:
    """Start a container in a worker.

    Raises:
        TaskError: it is a template, locked, or can't start.
    """
    task_workers.need_guest(world, task, guest)
    yield from world.hold(task, guest_lock(guest.vmid))
    if guest.is_template:
        raise TaskError("you can't start a CT if it's a template")
    if guest.lock is not None:
        raise TaskError(f"CT is locked ({guest.lock})")
    if guest.is_running:
        raise TaskError(f"CT {guest.vmid} already running")
    if guest.pending or guest.deletes:
        apply_pending(world, guest)
    _check_startable(world, guest)
    _check_mountable(world, task, guest)
    yield world.spec.timing.lxc_start_s
    launch(world, guest)


def _check_mountable(world: World, task: Task, guest: Guest) -> None:
    for key in drives.mounts(guest.config):
        volume = volumes.find(world, drives.parse(guest.config[key])["file"], guest.node)
        if volume is not None and volume.damaged:
            task.say("run_buffer: 571 Script exited with status 255")
            task.say(
                f'lxc_init: 845 Failed to run lxc.hook.pre-start for container "{guest.vmid}"'
            )
            raise TaskError(f"startup for container '{guest.vmid}' failed")


def reboot_later(world: World, guest: Guest) -> None:
    """Start a VM again after an API reboot has stopped it."""
    guest.restarting = True

    def again() -> None:
        if guest.restarting and world.guests.get(guest.vmid) is guest and not guest.is_running:
            autostart(world, guest, "root@pam")
        guest.restarting = False

    world.schedule(REBOOT_GAP_S, again)
