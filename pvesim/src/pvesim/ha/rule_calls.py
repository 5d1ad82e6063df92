"""Configure HA rules: on which nodes services may run, and which run together or apart."""

import hashlib

from pvesim.core.call import Call, Handler, Handlers
from pvesim.core.engine import World
from pvesim.ha import rules as ha_rules
from pvesim.messages import ApiError, Row, SimResponse
from pvesim.outside import Json
from pvesim.qemu.config import split_list

_INTEGERS = {"strict", "disable"}


def _foreign(world: World, kind: str) -> tuple[str, ...]:
    """Return the options that only the other type of rule has."""
    if kind == "resource-affinity":
        return "nodes", "strict"
    return ("affinity",) if ha_rules.is_older(world, 9, 2, 6) else ()


def _since_9(handler: Handler, verb: str = "") -> Handler:
    """Return a handler that PVE 8 lacks. With ``verb``, it also waits for the end of the groups."""

    def answer(call: Call) -> Json | SimResponse:
        if call.world.nodes[call.node].release < (9,):
            path = call.route.template.format_map(call.params)
            text = f"Method '{call.route.method} {path}' not implemented"
            raise ApiError(text, status=501, bare=True)
        if verb and call.world.ha.groups:
            raise ApiError(f"cannot {verb} ha rule: ha groups have not been migrated yet")
        return handler(call)

    return answer


def _digest(world: World) -> str:
    text = str(sorted((name, sorted(rule.items())) for name, rule in world.ha.rules.items()))
    return hashlib.sha1(text.encode(), usedforsecurity=False).hexdigest()


def _row(world: World, name: str) -> Row:
    listed = ha_rules.with_groups(world)
    rule = listed[name]
    row: Row = {key: int(value) if key in _INTEGERS else value for key, value in rule.items()}
    row |= {
        "rule": name,
        "digest": _digest(world),
        "order": list(listed).index(name) + 1,
    }
    if errors := ha_rules.errors(world, listed).get(name):
        row["errors"] = {"resources": list[Json](errors)}
    return row


def rules(call: Call) -> Json:
    """Answer ``GET /cluster/ha/rules``. An invalid rule is listed with its error."""
    world, kind, sid = call.world, call.get("type"), call.get("resource")
    rows: list[Json] = []
    for name, rule in ha_rules.with_groups(world).items():
        if kind is not None and rule["type"] != kind:
            continue
        if sid is not None and sid not in split_list(rule["resources"]):
            continue
        rows.append(_row(world, name))
    return rows


def rule(call: Call) -> Json:
    """Answer ``GET /cluster/ha/rules/{rule}``."""
    name = call.params["rule"]
    if name not in ha_rules.with_groups(call.world):
        raise ApiError(f"no such ha rule '{name}'")
    return _row(call.world, name)


def add_rule(call: Call) -> None:
    """Answer ``POST /cluster/ha/rules``."""
    world = call.world
    name = call.params["rule"]
    given = {key: value for key, value in call.params.items() if key != "rule"}
    for option in _foreign(world, given["type"]):
        if option in given:
            raise ApiError(f"unexpected property '{option}'")
    required = "nodes" if given["type"] == "node-affinity" else "affinity"
    if required not in given:
        raise ApiError(f"missing value for required option '{required}'")
    world.need_quorum("domain-ha")
    if name in world.ha.rules:
        raise ApiError(f"create ha rule failed: HA rule '{name}' already defined")
    _check_names(world, given, "create ha rule failed: ")
    if complaint := ha_rules.complaint(world, name, given):
        raise ApiError(f"create ha rule failed: 400 Rule '{name}' is invalid.\n{complaint}")
    world.ha.rules[name] = _stored(given)
    world.wrote_file("ha/rules.cfg")


def _stored(given: dict[str, str]) -> dict[str, str]:
    """Return options as PVE stores them. It ignores ``disable=0``, and sorts the lists."""
    return {
        key: ",".join(sorted(split_list(value))) if key in {"nodes", "resources"} else value
        for key, value in given.items()
        if (key, value) != ("disable", "0")
    }


def _check_names(world: World, rule: dict[str, str], prefix: str) -> None:
    unknown = sorted(set(ha_rules.priorities(rule)) - set(world.nodes))
    if unknown:
        word = "non-existent" if world.spec.is_9_2 else "non-existant"
        raise ApiError(f"{prefix}cannot use {word} node(s) {', '.join(unknown)}.")
    if unmanaged := sorted(set(split_list(rule.get("resources", ""))) - set(world.ha.services)):
        raise ApiError(f"{prefix}cannot use unmanaged resource(s) {', '.join(unmanaged)}.")


def update_rule(call: Call) -> None:
    """Answer ``PUT /cluster/ha/rules/{rule}``. The type is required and can't change."""
    world = call.world
    name = call.params["rule"]
    if name not in world.ha.rules:
        raise ApiError(f"update HA rules failed: HA rule '{name}' does not exist")
    world.need_quorum("domain-ha")
    if call.text("digest", _digest(world)) != _digest(world):
        raise ApiError(
            "update HA rules failed: detected modified configuration - file changed by other user? Try again."
        )
    stored = world.ha.rules[name]
    if call.params["type"] != stored["type"]:
        raise ApiError("update HA rules failed: unexpected property 'type'")
    handled = {"rule", "delete", "digest"}
    given = {key: value for key, value in call.params.items() if key not in handled}
    for option in _foreign(world, stored["type"]):
        if option in given:
            raise ApiError(f"update HA rules failed: unexpected property '{option}'")
    if world.ha.rule_edits_need_resources and "resources" not in given:
        raise ApiError("update HA rules failed: Can't use an undefined value as a HASH reference")
    _check_names(world, given, "update HA rules failed: ")
    unset = split_list(call.text("delete"))
    changed = {key: value for key, value in stored.items() if key not in unset} | _stored(given)
    if complaint := ha_rules.complaint(world, name, changed):
        raise ApiError(f"update HA rules failed: 400 Rule '{name}' is invalid.\n{complaint}")
    world.ha.rules[name] = changed
    world.wrote_file("ha/rules.cfg")


def remove_rule(call: Call) -> None:
    """Answer ``DELETE /cluster/ha/rules/{rule}``. A missing rule is not an error."""
    call.world.need_quorum("domain-ha")
    if call.world.ha.rules.pop(call.params["rule"], None) is not None:
        call.world.wrote_file("ha/rules.cfg")


HANDLERS: Handlers = {
    "GET /cluster/ha/rules": _since_9(rules),
    "POST /cluster/ha/rules": _since_9(add_rule, "create"),
    "GET /cluster/ha/rules/{rule}": _since_9(rule),
    "PUT /cluster/ha/rules/{rule}": _since_9(update_rule, "update"),
    "DELETE /cluster/ha/rules/{rule}": _since_9(remove_rule),
}
