"""Find the IPv4 addresses that manifests, guests and nodes have. Nothing is sent to the network."""

import contextlib
import re
from collections.abc import Iterator, Mapping
from ipaddress import IPv4Address, IPv4Interface
from itertools import chain

from qlop.cli.new.read_offer import Offer
from qlop.cli.printing.terminal import CommandError
from qlop.model.desired.contact_address import addresses_of
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import Properties
from qlop.model.messages.text import first_names
from qlop.model.reading import Known
from qlop.model.text.json_value import json_value
from qlop.model.value_class import value_class

_ADDRESS = re.compile(r"(?<![\d.])\d{1,3}(?:\.\d{1,3}){3}(?!\.?\d)")


@value_class
class Neighbour:
    """An interface of a guest or a node. ``segment`` is ``vmbr0``, or with a VLAN ``vmbr0.30``."""

    segment: str
    address: IPv4Interface | None
    gateway: str
    is_node: bool = False


@value_class
class Addresses:
    """The interfaces of the site, and the place at which each address was found."""

    neighbours: tuple[Neighbour, ...]
    taken: Mapping[str, str]
    unread: tuple[str, ...]
    """The guests and nodes whose addresses are unknown."""

    def free(self, segment: str) -> IPv4Interface:
        """Return the first unused address after the highest one in the network of a segment.

        Raises:
            CommandError: if none is known to be free.
        """
        remedy = "Give an address with its prefix: --address 192.0.2.20/24. Or use --address dhcp."
        if self.unread:
            unread = first_names(self.unread, 5)
            message = f"No address is known to be free: those of {unread} could not be read."
            raise CommandError(message, remedy)
        known = [one.address for one in self._on(segment) if one.address is not None]
        if not known:
            raise CommandError(f"No guest or node has a fixed address on {segment}.", remedy)
        networks = [one.network for one in known]
        network = max(dict.fromkeys(networks), key=networks.count)
        last = max(one.ip for one in known if one.network == network)
        later = map(IPv4Address, range(int(last) + 1, int(network.broadcast_address)))
        for host in chain(later, network.hosts()):
            if str(host) not in self.taken:
                return IPv4Interface(f"{host}/{network.prefixlen}")
        raise CommandError(f"All addresses of {network} are in use.", remedy)

    def gateway(self, segment: str, address: IPv4Interface) -> str:
        """Return the gateway that most neighbours of an address have, empty if none has one."""
        found = [
            one.gateway
            for one in self._on(segment)
            if one.gateway and one.address is not None and one.address.network == address.network
        ]
        return max(sorted(found), key=found.count, default="")

    def _on(self, segment: str) -> list[Neighbour]:
        return [one for one in self.neighbours if one.segment == segment]


def find(offer: Offer, tree: SourceTree, desired: Desired | None) -> Addresses:
    """Return the addresses of the site. Each one that a manifest mentions counts as taken."""
    neighbours = [
        Neighbour(segment=name, address=_interface(cidr), gateway=gateway, is_node=True)
        for name, cidr, gateway in offer.interfaces
    ]
    texts = [("a node", repr(offer.interfaces))]
    unread = [f"node {node}" for node in offer.unread_nodes]
    for vmid, guest in sorted(offer.observed.guests.items()):
        name = f"{guest.name or 'guest'} ({vmid})"
        if not isinstance(guest.config, Known):
            unread.append(name)
            continue
        config = guest.config.value
        texts.append((f"the configuration of {name}", str(json_value(config))))
        if report := offer.observed.usage.addresses.get(vmid):
            reported = [entry.address for entry in (*report.addresses, *report.possible)]
            texts.append((f"the addresses that {name} reports", repr(reported)))
        if guest.template:
            continue
        for slot, nic in config.nics.items():
            given = config.options.get(slot.replace("net", "ipconfig"), nic.properties)
            neighbours.append(_neighbour(nic.properties, {} if isinstance(given, str) else given))
    if desired is not None:
        for want in desired.guests.values():
            for wanted in want.nics:
                texts.append((f"the manifest of {want.name}", repr(addresses_of(want, wanted))))
                neighbours.append(_neighbour(wanted.properties, addresses_of(want, wanted)))
    texts += [(file.path, file.content.decode(errors="replace")) for file in tree.files]
    return Addresses(neighbours=tuple(neighbours), taken=dict(_places(texts)), unread=(*unread,))


def segment_of(bridge: object, vlan: object) -> str:
    """Return the name of a bridge with a VLAN, as that of a node's interface in it."""
    return f"{bridge}.{vlan}" if vlan else f"{bridge}"


def _places(texts: list[tuple[str, str]]) -> Iterator[tuple[str, str]]:
    """Yield each address with its place. The first place of an address comes last."""
    for place, text in reversed(texts):
        yield from ((address, place) for address in _ADDRESS.findall(text))


def _neighbour(nic: Properties, addresses: Properties) -> Neighbour:
    return Neighbour(
        segment=segment_of(nic.get("bridge", ""), nic.get("tag")),
        address=_interface(addresses.get("ip", "")),
        gateway=addresses.get("gw", ""),
    )


def _interface(text: str) -> IPv4Interface | None:
    with contextlib.suppress(ValueError):
        return IPv4Interface(text) if "/" in text else None
    return None
