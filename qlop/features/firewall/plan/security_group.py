"""Convert between what a service allows and the rules of its security group."""

import re
from collections.abc import Iterator
from dataclasses import replace
from hashlib import sha256

from qlop.model.features.firewall import (
    Access,
    AccessMode,
    Allowed,
    GroupContent,
    GuestFirewall,
    Rule,
    ServiceFirewall,
    Version,
    group_rule,
    includes,
    permits,
    version_in,
)
from qlop.model.formats.stored_text import stored_text

SOURCE_CHARS = 26
"""This many characters of a source's name fit into the name of an IP set."""

PASSING_OPTIONS = {"policy_in": "ACCEPT", "macfilter": "0", "radv": "1"}
"""With PVE's defaults, a guest's firewall would drop more than the group says."""


def digest_of(access: Access) -> str:
    """Return a digest of the mode and of everything that is allowed."""
    allowed = [(one.title, one.addresses) for one in access.allowed]
    return sha256(stored_text((access.mode.value, allowed)).encode()).hexdigest()[:12]


def content_of(group: str, access: Access, number: int) -> GroupContent:
    """Return the rules and IP sets of a version."""
    is_enforced = access.mode is AccessMode.ENFORCE
    sets: dict[str, tuple[str, ...]] = {}
    rules: list[Rule] = []
    for allowed in access.allowed:
        name = f"{group}_v{number}_{allowed.source[:SOURCE_CHARS]}"
        if sets.get(name, allowed.addresses) != allowed.addresses:
            name = f"{name}_{len(sets)}"
        sets[name] = allowed.addresses
        rule = {**_rule("ACCEPT", number, allowed.source), "source": f"+dc/{name}"}
        if allowed.protocol:
            ports = ":".join(map(str, dict.fromkeys(allowed.ports)))
            rule |= {"proto": allowed.protocol, "dport": ports}
        rules.append(rule)
    last = {**_rule("DROP" if is_enforced else "ACCEPT", number, "not declared"), "log": "info"}
    version = Version(number=number, is_enforced=is_enforced, digest=digest_of(access))
    return GroupContent(version=version, rules=(*rules, last), sets=sets)


def new_content(group: str, access: Access, found: ServiceFirewall) -> GroupContent | None:
    """Return the next version, None if the group already allows exactly ``access``."""
    number = (found.version or Version()).number
    same = content_of(group, access, number)
    has_sets = same.sets.items() <= found.sets.items()
    if has_sets and (same.version, same.rules) == (found.version, found.rules):
        return None
    newest = max([number, *(version_in(name) or 0 for name in found.sets)])
    return content_of(group, access, newest + 1)


def allowed_now(found: ServiceFirewall) -> Iterator[Allowed]:
    """Yield what the valid version allows. Rules that people have added are left out."""
    for rule in found.rules:
        members = found.sets.get(rule.get("source", "").removeprefix("+dc/"), ())
        addresses = tuple(member for member in members if not member.startswith("!"))
        ports = re.fullmatch(r"([0-9]+)(?::([0-9]+))?", rule.get("dport", "0:65535"))
        comment = re.fullmatch(r"qlop v([0-9]{1,9}) ([a-z0-9-]+)", rule.get("comment", ""))
        if (
            addresses
            and ports
            and comment
            and int(comment[1]) == (found.version or Version()).number
        ):
            yield Allowed(
                source=comment[2],
                protocol=rule.get("proto", ""),
                ports=(int(ports[1]), int(ports[2] or ports[1])),
                addresses=addresses,
            )


def lost(found: ServiceFirewall, access: Access) -> Iterator[Allowed]:
    """Yield what the valid version allows, and ``access`` does not."""
    for old in allowed_now(found):
        gone = [
            one
            for one in old.addresses
            if not permits(access.allowed, one, old.protocol, old.ports)
        ]
        if gone:
            yield replace(old, addresses=tuple(gone))


def is_attached(guest: GuestFirewall, group: str) -> bool:
    """Return whether the group decides about all connections to a guest."""
    return guest.is_on and guest.rules[:1] == (group_rule(group),)


def has_own_rules(guest: GuestFirewall, group: str) -> bool:
    """Return whether the group would override rules of a guest, or activate unused ones."""
    if any(includes(rule, group) for rule in guest.rules):
        return False
    return (
        any(rule["enable"] == "1" for rule in guest.rules)
        or guest.options.get("policy_out", "ACCEPT") != "ACCEPT"
        or guest.options.get("ipfilter") == "1"
        or (guest.is_on and guest.options.get("policy_in") != "ACCEPT")
    )


def _rule(action: str, number: int, title: str) -> Rule:
    return {"type": "in", "action": action, "enable": "1", "comment": f"qlop v{number} {title}"}
