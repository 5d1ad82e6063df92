"""Write the rows of guests as an inventory of Ansible.

Ansible reads ranges and ports in the names of hosts, and can't mark a name as unsafe. So names
get only harmless characters, and the original texts are in variables.
"""

import ipaddress
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from qlop.model.addresses.cards import may_be_probed
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.tags import tags_in
from qlop.model.messages.command_error import CommandError
from qlop.model.text.ansible_yaml import literal, quoted
from qlop.model.value_class import value_class
from qlop.reporting.render.status.guest_rows import GuestRow, GuestTable

NO_ADDRESS = "no-address.invalid"
"""Never resolves (RFC 6761). Without an address, Ansible would connect to whatever has the
guest's name in the DNS. Without the host, a playbook would succeed and miss the guest."""

_FIXED_GROUPS = (
    "os_linux",
    "os_windows",
    "type_vm",
    "type_container",
    "not_running",
    "no_address",
)
"""They exist also if they are empty, because Ansible warns of a pattern with an unknown group."""
_RESERVED_HOSTS = frozenset({"all", "ungrouped", "localhost", "127.0.0.1"})
_NOT_IN_HOST = re.compile(r"[^A-Za-z0-9.]+")
_NOT_IN_GROUP = re.compile(r"[^A-Za-z0-9]")
_HOST = re.compile(r"[A-Za-z0-9][A-Za-z0-9.-]*")
"""Has no underscore, so no host is called like a group."""
_SPELLED = {"-": "dash", "_": "underscore", ".": "dot", "+": "plus"}

Source = tuple[str, str]
"""What a group stands for, such as ``("tag", "dmz")``."""


@value_class
class Inventory:
    """An inventory in YAML, with what a person has to know about it."""

    text: str
    notes: tuple[str, ...]


def inventory(table: GuestTable, chosen: Iterable[GuestRow]) -> Inventory:
    """Return the inventory of the ``chosen`` rows. No name depends on that choice.

    Raises:
        CommandError: if the table is outdated. An old address may belong to another guest.
    """
    if table.problem:
        raise CommandError(f"No inventory was written. {table.problem}")
    host_names = _host_names([row for row in table.guests if row.power is not None])
    group_names = _group_names({source for row in table.guests for source in _sources(row)})
    shared = _shared_addresses(table.guests)
    hosts = {}
    for row in chosen:
        if row.power is not None:
            own = (found for found in row.addresses or () if found.address not in shared)
            hosts[host_names[row.subject]] = replace(row, addresses=tuple(own))
    groups: dict[str, list[str]] = {name: [] for name in _FIXED_GROUPS}
    lines = ["all:", "  hosts:"]
    for host, row in hosts.items():
        lines.append(f"    {quoted(host)}:")
        lines.extend(f"      {name}: {value}" for name, value in _variables(row))
        for group in (*_fixed_groups(row), *(group_names[source] for source in _sources(row))):
            groups.setdefault(group, []).append(host)
    lines.append("  children:")
    for group, members in sorted(groups.items()):
        lines.extend((f"    {group}:", "      hosts:"))
        lines.extend(f"        {quoted(host)}:" for host in members)
    shown = {source: name for source, name in group_names.items() if name in groups}
    notes = [*_notes(hosts, shown)]
    for address, labels in shared.items():
        notes.append(f"No host gets {address}, because several guests have it: {labels}.")
    return Inventory(text="\n".join([*lines, ""]), notes=tuple(notes))


def _shared_addresses(rows: Iterable[GuestRow]) -> dict[str, str]:
    """Return the addresses that several guests have, with their names. Any of them may answer."""
    owners = defaultdict(list)
    for row in rows:
        for address in _addresses(row):
            owners[address].append(f"{row.label} ({row.vmid})")
    return {address: ", ".join(names) for address, names in owners.items() if len(names) > 1}


def _variables(row: GuestRow) -> Iterator[tuple[str, str]]:
    yield "ansible_host", literal(_address(row) or NO_ADDRESS)
    yield "qlop_name", literal(row.name)
    if row.vmid is not None:
        yield "qlop_vmid", str(row.vmid)
    texts = {"qlop_node": row.node, "qlop_service": row.service, "qlop_os_type": row.os_type}
    for name, text in texts.items():
        if text:
            yield name, literal(text)
    if row.tags is not None:
        yield "qlop_tags", f"[{', '.join(map(literal, sorted(tags_in(*row.tags))))}]"


def _address(row: GuestRow) -> str | None:
    return next(_addresses(row), None)


def _addresses(row: GuestRow) -> Iterator[str]:
    """Yield the addresses at which a guest answers now. ssh gets one as an argument."""
    if row.power is not Power.RUNNING:
        return
    for found in row.addresses or ():
        try:
            address = ipaddress.ip_address(found.address)
        except ValueError:
            continue
        has_zone = "%" in found.address  # Python accepts any text as the zone of IPv6.
        if found.is_current and not has_zone and may_be_probed(found.address):
            yield str(address)


def _fixed_groups(row: GuestRow) -> Iterator[str]:
    if row.kind is not None:
        yield "type_container" if row.kind is GuestKind.CONTAINER else "type_vm"
    if system := _os_group(row):
        yield system
    if row.power not in {Power.RUNNING, Power.UNKNOWN}:
        yield "not_running"
    if _address(row) is None:
        yield "no_address"


def _os_group(row: GuestRow) -> str | None:
    if row.kind is GuestKind.CONTAINER or row.os_type in {"l24", "l26"}:
        return "os_linux"
    if (row.os_type or "").startswith("w"):  # As PVE's wxp, w2k8, wvista and win11.
        return "os_windows"
    return None


def _sources(row: GuestRow) -> Iterator[Source]:
    for tag in sorted(tags_in(*row.tags or ())):
        yield "tag", tag
    if row.node:
        yield "node", row.node
    if row.service:
        yield "service", row.service


def _host_names(rows: Sequence[GuestRow]) -> dict[str, str]:
    """Return the name in PVE for each subject, if that is possible.

    A shared name stays with the only guest that has a manifest, so that a clone renames no host.
    """
    counts = Counter(map(_name, rows))
    with_manifest = Counter(_name(row) for row in rows if row.service)
    names = {}
    for row in rows:
        name = _name(row)
        is_own = counts[name] == 1 or (bool(row.service) and with_manifest[name] == 1)
        if is_own and _HOST.fullmatch(name) and name not in _RESERVED_HOSTS:
            names[row.subject] = name
    taken = set(names.values())
    for row in rows:
        if row.subject in names:
            continue
        suffix = f"-{row.vmid or 'guest'}"
        harmless = _NOT_IN_HOST.sub("-", _name(row)).strip("-.").removesuffix(suffix)
        name = f"{harmless or 'guest'}{suffix}"
        while name in taken:
            name += suffix
        taken.add(name)
        names[row.subject] = name
    return names


def _name(row: GuestRow) -> str:
    return row.name_in_pve or row.name


def _usual_group(source: Source) -> str:
    kind, text = source
    return f"{kind}_{_NOT_IN_GROUP.sub('_', text)}"


def _group_names(sources: Iterable[Source]) -> dict[Source, str]:
    """Return a name for each group.

    If ``a-b`` and ``a_b`` both exist, neither gets the usual name. A playbook that was written for
    one of them then finds no host, instead of the wrong ones.
    """
    sharing = defaultdict(list)
    for source in sorted(sources):
        sharing[_usual_group(source)].append(source)
    taken = set(sharing)
    names = {}
    for usual, group in sharing.items():
        if len(group) == 1:
            names[group[0]] = usual
            continue
        for kind, text in group:
            name = f"{kind}_{_NOT_IN_GROUP.sub(_spelled, text)}"
            while name in taken:
                name += "_"
            taken.add(name)
            names[kind, text] = name
    return names


def _spelled(found: re.Match[str]) -> str:
    return f"_{_SPELLED.get(found[0], ord(found[0]))}_"


def _notes(hosts: Mapping[str, GuestRow], groups: Mapping[Source, str]) -> Iterator[str]:
    for host, row in hosts.items():
        if host != _name(row):
            yield f"Guest {row.subject} is the host {host}: its name is shared, or unfit for Ansible."
    for source, name in groups.items():
        if name != _usual_group(source):
            kind, text = source
            yield f"The {kind} {text} is the group {name}: {_usual_group(source)} fits several."
    if unknown := [host for host, row in hosts.items() if row.tags is None]:
        yield f"The tags of these hosts are unknown, so they are in no group of a tag: {', '.join(unknown)}."
    if others := [host for host, row in hosts.items() if _os_group(row) is None]:
        yield (
            "The OS type in PVE puts these hosts into neither os_linux nor os_windows:"
            f" {', '.join(others)}. To include them, use the pattern 'all:!os_windows'."
        )
    if lacking := [host for host, row in hosts.items() if _address(row) is None]:
        yield (
            f"Not running, or without a known address of their own: {', '.join(lacking)}."
            " Ansible reports these hosts as unreachable. To skip them, add --limit '!no_address'."
        )
