"""Check ports, protocols and addresses of the firewall. The texts are from ``PVE/Firewall.pm``."""

import re
from collections.abc import Callable, Mapping
from ipaddress import ip_address, ip_interface

ALIAS = re.compile(r"(dc/|guest/)?[A-Za-z][A-Za-z0-9_-]+")

_PORT_MAX = 65535
_PROTOCOLS = {
    "tcp", "udp", "udplite", "sctp", "dccp", "icmp", "icmpv6", "ipv6-icmp", "igmp", "gre", "esp",
    "ah", "ospf", "vrrp",
}  # fmt: skip


def _ports(value: str) -> str:
    """Return the error for invalid port numbers. Names of services are not checked."""
    for item in re.findall(r"\b\d+\b", value):
        if int(item) > _PORT_MAX:
            return f"invalid port '{item}'\n"
    for first, last in re.findall(r"(\d+):(\d+)", value):
        if int(first) > int(last):
            return (
                f"backwards range '{first}:{last}' not allowed, did you mean '{last}:{first}'?\n"
            )
    return ""


def _protocol(value: str) -> str:
    return "" if value in _PROTOCOLS or value.isdigit() else f"unknown protocol '{value}'\n"


def _network(value: str) -> str:
    address, _, prefix = value.partition("/")
    try:
        bits = ip_address(address).max_prefixlen
        if prefix.isdigit() and int(prefix) > bits:
            return f"Prefix length {prefix} is longer than IP address ({bits})\n"
        ip_interface(value)
    except ValueError:
        return "value does not look like a valid IP address or CIDR network\n"
    return ""


def _addresses(value: str) -> str:
    if value.startswith("+") or ALIAS.fullmatch(value):
        return ""
    parts = re.split(r"[,-]", value)
    for part in filter(_network, parts):
        quads = [quad for quad in part.split(".") if quad.isdigit() and int(quad) > 255]
        reason = f"Invalid quad in IP address {part} - {quads[0]}" if quads else part
        return f"invalid IP address: {reason}\n"
    found = [ip_interface(part).ip for part in parts]
    if len({address.version for address in found}) > 1:
        return f"detected mixed ipv4/ipv6 addresses in address list '{value}'\n"
    if "-" in value and "," in value:
        return "you can't use a range in a list\n"
    if "-" in value and int(found[0]) > int(found[1]):
        return (
            f"invalid IP address: Begin address is greater than End address {' - '.join(parts)}\n"
        )
    return ""


CHECKERS: Mapping[str, Callable[[str], str]] = {
    "IPorCIDR": _network,
    "IPorCIDRorAlias": lambda value: "" if ALIAS.fullmatch(value) else _network(value),
    "pve-fw-addr-spec": _addresses,
    "pve-fw-dport-spec": _ports,
    "pve-fw-sport-spec": _ports,
    "pve-fw-protocol-spec": _protocol,
}
