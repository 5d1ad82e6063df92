"""Show the status of the HA manager, the local managers and the services."""

import datetime as dt

from pvesim.core.call import Call, Handlers
from pvesim.core.engine import World
from pvesim.core.ha_state import Service
from pvesim.ha import requests
from pvesim.messages import Row
from pvesim.outside import Json

_OLD_S = 25.0
"""After this time without a sign of life, a manager is shown as dead."""


def _date(at: float) -> str:
    return f"{dt.datetime.fromtimestamp(int(at), tz=dt.UTC):%a %b %e %H:%M:%S %Y}"


def _manager_row(world: World, name: str, mode: str, at: float) -> Row:
    """Return a manager's node, the time when it last ran, and its mode."""
    if world.ha.ticking and world.now - at > _OLD_S:
        mode = "old timestamp - dead?"
    at = at if world.ha.ticking else world.now
    return {
        "node": name,
        "timestamp": int(at + world.clock_offset_s),
        "status": f"{name} ({mode}, {_date(at + world.clock_offset_s)})",
    }


def _lrm_mode(world: World, name: str) -> str:
    mode, watchdog = ("active", "active") if name in world.ha.active_nodes else ("idle", "standby")
    if world.ha.disarmed:
        mode, watchdog = "disarm mode", "released"
    elif name in world.ha.stopped_lrms:
        mode = "restart mode"
    elif name in world.ha.maintenance:
        mode = "maintenance mode"
    return f"{mode}, watchdog {watchdog}" if world.spec.is_9_2 else mode


def _fencing_row(world: World) -> Row:
    row: Row = {"id": "fencing", "type": "fencing", "node": world.ha.master}
    if mode := world.ha.disarmed:
        text = f"disarmed, resource mode: {mode} (CRM watchdog released)"
        return {**row, "armed-state": "disarmed", "resource_mode": mode, "status": text}
    return {**row, "armed-state": "armed", "status": "armed (CRM watchdog active)"}


def current(call: Call) -> Json:
    """Answer ``GET /cluster/ha/status/current``."""
    world = call.world
    quorate = world.seems_quorate()
    rows: list[Json] = [
        {
            "id": "quorum",
            "type": "quorum",
            "node": call.contacted,
            "quorate": 1 if quorate else 0,
            "status": "OK" if quorate else f"No quorum on node '{call.contacted}'!",
        }
    ]
    if world.ha.beginnings:
        master = _manager_row(world, world.ha.master, "active", world.ha.looked_at)
        if world.ha.disarmed:
            master["status"] = f"{master['status']} - disarmed, resource mode: {world.ha.disarmed}"
        rows.append({"id": "master", "type": "master", **master})
        if world.spec.is_9_2:
            rows.append(_fencing_row(world))
        for name in sorted(world.nodes):
            at = world.ha.heard_at.get(name, world.now)
            row = _manager_row(world, name, _lrm_mode(world, name), at)
            rows.append({"id": f"lrm:{name}", "type": "lrm", **row})
    services = (*world.ha.services.values(), *world.ha.leaving.values())
    return rows + [_service_row(world, service) for service in services]


def _service_row(world: World, service: Service) -> Row:
    options, state = service.options, requests.displayed_state(world, service)
    row: Row = {
        "id": f"service:{service.sid}",
        "type": "service",
        "sid": service.sid,
        "node": service.node,
        "state": state,
        "request_state": service.request,
        "max_restart": int(options.get("max_restart", "1")),
        "max_relocate": int(options.get("max_relocate", "1")),
        "failback": int(options.get("failback", "1")),
        "status": f"{service.sid} ({service.node}, {state})",
    }
    if service.state:
        row["crm_state"] = service.state
    if "comment" in options:
        row["comment"] = options["comment"]
    return row


def _service_status(service: Service) -> Row:
    row: Row = {"node": service.node, "state": service.state, "uid": f"{service.uid}"}
    if service.is_running:
        row["running"] = 1
    if service.target:
        row["target"] = service.target
    if service.left_for_maintenance:
        row["maintenance_node"] = service.left_for_maintenance
    if service.failed_nodes:
        row["failed_nodes"] = list[Json](service.failed_nodes)
    if service.state == "request_stop" and service.stop_timeout:
        row["timeout"] = service.stop_timeout
    return row


def manager(call: Call) -> Json:
    """Answer ``GET /cluster/ha/status/manager_status``."""
    world = call.world
    row: Row = {
        "quorum": {"node": call.contacted, "quorate": "1" if world.seems_quorate() else ""},
        "manager_status": {"node_status": {}},
    }
    if not world.ha.beginnings:
        return row
    status: Row = {
        "master_node": world.ha.master,
        "timestamp": int(world.ha.looked_at + world.clock_offset_s),
        "node_status": {name: requests.node_state(world, name) for name in world.nodes},
        "service_status": {
            service.sid: _service_status(service)
            for service in world.ha.services.values()
            if service.state
        },
    }
    if world.ha.asked:
        status["node_request"] = {
            name: {"maintenance": 1} if name in world.ha.maintenance else {}
            for name in sorted(world.ha.asked)
        }
    if world.ha.disarmed:
        status["disarm"] = {"mode": world.ha.disarmed, "state": "disarmed"}
    row["manager_status"] = status
    row["lrm_status"] = {name: _lrm(world, name) for name in world.nodes}
    return row


def _lrm(world: World, name: str) -> Row:
    is_maintained = name in world.ha.maintenance
    state = "active" if name in world.ha.active_nodes else "wait_for_agent_lock"
    at = world.ha.heard_at.get(name, world.now)
    mode = "maintenance" if is_maintained else "active"
    return {
        "mode": "restart" if name in world.ha.stopped_lrms else mode,
        "state": "maintenance" if is_maintained else state,
        "timestamp": int(at + world.clock_offset_s),
        "results": {},
    }


HANDLERS: Handlers = {
    "GET /cluster/ha/status/current": current,
    "GET /cluster/ha/status/manager_status": manager,
}
