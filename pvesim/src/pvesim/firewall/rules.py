"""Check and store firewall rules, as ``PVE/API2/Firewall/Rules.pm`` does."""

import re
from collections.abc import Iterator, Mapping
from itertools import chain

from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.firewall import sections
from pvesim.messages import ApiError, Row, bad_parameters
from pvesim.outside import Json
from pvesim.qemu.config import split_list
from pvesim.schema.firewall_formats import ALIAS, ICMP_TYPES, port_error

MACROS = {
    "HTTP": ("tcp", "80"),
    "HTTPS": ("tcp", "443"),
    "MySQL": ("tcp", "3306"),
    "NTP": ("udp", "123"),
    "Ping": ("icmp", ""),
    "PostgreSQL": ("tcp", "5432"),
    "RDP": ("tcp", "3389"),
    "Rsync": ("tcp", "873"),
    "SMTP": ("tcp", "25"),
    "SSH": ("tcp", "22"),
    "Web": ("tcp", "80,443"),
}
"""Some of PVE's macros, with their protocol and ports."""

_WITH_PORTS = {"tcp", "udp", "udplite", "dccp", "sctp", "6", "17", "136", "33", "132"}
_NOT_IN_RULE = {"node", "vmid", "group", "pos", "digest", "delete", "moveto"}


def stored_rules(call: Call) -> list[dict[str, str]]:
    """Return the rules that a call is about."""
    group = call.text("group")
    if group and group not in call.world.firewall.get("groups/cluster", {}):
        raise ApiError(f"no such security group '{group}'")
    return call.world.rules.setdefault(f"group/{group}" if group else sections.scope_of(call), [])


def listing(call: Call) -> Json:
    """Answer ``GET …/rules``."""
    return sections.with_digest(_rows(call))


def read(call: Call) -> Json:
    """Answer ``GET …/rules/{pos}``."""
    rows, index = _rows(call), _position(call)
    return {**rows[index], "pos": str(index), "digest": sections.digest(rows)}


def add(call: Call) -> None:
    """Answer ``POST …/rules``. The rule becomes the first one, and the digest is not checked."""
    stored_rules(call).insert(0, _changed(call, {}))


def update(call: Call) -> None:
    """Answer ``PUT …/rules/{pos}``. A rule that is moved is not changed."""
    index, stored = _position(call), stored_rules(call)
    target = call.number("moveto", index)
    if target == index:
        stored[index] = _changed(call, stored[index])
    else:
        stored.insert(target - 1 if target > index else target, stored.pop(index))


def delete(call: Call) -> None:
    """Answer ``DELETE …/rules/{pos}``."""
    del stored_rules(call)[_position(call)]


def missing_names(world: World, scope: str, rule: Mapping[str, str]) -> dict[str, str]:
    """Return the errors for sets and aliases that a rule names, and that don't exist."""
    found = {}
    for key in ("source", "dest"):
        value = rule.get(key, "")
        if value.startswith("+sdn/"):
            continue
        if value.startswith("+") and not ALIAS.fullmatch(value[1:]):
            found[key] = f"invalid ipset name '{value}'"
        elif value.startswith("+") and not sections.home_of(world, "ipset", scope, value):
            found[key] = f"no such ipset '{value[1:].rpartition('/')[2]}'"
        elif ALIAS.fullmatch(value) and not sections.home_of(world, "aliases", scope, value):
            found[key] = f"no such alias '{value}'"
    return found


def address_of(world: World, scope: str, value: str) -> str:
    """Return the address of an alias, empty if it is missing. Other texts stay as they are."""
    if not ALIAS.fullmatch(value):
        return value
    home = sections.home_of(world, "aliases", scope, value)
    return str(sections.entries(world, f"aliases/{home[0]}")[home[1]]["cidr"]) if home else ""


def _rows(call: Call) -> list[Row]:
    scope, rows = sections.scope_of(call), []
    for index, rule in enumerate(stored_rules(call)):
        row: Row = {**rule, "pos": index, "enable": int(rule.get("enable", "0") != "0")}
        address = address_of(call.world, scope, rule.get("source", rule.get("dest", "")))
        if address[:1] not in {"", "+"} or rule.get("proto") == "icmp":
            row["ipversion"] = 6 if ":" in address else 4
        if errors := missing_names(call.world, scope, rule):
            row["errors"] = {**errors}
        rows.append(row)
    return rows


def _position(call: Call) -> int:
    rows, index = _rows(call), call.number("pos")
    sections.check_digest(call, rows)
    if index >= len(rows):
        raise ApiError(f"no rule at position {index}")
    return index


def _changed(call: Call, old: Mapping[str, str]) -> dict[str, str]:
    left_out = {*_NOT_IN_RULE, *split_list(call.text("delete"))}
    rule = {
        key: value.partition("\n")[0]
        for key, value in {**old, **call.params}.items()
        if key not in left_out and value not in {"", "-"}
    }
    for name in (one for one in MACROS if one.lower() == rule.get("macro", "").lower()):
        rule["macro"] = name
    for key, text in chain(_errors(call, rule), _port_errors(rule), _address_errors(call, rule)):
        raise bad_parameters({key: text})
    return rule


def _errors(call: Call, rule: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    kind, action, in_group = rule.get("type"), rule.get("action"), "group" in call.params
    if kind == "group" and in_group:
        yield "type", "invalid rule type 'group' for rule_env 'group'"
    if kind == "forward" and "vmid" in call.params:
        place = "ct" if "/lxc/" in call.route.template else "vm"
        yield "type", f"invalid rule type 'forward' for rule_env '{place}'"
    if (kind, action) == ("forward", "REJECT"):
        yield "action", "cannot define REJECT rules on forward chain"
    if kind != "group" and action not in {"ACCEPT", "DROP", "REJECT"}:
        yield "action", f"unknown action '{action}'"
    if "iface" in rule and in_group:
        yield "type", "parameter -i not allowed for this rule type"
    if "vmid" in call.params and not re.fullmatch(r"net\d+", rule.get("iface", "net0")):
        yield "iface", "value does not match the regex pattern 'net\\d+'"
    if "macro" in rule and rule["macro"] not in MACROS:
        yield "macro", f"unknown macro '{rule['macro']}'"


def _port_errors(rule: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    protocol, icmp_type = rule.get("proto", ""), rule.get("icmp-type")
    is_icmp = protocol in ICMP_TYPES
    for key in (one for one in ("dport", "sport") if one in rule):
        takes_icmp = is_icmp and key == "dport"
        if error := port_error(rule[key], takes_icmp=takes_icmp):
            yield key, error.strip()
        if not protocol:
            yield "proto", f"missing property - '{key}' requires this property"
        if protocol not in _WITH_PORTS and not takes_icmp:
            yield key, f"protocol '{protocol}' does not support ports"
    if icmp_type and not is_icmp:
        yield "proto", "missing property - 'icmp-type' requires this property"
    elif icmp_type and "dport" in rule:
        yield "icmp-type", "'icmp-type' cannot be specified together with 'dport'"
    elif icmp_type and icmp_type not in ICMP_TYPES[protocol]:
        yield "icmp-type", f"invalid icmp-type '{icmp_type}' for proto '{protocol}'"
    for key, values in zip(
        ("proto", "dport"), MACROS.get(rule.get("macro", ""), ()), strict=False
    ):
        for value in (one for one in values.split(",") if one and rule.get(key, one) != one):
            yield key, f"parameter '{key}' already define in macro (value = '{value}')"


def _address_errors(call: Call, rule: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    scope, mixed = sections.scope_of(call), "detected mixed ipv4/ipv6 addresses in rule"
    yield from missing_names(call.world, scope, rule).items()
    are_v6 = {rule["proto"] != "icmp"} if rule.get("proto") in ICMP_TYPES else set()
    for key in (one for one in ("source", "dest") if not rule.get(one, "+").startswith("+")):
        are_v6.add(":" in address_of(call.world, scope, rule[key]))
        if len(are_v6) > 1 and ALIAS.fullmatch(rule[key]):
            raise ApiError(mixed)
        if len(are_v6) > 1:
            yield key, mixed
