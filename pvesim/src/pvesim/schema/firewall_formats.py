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
_PROTOCOL_NUMBERS = {
    0, 1, 2, 3, 4, 5, 6, 8, 9, 12, 17, 20, 22, 27, 29, 33, 36, 37, 38, 41, 43, 44, 45, 46, 47,
    50, 51, 57, 58, 59, 60, 73, 81, 88, 89, 93, 94, 97, 98, 103, 108, 112, 115, 124, 132, 133,
    135, 136, 137, 138, 139, 140, 141, 142, 143, 262,
}  # fmt: skip
_PORTS_MAX = 15
_NAME_MAX = 64
SERVICES = {
    "ftp": "21", "ssh": "22", "telnet": "23", "smtp": "25", "domain": "53", "bootps": "67",
    "bootpc": "68", "tftp": "69", "http": "80", "www": "80", "kerberos": "88", "dicom": "11112",
    "pop3": "110", "sunrpc": "111", "ntp": "123", "netbios-ns": "137", "netbios-dgm": "138",
    "netbios-ssn": "139", "imap2": "143", "imap": "143", "snmp": "161", "snmp-trap": "162",
    "bgp": "179", "ldap": "389", "https": "443", "microsoft-ds": "445", "submissions": "465",
    "isakmp": "500", "ipp": "631", "syslog": "514", "printer": "515", "submission": "587",
    "ldaps": "636", "rsync": "873", "imaps": "993", "pop3s": "995", "openvpn": "1194",
    "ms-sql-s": "1433", "radius": "1812", "nfs": "2049", "iscsi-target": "3260",
    "mysql": "3306", "ms-wbt-server": "3389", "sip": "5060", "mdns": "5353",
    "postgresql": "5432", "amqp": "5672", "redis": "6379", "http-alt": "8080",
    "zabbix-agent": "10050", "git": "9418",
}  # fmt: skip
"""The common names of ports in Debian's ``/etc/services``."""
_ICMP = {
    "communication-prohibited", "destination-unreachable", "echo-reply", "echo-request",
    "parameter-problem", "port-unreachable", "redirect", "router-advertisement",
    "router-solicitation", "time-exceeded", "ttl-zero-during-reassembly",
    "ttl-zero-during-transit",
}  # fmt: skip
_ICMP_4 = _ICMP | {
    "TOS-host-redirect", "TOS-host-unreachable", "TOS-network-redirect",
    "TOS-network-unreachable", "address-mask-reply", "address-mask-request", "any",
    "fragmentation-needed", "host-precedence-violation", "host-prohibited", "host-redirect",
    "host-unknown", "host-unreachable", "ip-header-bad", "network-prohibited", "network-redirect",
    "network-unknown", "network-unreachable", "precedence-cutoff", "protocol-unreachable",
    "required-option-missing", "source-quench", "source-route-failed", "timestamp-reply",
    "timestamp-request",
}  # fmt: skip
_ICMP_6 = _ICMP | {
    "address-unreachable", "bad-header", "beyond-scope", "failed-policy",
    "neighbor-advertisement", "neighbor-solicitation", "neighbour-advertisement",
    "neighbour-solicitation", "no-route", "packet-too-big", "reject-route", "unknown-header-type",
    "unknown-option",
}  # fmt: skip
ICMP_TYPES = {"icmp": _ICMP_4, "icmpv6": _ICMP_6, "ipv6-icmp": _ICMP_6}


def port_error(value: str, *, takes_icmp: bool = False) -> str:
    """Return the error in a list of ports, ranges and names."""
    if value.endswith(","):
        return "extraneous commas in list\n"
    count, items = 0, value.split(",") if value else []
    types = {*items} & (_ICMP_4 | _ICMP_6) if takes_icmp else set()
    for item in (one for one in items if one not in SERVICES and one not in types):
        if not re.fullmatch(r"[0-9]+(:[0-9]+)?", item):
            return f"invalid port '{item}'\n"
        ends = [*map(int, item.split(":"))]
        count += len(ends)
        for port in (one for one in ends if one > _PORT_MAX):
            return f"invalid port '{port}'\n"
        if ends[0] > ends[-1]:
            return f"backwards range '{item}' not allowed, did you mean '{ends[1]}:{ends[0]}'?\n"
    if types and count:
        return "ICMP ports not allowed in port range\n"
    return "too many entries in port list (> 15 numbers)\n" if count > _PORTS_MAX else ""


def _protocol(value: str) -> str:
    is_known = value in {"", *_PROTOCOLS, *map(str, _PROTOCOL_NUMBERS)}
    return "" if is_known else f"unknown protocol '{value}'\n"


def _icmp_type(value: str) -> str:
    return "" if value in {"", *_ICMP_4, *_ICMP_6} else f"invalid icmp-type value '{value}'\n"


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
        kind = "ipset" if value.startswith("+") else "alias"
        return f"{kind} name too long\n" if len(value.removeprefix("+")) > _NAME_MAX else ""
    return "extraneous commas in list\n" if value.endswith(",") else value and _address_list(value)


def _address_list(value: str) -> str:
    parts = re.split(r"[,-]", value)
    for part in filter(_network, parts):
        quads = [quad for quad in part.split(".") if quad.isdigit() and int(quad) > 255]
        reason = f"Invalid quad in IP address {part} - {quads[0]}" if quads else part
        return f"invalid IP address: {reason}\n"
    for one in map(ip_interface, parts):
        if one.ip != one.network[0]:  # Unlike an IP set, a rule takes no network with host bits.
            bits = f"{int(one.ip):0{one.max_prefixlen}b}"
            return f"invalid IP address: Invalid prefix {bits}/{one.network.prefixlen}\n"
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
    "pve-fw-dport-spec": lambda value: port_error(value, takes_icmp=True),
    "pve-fw-sport-spec": port_error,
    "pve-fw-icmp-type-spec": _icmp_type,
    "pve-fw-protocol-spec": _protocol,
}
