"""The local resource managers of HA: carry out the manager's decisions in tasks of root@pam."""

import functools
from collections.abc import Callable
from dataclasses import dataclass

from pvesim.accidents import failures
from pvesim.backup import process as backup_process
from pvesim.core import task_workers
from pvesim.core.access import Identity
from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.core.ha_state import Service
from pvesim.core.state import Guest, Kind, Task, Worker
from pvesim.guests import power
from pvesim.lxc import power as lxc_power
from pvesim.messages import TaskError
from pvesim.qemu import migrate as qemu_migrate
from pvesim.schema import schema

_TICK_S = 10.0

_PHASES_S = (2.0, 8.0, 5.0)
"""How long after the manager each node's local manager runs."""

_SHUTDOWN_S = 60.0

WATCHDOG_S = 60.0
"""How long a node with HA services may be without quorum before its watchdog resets it."""

_RESET_S = 90.0
"""How long a node takes to start again after a reset."""

_NAMES = {
    (Kind.QEMU, "start"): "qmstart",
    (Kind.QEMU, "stop"): "qmstop",
    (Kind.QEMU, "shutdown"): "qmshutdown",
    (Kind.QEMU, "migrate"): "qmigrate",
    (Kind.LXC, "start"): "vzstart",
    (Kind.LXC, "stop"): "vzstop",
    (Kind.LXC, "shutdown"): "vzshutdown",
    (Kind.LXC, "migrate"): "vzmigrate",
}


def begin(world: World, first_s: float) -> None:
    """Start the rounds of each node. ``first_s`` is when the manager runs first."""
    for index, name in enumerate(world.nodes):
        phase = (first_s + _PHASES_S[index % len(_PHASES_S)]) * world.spec.timing.ha_factor
        world.schedule(phase, functools.partial(_tick, world, name, world.ha.beginnings))


def _tick(world: World, name: str, beginning: int) -> None:
    if not world.ha.ticking or world.ha.beginnings != beginning:
        return
    world.schedule(_TICK_S * world.spec.timing.ha_factor, lambda: _tick(world, name, beginning))
    with world.seen_from(name):
        _check_services(world, name)


def _check_services(world: World, name: str) -> None:
    if not world.nodes[name].up or name in world.ha.stopped_lrms:
        return
    if world.nodes[name].boot_at > world.ha.heard_at.get(name, world.now):
        world.ha.active_nodes.discard(name)  # A node boots without an armed watchdog.
    if world.ha.disarmed == "ignore":
        world.ha.heard_at[name] = world.now
        return
    if not world.is_quorate() or name in world.ha.lock_ends_at:
        _check_watchdog(world, name)
        return
    world.ha.heard_at[name] = world.now
    if world.nodes[name].shuts_down:
        return
    for _, service in sorted(world.ha.services.items()):
        guest = world.guests.get(service.vmid)
        if service.node == name and service.state and guest is not None:
            world.ha.active_nodes.add(name)
            if not _is_busy(world, service) and guest.node == name:
                _work(_Job(world=world, service=service, guest=guest))


def shut_down_all(world: World, name: str) -> list[str]:
    """Shut down the HA guests of a node that powers off, and return the UPIDs."""
    upids = []
    for _, service in sorted(world.ha.services.items()):
        guest = world.guests.get(service.vmid)
        if guest is not None and guest.node == name and guest.is_running:
            job = _Job(world=world, service=service, guest=guest)
            _fork(job, "shutdown", _asking(job))
            upids.append(service.busy)
    return upids


def _is_busy(world: World, service: Service) -> bool:
    """Return whether a worker runs for the service. One that died with its node does not."""
    task = world.tasks.get(service.busy)
    return task is not None and task.end_at is None


def _check_watchdog(world: World, name: str) -> None:
    """Reset a node that has HA services and no quorum for too long.

    It follows ``lost_agent_lock`` in ``PVE/HA/LRM.pm`` and ``watchdog-mux.c``. Other nodes rely on
    this reset when they start the services.
    """
    has_services = any(
        one.node == name and one.state and one.request != "ignored"
        for one in world.ha.services.values()
    )
    if not has_services or name not in world.ha.active_nodes or not world.ha.has_watchdog:
        return
    factor = world.spec.timing.ha_factor
    if world.now - world.ha.heard_at.get(name, world.now) >= WATCHDOG_S * factor:
        world.ha.active_nodes.discard(name)
        failures.power_off(world, name)
        world.schedule(_RESET_S * factor, lambda: failures.power_on(world, name))


@dataclass(frozen=True, slots=True, kw_only=True)
class _Job:
    """A service that needs work, and its guest."""

    world: World
    service: Service
    guest: Guest


def _runs(guest: Guest) -> bool:
    """Return whether a guest counts as running (``check_running`` in ``PVE/HA/Resources``)."""
    return guest.is_running and not backup_process.waits(guest)


def _work(job: _Job) -> None:
    service, guest = job.service, job.guest
    match service.state:
        case "started":
            if _runs(guest):
                service.result, service.failed_starts = "ok", 0
            elif not guest.restarting and service.result != "error":
                service.result = ""
                _fork(job, "start", _starting(job))
        case "request_stop" if not service.result:
            if not _runs(guest):
                service.result, service.stop_timeout = "ok", ""
            elif service.stop_timeout == "0":
                _fork(job, "stop", _stopping(job))
            else:
                _fork(job, "shutdown", _asking(job))
        case "stopped" if _runs(guest):
            _fork(job, "shutdown", _asking(job))
        case "migrate" | "relocate" if not service.result:
            _move(job)
        case _:
            return


def _move(job: _Job) -> None:
    goes_down = job.guest.kind is Kind.LXC or job.service.state == "relocate"
    moving = _moving(job)
    if not goes_down or not job.guest.is_running:
        _fork(job, "migrate", moving)
        return
    _fork(job, "shutdown", _asking(job), then=lambda: _fork(job, "migrate", moving))


_Work = Callable[[Task], Worker]


def _fork(job: _Job, what: str, work: _Work, then: Callable[[], None] | None = None) -> None:
    service, uid = job.service, job.service.uid

    def watched(task: Task) -> Worker:
        result = "error"
        try:
            task_workers.need_guest(job.world, task, job.guest)
            yield from work(task)
            result = "ok"
        finally:
            service.busy = ""
            if service.uid == uid:
                _report(service, what, result, then)

    service.busy = task_workers.fork(
        job.world,
        node=job.guest.node,
        kind=_NAMES[job.guest.kind, what],
        subject=str(job.guest.vmid),
        user="root@pam",
        work=watched,
    )


def _report(service: Service, what: str, result: str, then: Callable[[], None] | None) -> None:
    if what == "start" and result == "error":
        service.failed_starts += 1
        if service.failed_starts <= int(service.options.get("max_restart", "1")):
            return
        service.failed_starts = 0
    if result == "ok" and then is not None:
        then()
        return
    service.result = result


def _starting(job: _Job) -> _Work:
    world, guest = job.world, job.guest

    def work(task: Task) -> Worker:
        if guest.kind is Kind.LXC:
            yield from power.start_ct(world, task, guest)
            return
        if guest.is_template:
            raise TaskError("you can't start a vm if it's a template")
        if guest.lock not in {None, "suspended"}:
            raise TaskError(f"VM is locked ({guest.lock})")
        yield from power.start_vm(world, task, guest)

    return work


def _stopping(job: _Job) -> _Work:
    world, guest = job.world, job.guest

    def work(task: Task) -> Worker:
        del task
        yield world.spec.timing.stop_s
        if guest.kind is Kind.LXC:
            power.kill(world, guest)
        else:
            power.stopped(world, guest)

    return work


def _asking(job: _Job) -> _Work:
    world, guest = job.world, job.guest
    is_stop = job.service.state == "request_stop"
    given = job.service.stop_timeout if is_stop else ""
    timeout_s = float(given) if given.isdigit() else _SHUTDOWN_S

    def work(task: Task) -> Worker:
        if guest.run is None:
            return
        if guest.kind is Kind.QEMU:
            yield from power.ask_down(world, task, guest, timeout_s, force=True)
        else:
            # Unlike PVEVM.pm, `shutdown` in PVE/HA/Resources/PVECT.pm passes no `forceStop`.
            yield from power.ask_ct_down(world, task, guest, timeout_s, force=False)

    return work


def _moving(job: _Job) -> _Work:
    world, guest = job.world, job.guest
    target = job.service.target

    def work(task: Task) -> Worker:
        task.say("task started by HA resource agent")
        module = qemu_migrate if guest.kind is Kind.QEMU else lxc_power
        yield from module.work(world, task, guest.vmid, _own_call(world, guest, target))

    return work


def _own_call(world: World, guest: Guest, target: str) -> Call:
    path = f"/nodes/{guest.node}/{guest.kind.value}/{guest.vmid}/migrate"
    params = {"node": guest.node, "vmid": str(guest.vmid), "target": target}
    if guest.kind is Kind.QEMU:
        params |= {"online": "1", "with-local-disks": "1", "force": "1"}
    else:
        params |= {"restart": "1"}
    return Call(
        world=world,
        route=schema.table().route("POST", path),
        params=params,
        who=Identity(user="root@pam"),
        node=guest.node,
        contacted=guest.node,
    )
