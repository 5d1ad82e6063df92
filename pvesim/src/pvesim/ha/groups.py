"""Configure the HA groups of PVE 8 (``PVE/API2/HA/Groups.pm``). PVE 9 has rules instead."""

from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.ha import rules as ha_rules
from pvesim.messages import ApiError, Row
from pvesim.outside import Json
from pvesim.qemu.config import split_list

_INTEGERS = {"restricted", "nofailback"}


def _groups(call: Call, action: str) -> dict[str, dict[str, str]]:
    if not ha_rules.has_groups(call.world, call.node):
        raise ApiError(f"cannot {action}: ha groups have been migrated to rules")
    return call.world.ha.groups


def convert(world: World) -> None:
    """Replace the groups by rules, if all nodes have PVE 9 and are in normal operation.

    It follows ``try_persistent_group_migration`` in ``PVE/HA/Manager.pm``.
    """
    ha = world.ha
    if not ha.groups or ha.maintenance or ha.stopped_lrms or not world.is_quorate():
        return
    if any(one.release < (9,) or not world.is_online(one.name) for one in world.nodes.values()):
        return
    ha.rules = ha_rules.with_groups(world)
    for service in ha.services.values():
        if ha.groups.get(service.options.pop("group", ""), {}).get("nofailback") == "1":
            service.options["failback"] = "0"
    ha.groups = {}
    for name in ("rules", "resources", "groups"):
        world.wrote_file(f"ha/{name}.cfg")


def _row(name: str, group: dict[str, str]) -> Row:
    row: Row = {key: int(value) if key in _INTEGERS else value for key, value in group.items()}
    return {**row, "group": name, "type": "group"}


def _options(call: Call) -> dict[str, str]:
    handled = {"group", "type", "delete", "digest"}
    return {key: value for key, value in call.params.items() if key not in handled}


def listing(call: Call) -> Json:
    """Answer ``GET /cluster/ha/groups``."""
    return [_row(*group) for group in _groups(call, "index groups").items()]


def add(call: Call) -> None:
    """Answer ``POST /cluster/ha/groups``."""
    groups, name = _groups(call, "create group"), call.params["group"]
    call.world.need_quorum("domain-ha")
    if name in groups:
        raise ApiError(f"create group failed: ha group ID '{name}' already defined")
    groups[name] = _options(call)
    call.world.wrote_file("ha/groups.cfg")


def update(call: Call) -> None:
    """Answer ``PUT /cluster/ha/groups/{group}``."""
    groups, name = _groups(call, "update group"), call.params["group"]
    call.world.need_quorum("domain-ha")
    if name not in groups:
        raise ApiError(f"update group failed: no such ha group '{name}'")
    for key in split_list(call.text("delete")):
        groups[name].pop(key, None)
    groups[name].update(_options(call))
    call.world.wrote_file("ha/groups.cfg")


def read(call: Call) -> Json:
    """Answer ``GET /cluster/ha/groups/{group}``."""
    groups, name = _groups(call, "read group"), call.params["group"]
    if name not in groups:
        raise ApiError(f"no such ha group '{name}'")
    return _row(name, groups[name])


def remove(call: Call) -> None:
    """Answer ``DELETE /cluster/ha/groups/{group}``. A missing group is not an error."""
    groups, name = _groups(call, "delete group"), call.params["group"]
    call.world.need_quorum("domain-ha")
    for sid, service in call.world.ha.services.items():
        if service.options.get("group") == name:
            raise ApiError(f"delete group failed: ha group is used by service '{sid}'")
    groups.pop(name, None)
    call.world.wrote_file("ha/groups.cfg")
