"""Check the values that each guest gets from a pattern in the manifest.

``10.0.20.1{index}/24`` is valid for the first guest, and may be invalid for the tenth. For each
value, only the first guest with an error is reported.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface
from itertools import islice

from qlop.manifest.convert import devices, options
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.guest.hardware import Network
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.schema.values import pve_limits
from qlop.manifest.schema.values.placeholder import fill
from qlop.manifest.yaml.positions import Path
from qlop.model.messages.finding import Finding, Severity

_USE_LIST = "write a list with one value for each guest"
_KEYS = (("address", "ip", "gateway", "gw"), ("address6", "ip6", "gateway6", "gw6"))
"""The keys for address and gateway, each in manifests and in PVE."""


def check_each_guest(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield the errors in addresses, MACs and names of the guests."""
    for position, network in enumerate(spec.networks or ()):
        path: Path = ("networks", position)
        for keys in _KEYS:
            yield from islice(_check_address(origins, spec, network, path, keys=keys), 1)
        yield from islice(_check_mac(origins, spec, network, path), 1)
    yield from _check_equal_names(origins, spec)
    yield from islice(_check_name(origins, spec), 1)
    if spec.dns is None:
        return
    for position, server in enumerate(spec.dns.servers or ()):
        if "{" in server:
            message = f"{server} is not a valid address: all guests have the same name servers"
            yield origins.error(("dns", "servers", position), "malformed", message)


def _guests(origins: ValueOrigins, spec: ServiceSpec) -> Iterable[tuple[int, str]]:
    """Return the number and the name of each guest."""
    return enumerate(options.guest_names(origins.entry.name, spec.replicas), start=1)


def _check_address(
    origins: ValueOrigins,
    spec: ServiceSpec,
    network: Network,
    path: Path,
    *,
    keys: tuple[str, ...],
) -> Iterator[Finding]:
    key, pve_key, gateway_key, pve_gateway_key = keys
    values = network.address if key == "address" else network.address6
    if values is not None and len(values) not in {1, spec.replicas or 1}:
        return  # ``check_networks`` reports the wrong number of addresses.
    if values is None and getattr(network, gateway_key) is None:
        return
    place, gateway_place = (*path, key), (*path, gateway_key)
    for index, name in _guests(origins, spec):
        config = devices.ip_config(network, index=index, name=name, service=origins.entry.name)
        text, gateway = config.get(pve_key, ""), config.get(pve_gateway_key) or None
        if "/" not in text:
            if gateway is not None:
                message = f"gateway requires a fixed {key}"
                hint = f"write {key} with its prefix length, or remove the gateway"
                yield origins.error(gateway_place, "gateway-without-address", message, hint)
            continue
        try:
            address = ip_interface(text)
        except ValueError:
            message = f"{name} would get {text}, which is not a valid address"
            yield origins.error(place, "malformed", message, _USE_LIST)
            continue
        reserved = _reserved(address)
        if reserved:
            message = f"{name} would get {text}, which is the {reserved} address of its network"
            yield origins.error(place, "reserved-address", message, "choose another address")
        if gateway is not None:
            for finding in _check_gateway(origins, gateway_place, name, address, gateway):
                yield _for_container(finding) if spec.type == "container" else finding


def _for_container(finding: Finding) -> Finding:
    """Make a note of a gateway elsewhere. ``setup_network`` in PVE/LXC/Setup/ adds its route."""
    if finding.code != "gateway-elsewhere":
        return finding
    hint = "PVE adds a route to it. If that is not intended, check the prefix length"
    return replace(finding, severity=Severity.INFO, hint=hint)


def _check_gateway(
    origins: ValueOrigins,
    place: Path,
    name: str,
    address: IPv4Interface | IPv6Interface,
    gateway: str,
) -> Iterator[Finding]:
    network = address.network
    try:
        router = ip_address(gateway)
    except ValueError:
        router = None
    if router is None or router.version != network.version:
        message = f"{gateway} is not a valid IPv{network.version} address"
        yield origins.error(place, "malformed", message)
        return
    if router == address.ip:
        message = f"{name} would get {address}, which is the address of its gateway"
        yield origins.error(place, "gateway-itself", message, "choose another address or gateway")
    elif router not in network and not router.is_link_local:
        message = f"the gateway {gateway} is not in the network of {address}"
        yield origins.warning(place, "gateway-elsewhere", message, "check the prefix length")


def _check_mac(
    origins: ValueOrigins, spec: ServiceSpec, network: Network, path: Path
) -> Iterator[Finding]:
    if network.mac is None or len(network.mac) not in {1, spec.replicas or 1}:
        return
    for index, name in _guests(origins, spec):
        mac = devices.value_for(network.mac, index) or ""
        mac = fill(mac, index=index, name=name, service=origins.entry.name)
        if not re.fullmatch(pve_limits.MAC_PATTERN, mac):
            message = f"{name} would get {mac}, which is not a valid unicast MAC address"
            yield origins.error((*path, "mac"), "malformed", message, _USE_LIST)


def _check_equal_names(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield a warning if replicas share the ``guestName`` that an import has written."""
    replicas, pattern = spec.replicas or 1, spec.guest_name
    if replicas == 1 or pattern is None or "{index" in pattern or "{name}" in pattern:
        return
    # An error would refuse manifests that earlier releases accept.
    message = f"all {replicas} guests would be called {pattern}"
    hint = 'write guestName: "{name}", which also renames the first guest'
    yield origins.warning(("guestName",), "duplicate-guest", message, hint)


def _check_name(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    if spec.guest_name is None or "{" not in spec.guest_name:
        return
    for index, name in _guests(origins, spec):
        shown = fill(spec.guest_name, index=index, name=name, service=origins.entry.name)
        if not re.fullmatch(pve_limits.DNS_NAME_PATTERN, shown):
            message = f"{name} would be called {shown}, which is not a valid name in PVE"
            yield origins.error(("guestName",), "malformed", message, "shorten the pattern")


def _reserved(address: IPv4Interface | IPv6Interface) -> str:
    """Return ``network`` or ``broadcast`` if an address is reserved in its network, else ""."""
    network = address.network
    if network.version == 6 or network.num_addresses <= 2:
        return ""
    if address.ip == network.network_address:
        return "network"
    return "broadcast" if address.ip == network.broadcast_address else ""
