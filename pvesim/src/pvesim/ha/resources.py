"""Configure HA resources, and migrate them."""

import hashlib
import re

from pvesim.core.call import Call, Handlers, constant
from pvesim.core.engine import World
from pvesim.core.ha_state import Service
from pvesim.core.state import Kind
from pvesim.ha import groups as ha_groups
from pvesim.ha import requests
from pvesim.ha import rules as ha_rules
from pvesim.messages import ApiError, Row
from pvesim.outside import Json
from pvesim.qemu.config import split_list

_OPTIONS = {"comment", "failback", "group", "max_relocate", "max_restart", "state"}
_INTEGERS = {"max_restart", "max_relocate", "failback"}


def _digest(world: World) -> str:
    text = str([(sid, sorted(s.options.items())) for sid, s in world.ha.services.items()])
    return hashlib.sha1(text.encode(), usedforsecurity=False).hexdigest()


def _sid(call: Call) -> str:
    """Return the id of the service. A VMID alone gets the type of its guest."""
    given = call.params["sid"]
    kind, colon, _ = given.partition(":")
    if not colon:
        guest = call.world.guests.get(int(given)) if given.isdigit() else None
        if guest is None:
            raise ApiError(f"unable to detect SID from VMID - VM/CT {given} does not exist")
        return f"{'vm' if guest.kind is Kind.QEMU else 'ct'}:{given}"
    if kind not in {"vm", "ct"}:
        raise ApiError(f"unknown section type '{kind}'")
    return given


def _service(call: Call, prefix: str = "") -> Service:
    sid = _sid(call)
    service = call.world.ha.services.get(sid)
    if service is None:
        raise ApiError(f"{prefix}no such resource '{sid}'")
    return service


def _row(call: Call, service: Service) -> Row:
    row: Row = {"sid": service.sid, "type": service.sid.partition(":")[0]}
    for key, value in service.options.items():
        row[key] = int(value) if key in _INTEGERS else value
    row["digest"] = _digest(call.world)
    if (group := service.options.get("group")) and group not in call.world.ha.groups:
        row["errors"] = {"group": f"group '{group}' does not exist"}
    return row


def groups(call: Call) -> Json:
    """Answer ``GET`` and ``POST /cluster/ha/groups``."""
    if call.route.method == "GET":
        return ha_groups.listing(call)
    ha_groups.add(call)
    return None


def resources(call: Call) -> Json:
    """Answer ``GET /cluster/ha/resources``."""
    wanted = call.get("type")
    return [
        _row(call, service)
        for service in call.world.ha.services.values()
        if wanted is None or service.sid.startswith(f"{wanted}:")
    ]


def resource(call: Call) -> Json:
    """Answer ``GET /cluster/ha/resources/{sid}``."""
    return _row(call, _service(call))


def add(call: Call) -> None:
    """Answer ``POST /cluster/ha/resources``."""
    world = call.world
    world.need_quorum()
    sid = _sid(call)
    kind, _, vmid = sid.partition(":")
    if call.get("type") not in {None, kind}:
        raise ApiError("types does not match")
    if re.fullmatch(r"[1-9]\d{1,8}", vmid) is None:
        raise ApiError("invalid VMID")
    guest = world.guests.get(int(vmid))
    if guest is None:
        raise ApiError(f"resource '{sid}' does not exist in cluster")
    if (guest.kind is Kind.QEMU) != (kind == "vm"):
        name = "a VM" if kind == "vm" else "a container"
        raise ApiError(f"resource '{sid}' - guest with ID {vmid} is not {name}")
    if guest.is_template:
        raise ApiError(f"unable to add template '{sid}' to HA")
    if "group" in call.params and not ha_rules.has_groups(world, call.node):
        raise ApiError("cannot create ha resource: ha groups have been migrated to rules")
    if sid in world.ha.services:
        raise ApiError(f"create resource failed: resource ID '{sid}' already defined")
    world.need_quorum("domain-ha")
    options = {key: value for key, value in call.params.items() if key not in {"sid", "type"}}
    _rename_enabled(options)
    world.ha.services[sid] = Service(sid=sid, node=guest.node, options=options)
    world.wrote_file("ha/resources.cfg")
    world.changed(guest)
    requests.ensure_ticking(world)


def _rename_enabled(options: dict[str, str]) -> None:
    if options.get("state") == "enabled":
        options["state"] = "started"


def _refuse_in_error(service: Service) -> None:
    if service.state == "error" and service.request != "ignored":
        raise ApiError(f"service '{service.sid}' in error state, must be disabled and fixed first")


def update(call: Call) -> None:
    """Answer ``PUT /cluster/ha/resources/{sid}``."""
    world = call.world
    service = _service(call, "update resources config failed: ")
    if group := call.get("group"):
        if not ha_rules.has_groups(world, call.node):
            raise ApiError("invalid parameter 'group': ha groups have been migrated to rules")
        if group not in world.ha.groups:
            raise ApiError(f"HA group '{group}' does not exist")
    if call.get("state") != "disabled":
        _refuse_in_error(service)
    if (digest := call.get("digest")) and digest != _digest(world):
        raise ApiError(
            "update resources config failed: detected modified configuration - file changed by "
            "other user? Try again."
        )
    world.need_quorum_prefixed("update resources config failed: ", "domain-ha")
    for name in split_list(call.text("delete")):
        if name not in _OPTIONS:
            raise ApiError(f"update resources config failed: no such option '{name}'")
        service.options.pop(name, None)
    handled = {"sid", "delete", "digest"}
    given = {key: value for key, value in call.params.items() if key not in handled}
    _rename_enabled(given)
    service.options.update(given)
    world.wrote_file("ha/resources.cfg")
    requests.ensure_ticking(world)


def remove(call: Call) -> None:
    """Answer ``DELETE /cluster/ha/resources/{sid}``."""
    world = call.world
    sid = _sid(call)
    if sid not in world.ha.services:
        raise ApiError(f"cannot delete service '{sid}', not HA managed!")
    world.need_quorum("domain-ha")
    world.ha.remove(sid)
    world.wrote_file("ha/resources.cfg")
    if call.text("purge", "1") == "1":
        ha_rules.purge(world, sid)
    requests.ensure_ticking(world)
    guest = world.guests.get(int(sid.partition(":")[2]))
    if guest is not None:
        world.changed(guest)


def move(call: Call) -> Json:
    """Answer ``POST …/{sid}/migrate`` and ``POST …/{sid}/relocate``. Every target is accepted."""
    sid = _sid(call)
    service = call.world.ha.services.get(sid)
    if service is None or service.request == "ignored":
        raise ApiError(f"resource '{sid}' is not HA managed")
    _refuse_in_error(service)
    call.world.need_quorum("domain-ha")
    node = call.params["node"]
    service.command = (call.route.template.rpartition("/")[2], node)
    requests.ensure_ticking(call.world)
    row: Row = {"sid": sid, "requested-node": node}
    if blocking := ha_rules.blocking(call.world, sid, node):
        row["blocking-resources"] = blocking
    if together := ha_rules.companions(call.world, sid, "positive"):
        row["comigrated-resources"] = list[Json](together)
    return row


def disarm(call: Call) -> None:
    """Answer ``POST …/disarm-ha`` and ``POST …/arm-ha``."""
    call.world.need_quorum("domain-ha")
    mode = call.text("resource-mode")
    if not mode and call.world.ha.disarmed == "ignore":  # People may have migrated guests.
        for service in call.world.ha.services.values():
            if guest := call.world.guests.get(service.vmid):
                service.node = guest.node
    call.world.ha.disarmed = mode and (call.world.ha.disarmed or mode)


_INDEX = ("status", "resources", "groups", "rules")
_RESOURCE = "/cluster/ha/resources/{sid}"

HANDLERS: Handlers = {
    "GET /cluster/ha": constant([{"id": name} for name in _INDEX]),
    "GET /cluster/ha/groups": groups,
    "POST /cluster/ha/groups": groups,
    "GET /cluster/ha/groups/{group}": ha_groups.read,
    "PUT /cluster/ha/groups/{group}": ha_groups.update,
    "DELETE /cluster/ha/groups/{group}": ha_groups.remove,
    "GET /cluster/ha/status": constant([{"name": "current"}, {"name": "manager_status"}]),
    "POST /cluster/ha/status/disarm-ha": disarm,
    "POST /cluster/ha/status/arm-ha": disarm,
    "GET /cluster/ha/resources": resources,
    "POST /cluster/ha/resources": add,
    f"GET {_RESOURCE}": resource,
    f"PUT {_RESOURCE}": update,
    f"DELETE {_RESOURCE}": remove,
    f"POST {_RESOURCE}/migrate": move,
    f"POST {_RESOURCE}/relocate": move,
}
