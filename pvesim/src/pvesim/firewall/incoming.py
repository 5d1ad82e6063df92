"""Decide whether a new connection to a guest passes the firewall.

Only incoming IPv4 connections are filtered, by source, protocol and destination port. Changes
count at once; real nodes read them every ten seconds.
"""

from collections import deque
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from ipaddress import IPv4Address, IPv4Network, summarize_address_range

from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.firewall import rules, sections
from pvesim.guests import applications, drives
from pvesim.schema.firewall_formats import SERVICES

_EVERYBODY = (IPv4Network("0.0.0.0/0"),)
_LOG_MAX = 10_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Filter:
    """A rule with its names resolved. ``logged_as`` begins its lines in the log, if it has any."""

    accepts: bool
    sources: tuple[IPv4Network, ...] = _EVERYBODY
    excluded: tuple[IPv4Network, ...] = ()
    protocol: str = ""
    ports: tuple[tuple[int, int], ...] = ()
    logged_as: str = ""


def filters(world: World, guest: Guest, card: str) -> Iterator[Filter]:
    """Yield the rules for a network card, then its policy. Nothing if a level is switched off."""
    scope = f"guest/{guest.vmid}"
    options = world.firewall.get(scope, {})
    if (
        options.get("enable", "0") == "0"
        or world.firewall.get(sections.CLUSTER, {}).get("enable", "0") == "0"
        or drives.parse(guest.config.get(card, ""), "name").get("firewall") != "1"
    ):
        return
    for rule in _enabled(world, scope):
        if rule.get("iface", card) != card:
            continue
        if rule["type"] == "in":
            yield _filter(world, scope, rule, f"{guest.vmid} 6 tap{guest.vmid}i{card[3:]}-IN")
        elif rule["type"] == "group":
            yield from (
                _filter(world, sections.CLUSTER, inner, f"0 6 GROUP-{rule['action']}-IN")
                for inner in _enabled(world, f"group/{rule['action']}")
                if inner["type"] == "in"
            )
    yield Filter(accepts=options.get("policy_in") == "ACCEPT")


def connect(
    world: World, guest: Guest, source: str, target: str, port: int, *, protocol: str = "tcp"
) -> bool:
    """Return whether a connection to the address ``target`` passes. A rule may log it."""
    if f"guest/{guest.vmid}" not in world.firewall:
        return True
    cards = {ip: f"net{name[3:]}" for name, ip, _ in applications.addresses(guest)}
    address = IPv4Address(source)
    for rule in filters(world, guest, cards.get(target, "net0")):
        if (
            any(address in network for network in rule.sources)
            and not any(address in network for network in rule.excluded)
            and rule.protocol in {"", protocol}
            and (not rule.ports or any(first <= port <= last for first, last in rule.ports))
        ):
            if rule.logged_as:
                at = datetime.fromtimestamp(world.now, UTC)
                line = (
                    f"{rule.logged_as} {at:%d/%b/%Y:%H:%M:%S %z} IN=fwbr{guest.vmid}i0 SRC={source}"
                    f" DST={target} LEN=60 PROTO={protocol.upper()} SPT=40000 DPT={port} "
                )
                log = world.firewall_logs.setdefault(guest.node, deque(maxlen=_LOG_MAX))
                log.append((world.now, line))
            return rule.accepts
    return True


def _enabled(world: World, scope: str) -> Iterator[Mapping[str, str]]:
    for rule in world.rules.get(scope, ()):
        if rule.get("enable", "0") != "0" and not rules.missing_names(world, scope, rule):
            yield rule


def _filter(world: World, scope: str, rule: Mapping[str, str], chain: str) -> Filter:
    protocol, ports = rules.MACROS.get(
        rule.get("macro", ""), (rule.get("proto", ""), rule.get("dport", ""))
    )
    source = rule.get("source", "0.0.0.0/0")
    members = dict.fromkeys(source.split(","), True)
    if source.startswith("+"):
        home = sections.home_of(world, "ipset", scope, source) or ()
        listed = sections.entries(world, "/".join(("members", *home)))
        members = {cidr: "nomatch" not in entry for cidr, entry in listed.items()}
    networks = [
        (network, matches)
        for text, matches in members.items()
        for network in _networks(rules.address_of(world, scope, text))
    ]
    ranges = [SERVICES.get(part, part).split(":") for part in ports.split(",") if part]
    return Filter(
        accepts=rule["action"] == "ACCEPT",
        sources=tuple(network for network, matches in networks if matches),
        excluded=tuple(network for network, matches in networks if not matches),
        protocol=protocol,
        ports=tuple((int(one[0]), int(one[-1])) if one[0].isdigit() else (0, 0) for one in ranges),
        logged_as="" if rule.get("log", "nolog") == "nolog" else chain,
    )


def _networks(text: str) -> Iterator[IPv4Network]:
    first, _, last = text.partition("-")
    if not text or ":" in text:
        return
    if last:
        yield from summarize_address_range(IPv4Address(first), IPv4Address(last))
    else:
        yield IPv4Network(text, strict=False)
