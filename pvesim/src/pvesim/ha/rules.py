"""Choose nodes for services by the HA rules, and check rules."""

from pvesim.core.engine import World
from pvesim.core.ha_state import Service
from pvesim.core.state import Guest
from pvesim.ha import feasibility
from pvesim.messages import Row
from pvesim.outside import Json
from pvesim.qemu.config import split_list


def online(world: World) -> set[str]:
    """Return the nodes that are members of the cluster."""
    return {name for name in world.nodes if world.is_online(name)}


def is_older(world: World, *version: int) -> bool:
    """Return whether pve-manager on the first node is older than a version."""
    return tuple(map(int, world.spec.nodes[0].version.split("."))) < version


def has_groups(world: World, node: str) -> bool:
    """Return whether a node accepts HA groups. PVE 9 does until the last one is converted."""
    return world.nodes[node].release < (9,) or bool(world.ha.groups)


def with_groups(world: World) -> dict[str, dict[str, str]]:
    """Return the rules, and one for each group in use (``migrate_groups_to_rules``)."""
    found = dict(world.ha.rules)
    for name, group in world.ha.groups.items():
        sids = [one.sid for one in world.ha.services.values() if one.options.get("group") == name]
        if sids:
            found[f"ha-group-{name}"] = {
                "type": "node-affinity",
                "resources": ",".join(sorted(sids)),
                "nodes": ",".join(sorted(split_list(group["nodes"]))),
                **({"strict": group["restricted"]} if "restricted" in group else {}),
                "comment": group.get("comment") or f"Generated from HA group '{name}'.",
            }
    return found


def rules_for(world: World, sid: str, kind: str) -> list[dict[str, str]]:
    """Return the valid, enabled rules of a type that include a service. A group counts as a node rule."""
    service = world.ha.services.get(sid)
    group = world.ha.groups.get(service.options.get("group", "")) if service else None
    if group is not None and kind == "node-affinity":
        return [{"nodes": group["nodes"], "strict": group.get("restricted", "0")}]
    found = {
        name: rule
        for name, rule in world.ha.rules.items()
        if rule.get("type") == kind
        and rule.get("disable") != "1"
        and sid in split_list(rule.get("resources", ""))
    }
    dropped = errors(world, world.ha.rules) if found else {}
    return [rule for name, rule in found.items() if name not in dropped]


def errors(world: World, rules: feasibility.Rules) -> dict[str, list[str]]:
    """Return the errors of rules by their names."""
    return feasibility.errors(rules, len(world.nodes))


def priorities(rule: dict[str, str]) -> dict[str, int]:
    """Return the nodes of a node affinity rule and their priorities. The default is 0."""
    return feasibility.priorities(rule)


def companions(world: World, sid: str, affinity: str) -> list[str]:
    """Return the services that must run together with this one (positive) or apart (negative)."""
    return sorted(
        {
            other
            for rule in rules_for(world, sid, "resource-affinity")
            if rule.get("affinity") == affinity
            for other in split_list(rule.get("resources", ""))
            if other != sid
        }
    )


def blocking(world: World, sid: str, node: str) -> list[Json]:
    """Return the services on ``node`` from which a service, or one that moves with it, stays apart."""
    group = [sid, *companions(world, sid, "positive")]
    apart = {other for one in group for other in companions(world, one, "negative")}
    apart |= {other for one in apart for other in companions(world, one, "positive")}
    return [
        {"sid": other, "cause": "resource-affinity"}
        for other in sorted(apart & world.ha.services.keys())
        if world.ha.services[other].node == node
    ]


def refusals(world: World, guest: Guest) -> dict[str, Row]:
    """Return for each other node which services block a migration. Node rules are not checked."""
    service = world.ha.of(guest.vmid)
    found = {
        name: blocking(world, service.sid, name) if service is not None else []
        for name in world.nodes
        if name != guest.node
    }
    return {name: {"blocking-ha-resources": sids} if sids else {} for name, sids in found.items()}


def choose(world: World, service: Service, *, elsewhere: bool = False) -> str:
    """Return the best node for a service. If several are equal, the service stays where it is.

    ``elsewhere`` excludes its current node. Empty: no node is possible.
    """
    allowed = online(world) - world.ha.maintenance
    if elsewhere:
        allowed.discard(service.node)
    for rule in rules_for(world, service.sid, "node-affinity"):
        named = {name: value for name, value in priorities(rule).items() if name in allowed}
        if rule.get("affinity") == "negative":
            named = dict.fromkeys(allowed - named.keys(), 0)
        is_allowed_here = service.node in allowed and rule.get("strict") != "1"
        if is_allowed_here and not _fails_back(world, service):
            named.setdefault(service.node, -1)
        if named:
            best = max(named.values())
            stays = service.node in named and not _fails_back(world, service)
            allowed = {name for name, value in named.items() if value == best or stays}
        elif rule.get("strict") == "1":
            return ""
    if elsewhere:
        allowed -= set(service.failed_nodes)
    group = [service.sid]
    while joined := {o for one in group for o in companions(world, one, "positive")} - {*group}:
        group += joined
    allowed -= _used_by(world, [o for one in group for o in companions(world, one, "negative")])
    together = _nodes_of(world, companions(world, service.sid, "positive")) & allowed
    allowed = together or allowed
    if service.node in allowed and not _fails_back(world, service):
        return service.node
    if service.left_for_maintenance in allowed:
        return service.left_for_maintenance
    if service.node in allowed:
        return service.node
    return min(allowed, key=lambda name: (_load(world, name), name), default="")


def _fails_back(world: World, service: Service) -> bool:
    group = world.ha.groups.get(service.options.get("group", ""), {})
    return service.options.get("failback", "1") == "1" and group.get("nofailback") != "1"


def _used_by(world: World, sids: list[str]) -> set[str]:
    """Return the nodes on which services run or to which they move."""
    found = (world.ha.services.get(sid) for sid in sids)
    active = [one for one in found if one and one.state not in {"", "stopped", "request_start"}]
    return {node for service in active for node in (service.node, service.target)}


def _nodes_of(world: World, sids: list[str]) -> set[str]:
    found = (world.ha.services.get(sid) for sid in sids)
    return {
        service.target or service.node
        for service in found
        if service is not None and service.request == "started" and service.state
    }


def _load(world: World, name: str) -> int:
    return sum(
        name in {service.node, service.target} and service.state != "stopped"
        for service in world.ha.services.values()
    )


def purge(world: World, sid: str) -> None:
    """Remove a service from all rules, and the rules that have no other one."""
    for name, rule in list(world.ha.rules.items()):
        left = [item for item in split_list(rule["resources"]) if item != sid]
        if left:
            rule["resources"] = ",".join(left)
        else:
            del world.ha.rules[name]


def complaint(world: World, name: str, rule: dict[str, str]) -> str:
    """Return what would be wrong with a new or changed rule. Empty: nothing."""
    text = ", ".join(errors(world, {**world.ha.rules, name: rule}).get(name, ()))
    return text and f"resources: {text}"
