"""The cluster resource manager of HA. It decides where services run and when they start or stop.

It follows the state machine of ``pve-ha-manager``. It runs every ``TICK_S`` seconds. The local
managers (``ha.lrm``) run at other times and carry out its decisions.
"""

from collections.abc import Callable, Mapping

from pvesim.core.engine import World
from pvesim.core.ha_state import Service
from pvesim.core.state import Guest, Kind
from pvesim.ha import groups as ha_groups
from pvesim.ha import lrm as ha_lrm
from pvesim.ha import rules as ha_rules
from pvesim.replication import copies

TICK_S = 10.0

_FIRST_CHECK_S = 2.0

_OFFLINE_S = 60.0
"""How long a node may be offline before its services are recovered on other nodes."""

_FENCED_S = 120.0
"""After this time the watchdog has reset an offline node, and its locks have expired."""

_STEPS_MAX = 5

_LEFT_LOCKS = frozenset({
    "backup", "mounted", "migrate", "clone", "rollback", "snapshot", "snapshot-delete",
    "suspending", "suspended",
})  # fmt: skip
"""The lock marks that a recovery removes."""


def begin(world: World) -> None:
    """Start the rounds of the manager and of the local managers."""
    world.ha.ticking = True
    world.ha.looked_at = world.now
    world.ha.heard_at = dict.fromkeys(world.nodes, world.now)
    world.ha.beginnings += 1
    world.ha.master = world.ha.master or next(iter(world.nodes))
    world.schedule(_FIRST_CHECK_S * world.spec.timing.ha_factor, lambda: _tick(world))
    ha_lrm.begin(world, _FIRST_CHECK_S)


def _tick(world: World) -> None:
    if not world.ha.services and not world.ha.leaving:
        world.ha.ticking = False
        return
    world.schedule(TICK_S * world.spec.timing.ha_factor, lambda: _tick(world))
    if not world.is_quorate() or world.ha.is_crm_stopped:
        return
    here = ha_rules.online(world)
    managers = [name for name in here if "pve-ha-crm" not in world.nodes[name].stopped_units]
    if here and not managers:
        return
    world.ha.looked_at = world.now
    world.ha.leaving.clear()
    for name in world.nodes:
        if name in here:
            world.ha.offline_since.pop(name, None)
            world.ha.fenced.discard(name)
        else:
            world.ha.offline_since.setdefault(name, world.now)
    if world.ha.master not in managers:
        world.ha.master = min(managers, default=world.ha.master)
    ha_groups.convert(world)
    for _, service in sorted(world.ha.services.items()):
        _update(world, service)
    for name, at in list(world.ha.lock_ends_at.items()):
        if at <= world.now:
            del world.ha.lock_ends_at[name]


def _update(world: World, service: Service) -> None:
    """Move a service through states until its state no longer changes."""
    guest = world.guests.get(service.vmid)
    if guest is None:
        return
    if world.ha.disarmed == "ignore":  # The manager keeps the last state, however old it gets.
        service.result, service.is_running, service.command = "", False, None
        return
    if service.request == "ignored":
        service.state, service.is_running, service.command = "", False, None
        return
    is_frozen = world.ha.disarmed or service.node in world.ha.stopped_lrms
    if is_frozen and service.state in {"started", "stopped", "freeze"}:
        service.enter("freeze")
        service.command = None
        return
    for _ in range(_STEPS_MAX):
        before = service.state
        _step(world, service, guest)
        if service.state != before:
            service.command = None  # ``change_service_state`` forgets it.
        if service.state in {before, "started"}:
            return


def _step(world: World, service: Service, guest: Guest) -> None:
    wants = service.request == "started"
    if service.state in {"", "freeze"}:
        service.node = guest.node
        service.enter("request_start" if wants else "request_stop")
    elif service.state == "request_start":
        service.enter("started")
    else:
        _STEPS[service.state](world, service, guest)


def _await_stop(world: World, service: Service, _guest: Guest) -> None:
    if service.result:
        service.enter("stopped" if service.result == "ok" else "error")
    else:
        _fence_if_overdue(world, service)


def _check_stopped(world: World, service: Service, guest: Guest) -> None:
    service.node = guest.node
    if _start_move(world, service) or service.request == "disabled":
        return
    _fence_if_overdue(world, service)
    if service.state == "stopped" and service.request == "started":
        service.enter("request_start")


def _await_fence(world: World, service: Service, _guest: Guest) -> None:
    if world.ha.lock_ends_at.get(service.node, 0.0) <= world.now:
        service.enter("recovery")


def _check_error(_world: World, service: Service, _guest: Guest) -> None:
    if service.request == "disabled":
        service.enter("stopped")
        service.relocations = service.failed_starts = 0
        service.failed_nodes.clear()


def _start_move(world: World, service: Service) -> bool:
    """Start a requested migration if it is possible. Return whether it was started."""
    command, service.command = service.command, None
    if command is None or command[0] == "stop":
        return False
    what, target = command
    if target == service.node or target not in ha_rules.online(world) - (
        world.ha.maintenance - world.ha.returning
    ):
        return False
    if ha_rules.blocking(world, service.sid, target):
        return False
    service.target = target
    service.enter(what)
    for sid in ha_rules.companions(world, service.sid, "positive"):
        other = world.ha.services.get(sid)
        if other is not None and other.state == "started" and other.node != target:
            other.target = target
            other.enter(what)
    return True


def _check_started(world: World, service: Service, guest: Guest) -> None:
    if service.node in world.ha.offline_since:
        _fence_if_overdue(world, service)
        return
    service.node = guest.node
    _apply_stop_command(world, service)
    if service.request in {"stopped", "disabled"}:
        service.enter("request_stop")
    elif not _start_move(world, service):
        _place(world, service, guest)


def _apply_stop_command(world: World, service: Service) -> None:
    """Apply a requested stop. Only now the configuration changes."""
    if service.command is not None and service.command[0] == "stop":
        service.options["state"], service.stop_timeout = "stopped", service.command[1]
        service.command = None
        world.wrote_file("ha/resources.cfg")


def _place(world: World, service: Service, guest: Guest) -> None:
    """Check that a started service runs, and that it runs on the right node."""
    failed = service.result == "error"
    if failed:
        service.relocations += 1
        if service.node not in service.failed_nodes:
            service.failed_nodes.append(service.node)
        if service.relocations > int(service.options.get("max_relocate", "1")):
            service.enter("error")
            return
        service.enter("started")
    elif service.result == "ok":
        service.is_running = True
        service.relocations = 0
        service.failed_nodes.clear()
    node = ha_rules.choose(world, service, elsewhere=failed)
    if node and node != service.node:
        if service.node in world.ha.maintenance:
            service.left_for_maintenance = service.node
        elif node == service.left_for_maintenance:
            service.left_for_maintenance = ""
        service.target = node
        service.enter("migrate" if guest.kind is Kind.QEMU else "relocate")


def _await_move(world: World, service: Service, _guest: Guest) -> None:
    if not service.result:
        _fence_if_overdue(world, service)
    else:
        if service.result == "ok":
            service.node = service.target
        service.target = ""
        service.enter("started" if service.request == "started" else "request_stop")


def _fence_if_overdue(world: World, service: Service) -> None:
    node = service.node
    factor = world.spec.timing.ha_factor
    if world.now - world.ha.offline_since.get(node, world.now) >= _OFFLINE_S * factor:
        gone_at = world.isolated_at.get(node, world.nodes[node].down_at)
        world.ha.lock_ends_at.setdefault(node, gone_at + _FENCED_S * factor)
        service.busy = service.target = ""
        world.ha.fenced.add(node)
        service.enter("fence")


def _recover(world: World, service: Service, guest: Guest) -> None:
    """Move a service from a failed node to another one. PVE starts no task for this.

    The failed node itself is chosen only if it is back, and no other one is allowed.
    """
    node = guest.node  # A migration may have ended just before the failure.
    if node == service.node:
        node = ha_rules.choose(world, service, elsewhere=True) or ha_rules.choose(world, service)
    if not node:
        if service.request == "disabled":
            service.enter("stopped")
        return
    if node != guest.node:
        copies.stolen(world, guest, node)
        guest.run = None  # The process of an isolated node stays there.
    guest.node = service.node = node
    if guest.lock in _LEFT_LOCKS:
        del guest.config["lock"]
    world.wrote(guest)
    service.enter("started" if service.request == "started" else "request_stop")


_STEPS: Mapping[str, Callable[[World, Service, Guest], None]] = {
    "request_stop": _await_stop,
    "stopped": _check_stopped,
    "started": _check_started,
    "migrate": _await_move,
    "relocate": _await_move,
    "fence": _await_fence,
    "recovery": _recover,
    "error": _check_error,
}
"""The function that handles each state of a service."""
