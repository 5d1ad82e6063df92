"""Describe the entries of a manifest's lists and the devices of a guest in the same terms."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from ipaddress import ip_interface

from qlop.model.desired.contact_address import ip_config
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.device import mount_path
from qlop.model.guest.guest import Nic, OptionValue, Properties
from qlop.model.guest.manifest_keys import DEVICE_LISTS
from qlop.model.guest.option import base_of
from qlop.model.observed.state import GuestConfig

LISTS = {"mp": "mountPoints", "net": "networks", **DEVICE_LISTS}
"""The lists in which the position gives the default slot, by the name of their options."""

_NIC_DETAILS = ("tag", "trunks", "mtu", "rate", "queues", "model", "link_down", "ip", "ip6")


@dataclass(frozen=True, slots=True)
class Entry:
    """An entry of a list, or the device in a slot."""

    label: str
    identity: tuple[str, ...]
    """The values that identify the device, the most certain first. Unknown values are empty."""
    details: Properties = field(default_factory=dict)
    """The settings that distinguish devices with the same identity."""
    addresses: frozenset[str] = frozenset()
    """The MAC and the fixed IP addresses of a NIC."""


def list_of(name: str) -> str:
    """Return the key in ``LISTS`` for a field: ``net`` for ``net0.rate`` and for ``ipconfig0``."""
    return base_of(slot_of(name))


def slot_of(name: str) -> str:
    """Return the slot to which a field belongs."""
    return name.partition(".")[0].replace("ipconfig", "net")


def declared(want: DesiredGuest, base: str) -> dict[str, Entry]:
    """Return the entries of a list by slot, in the order of the manifest."""
    if base == "mp":
        disks = (one for one in want.disks if base_of(one.slot) == base)
        return {one.slot: _mount(one.volume or "", one.properties) for one in disks}
    if base != "net":
        return dict(_devices(want.options, base))
    found = {}
    for nic in want.nics:
        # A name that only repeats the position or the slot does not say which NIC is meant.
        repeats = nic.properties.get("name") == nic.slot.replace("net", "eth")
        has_slot = nic.slot not in want.by_position
        is_unnamed = f"{nic.slot}.name" in want.by_position or (repeats and has_slot)
        unnamed = {"name": ""} if is_unnamed else {}
        found[nic.slot] = _nic(
            nic.mac or "", {**nic.properties, **ip_config(want, nic), **unnamed}
        )
    return found


def present(have: GuestConfig, base: str) -> dict[str, Entry]:
    """Return the devices of a guest by slot. A value in effect has priority over a pending one."""
    running = have.running or have
    options = {**have.options, **running.options}
    if base == "mp":
        disks = (one for one in have.attached.values() if base_of(one.slot) == base)
        found = {one.slot: _mount(one.volume, one.properties) for one in disks}
    elif base == "net":
        nics = {**have.nics, **running.nics}.values()
        found = {one.slot: _nic(one.mac, _with_addresses(one, options)) for one in nics}
    else:
        found = dict(_devices(options, base))
    return {slot: found[slot] for slot in sorted(found, key=lambda slot: (len(slot), slot))}


def addresses_after(want: DesiredGuest, have: GuestConfig, slot: str) -> frozenset[str]:
    """Return the addresses of a present NIC after all writes. An undeclared address stays."""
    old, new = have.nics.get(slot), next((one for one in want.nics if one.slot == slot), None)
    if old is None or new is None:
        return frozenset()
    properties = {**_with_addresses(old, have.options), **ip_config(want, new)}
    return _nic(new.mac or old.mac, properties).addresses


def _with_addresses(nic: Nic, options: Mapping[str, OptionValue]) -> Properties:
    addresses = options.get(nic.slot.replace("net", "ipconfig"), {})
    return nic.properties if isinstance(addresses, str) else {**nic.properties, **addresses}


def _mount(volume: str, properties: Properties) -> Entry:
    path = mount_path(properties)
    return Entry(path, (volume, path))


def _nic(mac: str, properties: Properties) -> Entry:
    bridge, vlan = properties.get("bridge", ""), properties.get("tag", "")
    (ip, subnet), (ip6, subnet6) = (_address(properties.get(key, "")) for key in ("ip", "ip6"))
    name = properties.get("name", "")
    return Entry(
        ", ".join(filter(None, (bridge, vlan and f"vlan {vlan}", ip or ip6))),
        (mac, ip, ip6, name, subnet or subnet6, f"{bridge} {vlan}", vlan, bridge),
        {key: properties[key] for key in _NIC_DETAILS if properties.get(key, "") not in {"", "0"}},
        frozenset(filter(None, (mac, ip, ip6))),
    )


@lru_cache(maxsize=16384)
def _address(text: str) -> tuple[str, str]:
    """Return a fixed address and its subnet. Both are empty for a word such as ``dhcp``."""
    try:
        found = ip_interface(text)
    except ValueError:
        return "", ""
    return str(found.ip), str(found.network)


def _devices(options: Mapping[str, OptionValue], base: str) -> Iterator[tuple[str, Entry]]:
    for slot, value in options.items():
        if base_of(slot) != base or not value:
            continue
        if isinstance(value, str):  # A serial port. All sockets are alike.
            yield slot, Entry(value, ("" if value == "socket" else value,))
            continue
        name = next(filter(None, map(value.get, ("mapping", "host", "dirid", "path"))), "")
        details = {key: text for key, text in value.items() if text}
        yield slot, Entry(name, (name.removeprefix("0000:"),), details)
