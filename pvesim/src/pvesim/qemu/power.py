"""Start, stop, shut down, reboot, reset, suspend and resume VMs through the API."""

from pvesim.backup import process as backup_process
from pvesim.core.call import Call, Handlers, check_lock, constant
from pvesim.core.engine import guest_lock
from pvesim.core.state import Guest, Task, Worker
from pvesim.guests import power
from pvesim.ha import requests
from pvesim.messages import ApiError, TaskError
from pvesim.outside import Json
from pvesim.qemu import snapshot as qemu_snapshot
from pvesim.storage import volumes

_SHUTDOWN_TIMEOUT_S = 60


def start(call: Call) -> Json:
    """Answer ``POST …/status/start``."""
    call.root_only("skiplock", "stateuri", "migratedfrom", "migration_type", "targetstorage")
    call.world.need_quorum()
    if requests.is_managed(call.world, call.vmid):
        return requests.request(
            call, "hastart", f"Requesting HA start for VM {call.vmid}", "started"
        )
    return call.fork("qmstart", call.vmid, lambda task: _start(call, task))


def _start(call: Call, task: Task) -> Worker:
    world = call.world
    yield from world.hold(task, guest_lock(call.vmid))
    guest = call.guest()
    if guest.is_template:
        raise TaskError("you can't start a vm if it's a template")
    if guest.lock == "backup" and guest.is_running:
        backup_process.start(world, guest)
        return
    check_lock(guest, "suspended")
    if (machine := call.get("machine")) is not None:
        _check_machine(call, machine)
    yield from power.start_vm(world, task, guest)


def _check_machine(call: Call, machine: str) -> None:
    version = machine.rpartition("-")[2].partition("+")[0]
    try:
        major = int(version.partition(".")[0])
    except ValueError:
        return
    if major > 10:
        raise TaskError(
            f"Installed QEMU version '10.0.13' is too old to run machine type '{machine}+pve0', "
            f"please upgrade node '{call.node}'"
        )


def stop(call: Call) -> Json:
    """Answer ``POST …/status/stop``."""
    call.root_only("skiplock", "keepActive", "migratedfrom")
    if requests.is_managed(call.world, call.vmid):
        return requests.request(
            call, "hastop", f"Requesting HA stop for VM {call.vmid}", "stopped"
        )
    if call.flag("overrule-shutdown"):
        requests.abort_shutdowns(call, "qmshutdown")
    return call.fork("qmstop", call.vmid, lambda task: _stop(call, task))


def _stop(call: Call, task: Task) -> Worker:
    world = call.world
    guest = call.located_vm()
    yield from world.hold(task, guest_lock(call.vmid))
    if guest.is_running:
        check_lock(guest)
        yield world.spec.timing.stop_s
        power.stopped(world, guest)


def shutdown(call: Call) -> Json:
    """Answer ``POST …/status/shutdown``."""
    call.root_only("skiplock", "keepActive")
    guest = call.world.guests.get(call.vmid)
    asks = True
    if guest is not None and guest.run is not None and guest.run.paused:
        if not call.flag("forceStop"):
            raise ApiError("VM is paused - cannot shutdown")
        asks = False
    if requests.is_managed(call.world, call.vmid):
        return requests.request(
            call, "hastop", f"Requesting HA stop for VM {call.vmid}", "stopped"
        )
    return call.fork("qmshutdown", call.vmid, lambda task: _shutdown(call, task, asks=asks))


def _shutdown(call: Call, task: Task, *, asks: bool) -> Worker:
    world = call.world
    guest = call.located_vm()
    yield from world.hold(task, guest_lock(call.vmid))
    if not guest.is_running:
        return
    check_lock(guest)
    if not asks:
        yield world.spec.timing.stop_s
        power.stopped(world, guest)
        return
    timeout_s = call.number("timeout", _default_timeout(guest))
    yield from power.ask_down(world, task, guest, timeout_s, force=call.flag("forceStop"))


def _default_timeout(guest: Guest) -> int:
    for part in guest.config.get("startup", "").split(","):
        if part.startswith("down="):
            return int(part.removeprefix("down="))
    return _SHUTDOWN_TIMEOUT_S


def reboot(call: Call) -> Json:
    """Answer ``POST …/status/reboot``: shut down, apply pending changes, start again."""
    guest = _running(call)
    assert guest.run is not None
    if guest.run.paused:
        raise ApiError("VM is paused - cannot shutdown")
    return call.fork("qmreboot", call.vmid, lambda task: _reboot(call, task))


def _running(call: Call) -> Guest:
    guest = call.located_vm()
    if not guest.is_running:
        raise ApiError(f"VM {call.vmid} not running")
    return guest


def _reboot(call: Call, task: Task) -> Worker:
    world = call.world
    yield from world.hold(task, guest_lock(call.vmid))
    guest = call.guest()
    if not guest.is_running:
        return
    check_lock(guest)
    timeout_s = call.number("timeout", _default_timeout(guest))
    yield from power.ask_down(world, task, guest, timeout_s, force=False)
    power.reboot_later(world, guest)


def reset(call: Call) -> Json:
    """Answer ``POST …/status/reset``: restart the operating system in the same process."""
    call.refuse_skiplock()
    _running(call)
    return call.fork("qmreset", call.vmid, lambda task: _reset(call, task))


def _reset(call: Call, task: Task) -> Worker:
    world = call.world
    guest = yield from call.hold_guest(task)
    yield 0.1
    power.restart_system(world, guest, boot_s=world.spec.timing.boot_s)


def suspend(call: Call) -> Json:
    """Answer ``POST …/status/suspend``: pause, or hibernate with ``todisk``."""
    call.refuse_skiplock()
    guest = _running(call)
    if not call.flag("todisk"):
        return call.fork("qmpause", call.vmid, lambda task: _pause(call, task))
    if requests.is_managed(call.world, call.vmid):
        raise ApiError("Cannot suspend HA managed VM to disk")
    call.demand(f"/vms/{call.vmid}", "VM.Config.Disk")
    storage = call.get("statestorage") or qemu_snapshot.state_storage(call.world, guest)
    call.demand(f"/storage/{storage}", "Datastore.AllocateSpace")
    return call.fork("qmsuspend", call.vmid, lambda task: _hibernate(call, task, storage))


def _pause(call: Call, task: Task) -> Worker:
    world = call.world
    guest = yield from call.hold_guest(task, "backup")
    yield 0.1
    if guest.run is not None:
        guest.run.paused = "paused"
        guest.run.work = guest.run.work.stopped(world.now)
        world.changed(guest)


def _hibernate(call: Call, task: Task, storage: str) -> Worker:
    world = call.world
    guest = yield from call.hold_guest(task)
    place = volumes.on_node(world, storage, guest.node)
    day = qemu_snapshot.day(world)
    name = f"state-suspend-{day}"
    volid = volumes.volid_for(place, guest.vmid, name, "raw")
    if volumes.find(world, volid, guest.node) is not None:
        path = f"{place.options.get('path', '')}/images/{guest.vmid}/vm-{guest.vmid}-{name}.raw"
        raise TaskError(f"disk image '{path}' already exists")
    state = qemu_snapshot.save_state(world, task, guest, place, name)
    guest.config["lock"] = "suspending"
    world.wrote(guest)
    yield world.spec.timing.snapshot_s
    guest.config["lock"] = "suspended"
    guest.config["vmstate"] = state.volid
    guest.config.update(qemu_snapshot.running_facts(guest))
    power.kill(world, guest)
    world.wrote(guest)


def resume(call: Call) -> Json:
    """Answer ``POST …/status/resume``."""
    call.root_only("skiplock", "nocheck")
    guest = call.located_vm()
    if guest.lock != "suspended" and not guest.is_running:
        raise ApiError(f"VM {call.vmid} not running")
    return call.fork("qmresume", call.vmid, lambda task: _resume(call, task))


def _resume(call: Call, task: Task) -> Worker:
    world = call.world
    yield from world.hold(task, guest_lock(call.vmid))
    guest = call.guest()
    if guest.lock == "suspended":
        yield from power.start_vm(world, task, guest)
        return
    if guest.run is None or guest.run.paused:  # PVE ignores the lock of a VM that runs already.
        check_lock(guest, "backup")
    yield 0.1
    if guest.run is not None and guest.run.paused == "internal-error":
        refusal = "Resetting the Virtual Machine is required"
        raise TaskError(f"VM {guest.vmid} qmp command 'cont' failed - {refusal}")
    if guest.run is None:
        return
    was_full = world.storages.get(guest.run.full_storage)
    has_room = was_full is not None and volumes.free_bytes(was_full, guest.node) > 0
    if guest.run.paused != "io-error" or has_room:  # Otherwise its next write fails too.
        guest.run.full_storage = ""
        backup_process.start(world, guest)


_INDEX = ("current", "start", "stop", "reset", "shutdown", "suspend", "reboot")

HANDLERS: Handlers = {
    "GET /nodes/{node}/qemu/{vmid}/status": constant([{"subdir": name} for name in _INDEX]),
    "POST /nodes/{node}/qemu/{vmid}/status/start": start,
    "POST /nodes/{node}/qemu/{vmid}/status/stop": stop,
    "POST /nodes/{node}/qemu/{vmid}/status/shutdown": shutdown,
    "POST /nodes/{node}/qemu/{vmid}/status/reboot": reboot,
    "POST /nodes/{node}/qemu/{vmid}/status/reset": reset,
    "POST /nodes/{node}/qemu/{vmid}/status/suspend": suspend,
    "POST /nodes/{node}/qemu/{vmid}/status/resume": resume,
}
