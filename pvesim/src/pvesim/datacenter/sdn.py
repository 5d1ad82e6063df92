"""Store zones and vnets of virtual networks, apply them, and report their state on each node."""

import copy
import functools
import hashlib

from pvesim.core.call import Call, Handlers
from pvesim.core.sdn_state import AppliedSdn
from pvesim.core.state import Task, Worker
from pvesim.messages import ApiError, Row, bad_parameters
from pvesim.outside import Json

_ZONE_CHARACTERS_MAX = 8


def _digest(entries: dict[str, dict[str, str]]) -> str:
    return hashlib.sha1(str(sorted(entries.items())).encode(), usedforsecurity=False).hexdigest()


def _rows(call: Call, entries: dict[str, dict[str, str]]) -> Json:
    shows_pending = call.flag("pending")
    rows: list[Json] = []
    for entry in entries.values():
        row: Row = {**entry, "digest": None if shows_pending else _digest(entries)}
        if shows_pending:
            row |= {"pending": {}, "state": "new"}
        rows.append(row)
    return rows


def _entries(kind: str, call: Call) -> dict[str, dict[str, str]]:
    return call.world.zones if kind == "zone" else call.world.vnets


def listing(kind: str, call: Call) -> Json:
    """Answer ``GET /cluster/sdn/zones`` and ``…/vnets``."""
    return _rows(call, _entries(kind, call))


def add(kind: str, call: Call) -> None:
    """Answer ``POST /cluster/sdn/zones`` and ``…/vnets``."""
    name, entries = call.params[kind], _entries(kind, call)
    if kind == "zone" and len(name) > _ZONE_CHARACTERS_MAX:
        text = f"zone ID '{name}' can't be more length than {_ZONE_CHARACTERS_MAX} characters\n"
        raise bad_parameters({"zone": f"invalid format - {text}"})
    if name in entries:
        raise ApiError(
            f"create sdn {kind} object failed: sdn {kind} object ID '{name}' already defined"
        )
    entries[name] = {"type": "vnet", **call.params}


def remove(kind: str, call: Call) -> None:
    """Answer ``DELETE /cluster/sdn/zones/{zone}`` and ``…/vnets/{vnet}``."""
    name = call.params[kind]
    if _entries(kind, call).pop(name, None) is None:
        raise ApiError(f"delete sdn {kind} object failed: sdn '{name}' does not exist")


def apply(call: Call) -> Json:
    """Answer ``PUT /cluster/sdn``. A task reloads the network of every node that it can reach."""
    world = call.world
    zones, vnets = copy.deepcopy((world.zones, world.vnets))
    world.sdn = AppliedSdn(version=world.sdn.version + 1, zones=zones, vnets=vnets)
    return call.fork("reloadnetworkall", "", lambda task: _reload(call, task))


def _reload(call: Call, task: Task) -> Worker:
    world = call.world
    for name, node in list(world.nodes.items()):
        task.say(f"{name}: reloading network config")
        if node.up and world.is_linked(name):
            node.sdn = world.sdn
        yield 1.0


def _state(call: Call, zone: str) -> Row:
    """Return the state of the vnets of a zone on a node (``status`` in ``SDN/Zones.pm``)."""
    node, running = call.world.nodes[call.node], call.world.sdn
    if node.sdn.version < running.version:
        why = "too old" if node.sdn.version else "not yet generated"
        text = f"local sdn network configuration is {why}, please reload"
        return {"status": "pending", "statusmsg": text}
    bridge = running.zones[zone].get("bridge")
    has_vnets = any(one.get("zone") == zone for one in running.vnets.values())
    if bridge and has_vnets and bridge not in {*node.bridges} - node.unapplied:
        return {"status": "error", "statusmsg": f"missing {bridge}"}
    return {"status": "available", "statusmsg": None}


def node_zones(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/sdn/zones``. Against its description, it needs no privilege."""
    zones = sorted(call.world.sdn.zones_of(call.node))
    return [{"zone": name, "status": _state(call, name)["status"]} for name in zones]


def zone_content(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/sdn/zones/{zone}/content``."""
    zone, vnets = call.params["zone"], call.world.sdn.vnets_of(call.node)
    return [{"vnet": name, **_state(call, zone)} for name in vnets if vnets[name]["zone"] == zone]


_SDN = "/cluster/sdn"

HANDLERS: Handlers = {
    f"PUT {_SDN}": apply,
    "GET /nodes/{node}/sdn/zones": node_zones,
    "GET /nodes/{node}/sdn/zones/{zone}/content": zone_content,
    f"GET {_SDN}/zones": functools.partial(listing, "zone"),
    f"POST {_SDN}/zones": functools.partial(add, "zone"),
    f"DELETE {_SDN}/zones/{{zone}}": functools.partial(remove, "zone"),
    f"GET {_SDN}/vnets": functools.partial(listing, "vnet"),
    f"POST {_SDN}/vnets": functools.partial(add, "vnet"),
    f"DELETE {_SDN}/vnets/{{vnet}}": functools.partial(remove, "vnet"),
}
