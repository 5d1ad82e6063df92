"""Send requests to the HA manager, and show the states of its services.

The manager is in ``ha.crm``, the local managers in ``ha.lrm``. Their workers use the same
functions as API calls, and those use this module. It therefore imports neither, and starts the
manager with ``HaState.begin``.
"""

from pvesim.core import task_workers
from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.core.ha_state import Service
from pvesim.core.state import Guest, Kind, Task, Worker
from pvesim.ha import rules as ha_rules
from pvesim.messages import TaskError

_FILING_S = 1.5
"""How long a task takes that only stores a request."""

_SHUTDOWN_S = 60

_FAILBACK_S = 92.0
"""Time from the end of a node's maintenance until the manager uses it again."""


def is_managed(world: World, vmid: int) -> bool:
    """Return whether the HA manager controls the guest."""
    service = world.ha.of(vmid)
    return service is not None and service.request != "ignored" and world.ha.disarmed != "ignore"


def manage(world: World, guest: Guest, state: str) -> None:
    """Add a guest to HA, or request another state if HA manages it already."""
    sid = f"{'vm' if guest.kind is Kind.QEMU else 'ct'}:{guest.vmid}"
    service = world.ha.services.setdefault(sid, Service(sid=sid, node=guest.node))
    service.options["state"] = state
    world.wrote_file("ha/resources.cfg")
    world.changed(guest)
    ensure_ticking(world)


def request(call: Call, kind: str, text: str, state: str) -> str:
    """Start a task that requests a state from the manager."""
    return call.fork(kind, call.vmid, lambda task: _file(call, task, text, state))


def _file(call: Call, task: Task, text: str, state: str) -> Worker:
    world = call.world
    task.say(text)
    yield _FILING_S
    service = world.ha.of(call.vmid)
    if service is None:
        return
    is_shutdown = call.route.template.endswith("/shutdown")
    timeout = str(call.number("timeout", _SHUTDOWN_S) if is_shutdown else 0)
    if service.state == "error":
        task.say(f"service '{service.sid}' in error state, must be disabled and fixed first")
        command = f"ha-manager set {service.sid} --state {state}"
        if state == "stopped":
            command = f"ha-manager crm-command stop {service.sid} {timeout}"
        raise TaskError(f"command '{command}' failed: exit code 255")
    if state == "stopped":
        service.command = ("stop", timeout)
    else:
        service.options["state"] = state
        world.wrote_file("ha/resources.cfg")
    ensure_ticking(world)


def request_move(call: Call, kind: str, text: str, target: str) -> str:
    """Start a task that requests a migration from the manager."""

    def work(task: Task) -> Worker:
        task.say(text)
        yield _FILING_S
        service = call.world.ha.of(call.vmid)
        if service is not None and service.state == "error":
            task.say(f"service '{service.sid}' in error state, must be disabled and fixed first")
            raise TaskError(
                f"command 'ha-manager migrate {service.sid} {target}' failed: exit code 255"
            )
        if service is not None and ha_rules.blocking(call.world, service.sid, target):
            task.say(f"cannot migrate resource '{service.sid}' to node '{target}':")
            raise TaskError(
                f"command 'ha-manager migrate {service.sid} {target}' failed: exit code 2"
            )
        if service is not None:
            service.command = ("migrate", target)
            ensure_ticking(call.world)

    return call.fork(kind, call.vmid, work)


def abort_shutdowns(call: Call, kind: str) -> None:
    """Interrupt the guest's running shutdown tasks."""
    for task in list(call.world.tasks.values()):
        if task.type == kind and task.id == str(call.vmid) and task.end_at is None:
            task_workers.kill(call.world, task, "received interrupt")


def ensure_ticking(world: World) -> None:
    """Start the manager if it does not run."""
    if world.ha.is_manager_up and not world.ha.ticking:
        world.ha.begin()


def set_maintenance(world: World, node: str, *, is_on: bool) -> None:
    """Start or end the maintenance of a node. Its guests migrate, and come back afterwards."""
    if is_on and world.ha.disarmed:
        return
    world.ha.asked.add(node)
    if is_on:
        world.ha.maintenance.add(node)
        world.ha.returning.discard(node)
    else:
        world.ha.returning.add(node)
        world.schedule(
            _FAILBACK_S,
            lambda: world.ha.maintenance.difference_update({node} & world.ha.returning),
        )


def state_of(service: Service) -> str | None:
    """Return the manager's state of a service. ``None``: the manager has not seen it yet."""
    if not service.state and service.request == "ignored":
        return "ignored"
    return service.state or None


def node_state(world: World, name: str) -> str:
    """Return the manager's state of a node."""
    if name in world.ha.maintenance - world.ha.fenced:
        return "maintenance"
    return "unknown" if name in world.ha.offline_since else "online"


def lists_nodes(world: World) -> bool:
    """Return whether the resource list has the HA state of nodes (``PVE/API2/Cluster.pm``)."""
    return bool(world.ha.services) and not ha_rules.is_older(world, 8, 2, 9)


def listed_state(world: World, vmid: int) -> str | None:
    """Return a guest's HA state in the resource list, if it has one."""
    ha = world.ha
    service = ha.of(vmid)
    if service is not None:
        return service.state or service.request
    gone = ha.leaving.get(f"vm:{vmid}") or ha.leaving.get(f"ct:{vmid}")
    return gone.state or None if gone is not None else None


def displayed_state(world: World, service: Service) -> str:
    """Return the state of a service as the status of the manager shows it."""
    request, state = service.request, service.state
    if world.ha.disarmed == "ignore":
        return "ignore"
    if service.sid in world.ha.leaving:
        return "deleting"
    if request == "ignored":
        return "ignored"
    if not state:
        return "queued"
    if state == "started":
        if request in {"stopped", "disabled"}:
            return "stopping"
        return "started" if service.is_running else "starting"
    if state == "stopped" and request in {"started", "disabled"}:
        return "starting" if request == "started" else "disabled"
    if state == "error" and request == "disabled":
        return "clearing error flag"
    return state
