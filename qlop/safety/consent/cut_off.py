"""Find the changes that take access away: of firewall rules, files and load balancers."""

import re
from collections.abc import Iterator
from dataclasses import replace

from qlop.model.action.action import WriteFile
from qlop.model.features import gateways
from qlop.model.features.balancer import (
    CONFIG_FILE,
    OFF,
    ON,
    Key,
    Route,
    Setting,
    ended,
    parse_file,
)
from qlop.model.features.files import ObservedFile
from qlop.model.features.firewall import (
    AccessChange,
    Allowed,
    GroupContent,
    GuestFirewall,
    ServiceFirewall,
    Version,
    contains,
    group_name,
    includes,
    permits,
)
from qlop.model.features.gateways import DEFAULT_BODY_BYTES, SERVICE_FILE
from qlop.model.guest.guest import FileLocation
from qlop.model.guest.health import NetworkCheck
from qlop.model.ids import ServiceName
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Absent, Known
from qlop.safety.identity import renames

# Find the changes of firewall rules and files that take access away, and so need an approval.


def rules_cut_off(change: AccessChange) -> bool:
    """Return whether a change of firewall rules could refuse a client that can connect now."""
    old, content = change.found.version or Version(), change.content
    new, group = content.version if content else old, group_name(change.question.service)
    for edit in change.guests:
        own = change.found.guests[edit.place.vmid]
        if any(includes(rule, group) for rule in own.rules):
            continue
        is_adopted = edit.mark is None or not edit.mark.build
        if (is_adopted and new.is_enforced) or _filters_by_itself(own):
            return True
    if content is None or all(rule["action"] == "ACCEPT" for rule in content.rules):
        return False
    if not old.is_enforced:
        return True
    is_repair, kept = new.digest == old.digest, [*admitted(content)]
    return not is_repair and not all(
        permits(kept, address, one.protocol, one.ports)
        for one in admitted(change.found)
        for address in one.addresses
    )


def _filters_by_itself(own: GuestFirewall) -> bool:
    """Return whether a guest has settings that the group would override or activate."""
    incoming = own.options.get("policy_in") if own.is_on else "ACCEPT"
    policies = {incoming, own.options.get("policy_out", "ACCEPT")}
    switches = {own.options.get("ipfilter"), *(rule["enable"] for rule in own.rules)}
    return policies != {"ACCEPT"} or "1" in switches


def write_cuts_off(source: PlanInput, service: ServiceName, action: WriteFile) -> bool:
    """Return whether a write cuts off users of a VPN or of a load balancer."""
    if has_stricter_waf_after_rename(source, service, action):
        return True
    source = renames.with_carried_routes(source, service, action)
    path, content = action.file.path, action.file.content
    balancer = source.desired.services[service].balancer
    routes = balancer.routes if balancer else ()
    servers = source.observed.load_balancers.get(action.vmid)
    if balancer and path == CONFIG_FILE and isinstance(servers, Known):
        working = {name for (name, _), slot in servers.value.slots.items() if slot.is_up}
        if working - {route.service for route in routes}:
            return True
    location = FileLocation(vmid=action.vmid, node=action.node, path=path)
    if not isinstance(found := source.observed.guest_files.get(location), Known):
        return False
    old = found.value
    if balancer and are_stricter(source, service, action, old):
        return True
    if balancer and path == CONFIG_FILE:
        return bool(ended(old.endpoints, content))
    if old.peers is not None:
        return gateways.needs_approval(old.peers, gateways.parse_list(content), source.cluster_now)
    if old.routing is not None:
        return bool(gateways.risk_of(old.routing, content))
    return any(_loses_clients(source, route, old, content) for route in routes)


def _loses_clients(source: PlanInput, route: Route, old: ObservedFile, content: str) -> bool:
    """Return whether a new list lacks a client that may use the ports of the old list."""
    firewall = known_firewall(source, route.service)
    if firewall is None or old.ports is None or old.marked_path != route.allow_file:
        return False
    if not (firewall.version or Version()).is_enforced:
        return False
    before, kept = replace(route, listen=old.ports[0], port=old.ports[1]), listed_clients(content)
    sources = filter(before.admits, admitted(firewall))
    return not all(contains(kept, address) for one in sources for address in one.addresses)


def listed_clients(content: str) -> tuple[str, ...]:
    """Return the addresses in a list of a load balancer."""
    return tuple(line for line in content.splitlines() if not line.startswith("#"))


def known_firewall(source: PlanInput, service: ServiceName) -> ServiceFirewall | None:
    """Return the firewall of a service, None if it was not read."""
    reading = source.observed.firewalls.get(service)
    return reading.found.value if reading and isinstance(reading.found, Known) else None


def admitted(group: ServiceFirewall | GroupContent) -> Iterator[Allowed]:
    """Yield the sources in the rules that qlop has written for the version of a group."""
    number = (group.version or Version()).number
    for rule in group.rules:
        name = re.fullmatch(rf"qlop v{number} ([a-z0-9-]+)", rule.get("comment", ""))
        ports = re.fullmatch(r"([0-9]+)(?::([0-9]+))?", rule.get("dport", "0:65535"))
        members = group.sets.get(rule.get("source", "").removeprefix("+dc/"), ())
        if name and ports:
            yield Allowed(
                source=name[1],
                protocol=rule.get("proto", ""),
                ports=(int(ports[1]), int(ports[2] or ports[1])),
                addresses=tuple(one for one in members if not one.startswith("!")),
            )


# Find the writes that change a setting of a load balancer, unless the change is surely harmless.

_HARMLESS = {(Key.STICKY, ON), (Key.ACME, OFF), (Key.WAF, OFF), (Key.WAF_MODE, "report")}


def are_stricter(
    source: PlanInput, balancer: ServiceName, action: WriteFile, found: ObservedFile
) -> bool:
    """Return whether a new file of a balancer may refuse a request that works with the old one."""
    return any(
        not _is_harmless(source, balancer, action, old.value, new)
        for new in parse_file(action.file.path, action.file.content.encode())
        for old in found.settings
        if (old.service, old.key) == (new.service, new.key) and old.value != new.value
    )


def has_stricter_waf_after_rename(
    source: PlanInput, balancer: ServiceName, action: WriteFile
) -> bool:
    """Return whether a configuration may switch a renamed route to a stricter firewall."""
    files = source.observed.guest_files
    config = files.get(FileLocation(vmid=action.vmid, node=action.node, path=action.file.path))
    in_use = config.value.settings if isinstance(config, Known) else ()
    for old_name, name in renames.carried_routes(source, balancer, action).items():
        path = SERVICE_FILE.format(old_name)
        found = files.get(FileLocation(vmid=action.vmid, node=action.node, path=path))
        if Setting(service=old_name, key=Key.WAF, value=ON) not in in_use or found == Absent():
            continue
        if not isinstance(found, Known) or any(
            not _is_harmless(source, balancer, action, old.value, new)
            for file in source.desired.services[balancer].files
            for new in parse_file(file.path, file.content.encode())
            for old in found.value.settings
            if (name, old.key) == (new.service, new.key) and old.value != new.value
        ):
            return True
    return False


def _is_harmless(
    source: PlanInput, balancer: ServiceName, action: WriteFile, old: str, new: Setting
) -> bool:
    match new.key:
        case Key.TIMEOUT | Key.MAX_BODY:
            return int(new.value) > int(old)
        case Key.PARANOIA:
            return int(new.value) < int(old)
        case Key.EXCEPTIONS:
            return all(one in new.value for one in old.split())
        case Key.PORT:
            return _may_be_proved(source, action, ServiceName(new.service), int(new.value))
        case Key.WAF if new.value == ON:
            waf = {
                one.key: one.value
                for file in source.desired.services[balancer].files
                for one in parse_file(file.path, file.content.encode())
                if one.service == new.service
            }
            is_report = waf.get(Key.WAF_MODE) != "block"
            return (
                is_report and int(waf.get(Key.MAX_BODY, DEFAULT_BODY_BYTES)) >= DEFAULT_BODY_BYTES
            )
        case _:
            return (new.key, new.value) in _HARMLESS


def _may_be_proved(source: PlanInput, action: WriteFile, service: ServiceName, port: int) -> bool:
    """Return whether a server works at a port, or an unused one has a health check there."""
    found = source.observed.load_balancers.get(action.vmid)
    checks = source.desired.services[service].checks
    is_checked = port in {one.port for one in checks if isinstance(one, NetworkCheck)}
    return isinstance(found, Known) and any(
        slot.server.port == port if slot.is_up else is_checked
        for slot in found.value.slots.values()
        if slot.server is not None and slot.server.service == service
    )
