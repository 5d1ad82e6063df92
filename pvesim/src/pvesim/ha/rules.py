"""Choose nodes for services by the HA rules, and check rules."""

from pvesim.core.engine import World
from pvesim.core.ha_state import Service
from pvesim.core.state import Guest
from pvesim.messages import Row
from pvesim.outside import Json
from pvesim.qemu.config import split_list


def online(world: World) -> set[str]:
    """Return the nodes that are members of the cluster."""
    return {name for name in world.nodes if world.is_online(name)}


def is_older(world: World, *version: int) -> bool:
    """Return whether pve-manager on the first node is older than a version."""
    return tuple(map(int, world.spec.nodes[0].version.split("."))) < version


def has_groups(world: World) -> bool:
    """Return whether HA has the groups of PVE 8, and no rules."""
    return is_older(world, 9)


def rules_for(world: World, sid: str, kind: str) -> list[dict[str, str]]:
    """Return the enabled rules of a type that include a service. A group counts as a node rule."""
    service = world.ha.services.get(sid)
    group = world.ha.groups.get(service.options.get("group", "")) if service else None
    if group is not None and kind == "node-affinity":
        return [{"nodes": group["nodes"], "strict": group.get("restricted", "0")}]
    return [
        rule
        for rule in world.ha.rules.values()
        if rule.get("type") == kind
        and rule.get("disable") != "1"
        and sid in split_list(rule.get("resources", ""))
    ]


def priorities(rule: dict[str, str]) -> dict[str, int]:
    """Return the nodes of a node affinity rule and their priorities. The default is 0."""
    pairs = (item.partition(":") for item in split_list(rule.get("nodes", "")))
    return {name: int(priority or 0) for name, _, priority in pairs}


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
        if named:
            best = max(named.values())
            stays = service.node in named and service.options.get("failback", "1") == "0"
            allowed = {name for name, value in named.items() if value == best or stays}
        elif rule.get("strict") == "1":
            return ""
    allowed -= _nodes_of(world, companions(world, service.sid, "negative"))
    together = _nodes_of(world, companions(world, service.sid, "positive")) & allowed
    allowed = together or allowed
    if service.left_for_maintenance in allowed:
        return service.left_for_maintenance
    if service.node in allowed:
        return service.node
    return min(allowed, key=lambda name: (_load(world, name), name), default="")


def _nodes_of(world: World, sids: list[str]) -> set[str]:
    found = (world.ha.services.get(sid) for sid in sids)
    return {
        service.target or service.node
        for service in found
        if service is not None and service.request == "started" and service.state
    }


def _load(world: World, name: str) -> int:
    return sum(service.node == name for service in world.ha.services.values())


def purge(world: World, sid: str) -> None:
    """Remove a service from all rules, and the rules that have no other one."""
    for name, rule in list(world.ha.rules.items()):
        left = [item for item in split_list(rule["resources"]) if item != sid]
        if left:
            rule["resources"] = ",".join(left)
        else:
            del world.ha.rules[name]


def complaint(world: World, name: str, rule: dict[str, str]) -> str:
    """Return what is wrong with a rule. Empty: nothing."""
    for sid in split_list(rule.get("resources", "")):
        if sid not in world.ha.services:
            return f"resources: resource '{sid}' is not managed by HA"
    others = [other for key, other in world.ha.rules.items() if key != name]
    if rule.get("type") == "node-affinity":
        return _node_complaint(rule, others)
    return _resource_complaint(world, rule, others)


def _node_complaint(rule: dict[str, str], others: list[dict[str, str]]) -> str:
    taken = {
        sid
        for other in others
        if other.get("type") == "node-affinity"
        for sid in split_list(other.get("resources", ""))
    }
    for sid in split_list(rule.get("resources", "")):
        if sid in taken:
            return f"resources: resource '{sid}' is already used in another node affinity rule"
    return ""


def _resource_complaint(world: World, rule: dict[str, str], others: list[dict[str, str]]) -> str:
    sids = set(split_list(rule.get("resources", "")))
    is_negative = rule.get("affinity") == "negative"
    shared = [(other, sids & set(split_list(other.get("resources", "")))) for other in others]
    opposite = "positive" if is_negative else "negative"
    errors = {
        "rule is ineffective as there are less than two resources": len(sids) < 2,
        "rule defines more resources than available nodes": is_negative
        and len(sids) > len(world.nodes),
        f"rule shares two or more resources with a {opposite} resource affinity rule": any(
            (other.get("type"), other.get("affinity")) == ("resource-affinity", opposite)
            and other.get("disable") != "1"
            and len(both) > 1
            for other, both in shared
        ),
        "resources are in node affinity rules with multiple priorities": any(
            both and len(set(priorities(other).values())) > 1 for other, both in shared
        ),
    }
    text = ", ".join(error for error, applies in errors.items() if applies)
    return text and f"resources: {text}"
