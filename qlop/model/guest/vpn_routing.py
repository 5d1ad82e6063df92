"""Describe what the peers of a VPN can reach, and find out what new rules take away."""

import re
from dataclasses import dataclass
from ipaddress import IPv4Network

RULES_PATH = "/etc/qlop-guest/vpn.nft"

_ROUTES = re.compile(r"ip daddr \{ ([0-9./, ]+) \} accept")


@dataclass(frozen=True, slots=True, kw_only=True)
class Routing:
    """The networks to which a gateway passes traffic, and whether it uses NAT."""

    routes: tuple[IPv4Network, ...]
    has_nat: bool


def parse_rules(text: str) -> Routing | None:
    """Return the routing in the firewall rules of a gateway, None if they are invalid."""
    found = _ROUTES.search(text)
    try:
        routes = tuple(map(IPv4Network, found[1].split(", "))) if found else ()
    except ValueError:
        return None
    return Routing(routes=routes, has_nat="masquerade" in text) if routes else None


def risk_of(old: Routing | None, rules: str) -> str:
    """Return how new rules could cut peers off, empty if they can't."""
    if old is None or (new := parse_rules(rules)) is None:
        return ""
    lost = [str(one) for one in old.routes if not any(map(one.subnet_of, new.routes))]
    risks = [f"the manifest removes or narrows the VPN route to {', '.join(lost)}"] if lost else []
    if old.has_nat != new.has_nat:
        risks.append("nat changes, so servers will see the VPN peers with other addresses")
    return "; ".join(risks)
