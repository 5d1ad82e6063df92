"""Stop, suspend or migrate all guests of a node with one call.

It follows ``stopall``, ``suspendall`` and ``migrateall`` in ``PVE/API2/Nodes.pm`` (pve-manager).
"""

from dataclasses import replace

from pvesim.core import task_workers
from pvesim.core.access import denied
from pvesim.core.call import Call, Handlers
from pvesim.core.state import Guest, Kind, Task, Worker
from pvesim.guests import routes_within
from pvesim.ha import requests
from pvesim.messages import ApiError, TaskError
from pvesim.nodes import startall
from pvesim.outside import Json
from pvesim.qemu import migrate as qemu_migrate
from pvesim.qemu.config import split_list

_POLL_S = 1.0
_WORKERS_MAX = 8
_SHUTDOWN_TIMEOUT_S = 180
_LAST = 2**63 - 1


def check(call: Call, each: str, *others: str) -> None:
    """Demand a privilege on ``/`` (together with ``others``), or on each guest in the call."""
    if call.may("/", each, *others):
        return
    named = split_list(call.text("vms"))
    if not named:
        raise denied(f"/, {' && '.join((each, *others))}")
    for vmid in named:
        call.demand(f"/vms/{vmid}", each)


def chosen(call: Call) -> list[Guest]:
    """Return the guests in the call, or all guests of the node."""
    named = {int(item) for item in split_list(call.text("vms"))}
    return [
        guest
        for _, guest in sorted(call.world.guests.items())
        if guest.node == call.node and (not named or guest.vmid in named)
    ]


def _call_guest(call: Call, guest: Guest, path: str, **params: str) -> str:
    """Run an API method of a guest, without a check of the caller's privileges."""
    route, handler = routes_within.found(guest, path)
    values = {"node": guest.node, "vmid": str(guest.vmid), **params}
    return str(handler(replace(call, route=route, params=values, extra={}, delay_s=0.0)))


def _wait(call: Call, upids: list[str], places: int) -> Worker:
    """Wait until fewer than ``places`` of the tasks run."""
    while len(task_workers.alive(call.world, upids)) >= places:
        yield _POLL_S


def _places(call: Call) -> int:
    """Return how many guests may be stopped or suspended at the same time."""
    places = max(1, min(call.world.nodes[call.node].cores - 1, _WORKERS_MAX))
    return call.number("max-workers") or int(call.world.options.get("max_workers", places))


def _in_stop_order(call: Call) -> list[list[Guest]]:
    """Return the guests of each ``startup`` order, the last first. HA guests must be named."""
    orders: dict[int, list[Guest]] = {}
    for guest in reversed(chosen(call)):
        is_left_to_ha = not call.text("vms") and requests.is_managed(call.world, guest.vmid)
        if not guest.is_template and not is_left_to_ha:
            orders.setdefault(startall.startup(guest, "order", _LAST), []).append(guest)
    return [orders[order] for order in sorted(orders, reverse=True)]


def stop_all(call: Call, task: Task) -> Worker:
    """Shut guests down in a worker. Each one gets a task of its own, with the caller's user."""
    places, usual_s = _places(call), call.number("timeout", _SHUTDOWN_TIMEOUT_S)
    for guests in _in_stop_order(call):
        started: list[str] = []
        for guest in guests:
            if guest.run is None or guest.node != call.node:
                continue
            name = "VM" if guest.kind is Kind.QEMU else "CT"
            timeout_s = startall.startup(guest, "down", usual_s)
            task.say(f"Stopping {name} {guest.vmid} (timeout = {timeout_s} seconds)")
            params = {"timeout": str(timeout_s), "forceStop": call.text("force-stop", "1")}
            try:
                started.append(_call_guest(call, guest, "status/shutdown", **params))
            except ApiError as error:
                task.say(error.text)
            yield from _wait(call, started, places)
        yield from _wait(call, started, 1)


def suspend_all(call: Call) -> Json:
    """Answer ``POST /nodes/{node}/suspendall``."""
    check(call, "VM.PowerMgmt", "VM.Config.Disk")
    return call.fork("suspendall", "", lambda task: _suspend_all(call, task))


def _suspend_all(call: Call, task: Task) -> Worker:
    places = _places(call)
    for guests in _in_stop_order(call):
        started: list[str] = []
        for guest in guests:
            if guest.kind is not Kind.QEMU:
                task.warn(f"skipping {guest.vmid}, only VMs can be suspended")
                continue
            if guest.run is None:
                task.say(f"VM {guest.vmid} not running, skipping suspension")
                continue
            task.say(f"Suspending VM {guest.vmid}")
            try:
                started.append(_call_guest(call, guest, "status/suspend", todisk="1"))
            except ApiError as error:
                task.say(error.text)
            yield from _wait(call, started, places)
        yield from _wait(call, started, 1)


def migrate_all(call: Call) -> Json:
    """Answer ``POST /nodes/{node}/migrateall``."""
    check(call, "VM.Migrate")
    world, target = call.world, call.target()
    places = call.number("max-workers") or call.number("maxworkers")
    places = places or int(world.options.get("max_workers", "0"))
    if not places:
        raise ApiError(
            "either 'max-workers' parameter or max_workers in datacenter.cfg must be set!"
        )
    return call.fork("migrateall", "", lambda task: _migrate_all(call, task, target, places))


def _migrate_all(call: Call, task: Task, target: str, places: int) -> Worker:
    guests = chosen(call)
    if not guests:
        task.say("no virtual guests matched, nothing to do..")
        return
    started: list[str] = []
    for guest in guests:
        try:
            started.append(_migrate(call, task, guest, target))
        except ApiError as error:
            task.say(error.text)
            continue
        yield from _wait(call, started, places)
    yield from _wait(call, started, 1)
    if not started:
        raise TaskError("no migrations worker started...")
    task.say(f"All jobs finished, used {len(started)} workers in total.")


def _migrate(call: Call, task: Task, guest: Guest, target: str) -> str:
    is_running = "1" if guest.is_running else "0"
    if guest.kind is Kind.LXC:
        task.say(f"Migrating CT {guest.vmid}")
        return _call_guest(call, guest, "migrate", target=target, restart=is_running)
    disks = call.get("with-local-disks")
    found = qemu_migrate.local_disks(call.world, guest)
    missing = qemu_migrate.missing_storages(call.world, guest, target)
    complaints: list[str] = []
    if guest.is_running and disks != "1" and found:
        complaints.append(f"  Has local disks: {', '.join(volume.volid for _, volume in found)}")
    if missing and not guest.is_running:
        complaints.append(f"  Has unavailable storages: {', '.join(missing)}")
    if complaints:
        task.say(f"Check VM {guest.vmid}: skip VM {guest.vmid} - precondition check failed:")
        raise ApiError("\n".join(complaints))
    task.say(f"Check VM {guest.vmid}: precondition check passed")
    task.say(f"Migrating VM {guest.vmid}")
    more = {} if disks is None else {"with-local-disks": disks}
    return _call_guest(call, guest, "migrate", target=target, online=is_running, **more)


HANDLERS: Handlers = {
    "POST /nodes/{node}/suspendall": suspend_all,
    "POST /nodes/{node}/migrateall": migrate_all,
}
