"""Find the addresses on the network cards of a guest. Only these may be probed."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from ipaddress import IPv6Address, ip_address

from qlop.model.addresses.guest_addresses import address_in_effect
from qlop.model.desired.contact_address import first_address
from qlop.model.desired.state import DesiredGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known


@dataclass(frozen=True, slots=True, kw_only=True)
class Card:
    """A network card that PVE gives a guest."""

    slot: str
    mac: str
    network: tuple[str, str]
    """Its bridge and its VLAN."""
    fixed: str = ""
    """The address in the configuration or in the manifest. Empty if only the guest knows it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReportedAddress:
    """An address that a guest says it has. ``mac`` is that of the interface, in upper case."""

    address: str
    mac: str


def cards_of(guest: ObservedGuest, want: DesiredGuest | None = None) -> tuple[Card, ...]:
    """Return the cards of a guest. ``want`` adds the addresses that only a manifest states."""
    if not isinstance(guest.config, Known):
        return ()
    config = guest.config.value
    stated = {nic.slot: nic.stated for nic in want.nics} if want else {}
    cards = []
    for slot, nic in {**config.nics, **config.running_nics}.items():
        fixed = first_address([stated.get(slot) or address_in_effect(guest.kind, config, slot)])
        cards.append(Card(slot=slot, mac=nic.mac, network=nic.network, fixed=fixed))
    return tuple(sorted(cards, key=lambda card: (len(card.slot), card.slot)))


def first_fixed(cards: Sequence[Card]) -> str:
    """Return the first fixed address of some cards, IPv4 before IPv6. Empty if they have none."""
    fixed = [card.fixed for card in cards if card.fixed]
    return min(fixed, key=lambda address: ":" in address, default="")


def network_text(network: tuple[str, str]) -> str:
    """Return a bridge and its VLAN for people."""
    bridge, vlan = network
    return f"{bridge}, VLAN {vlan}" if vlan else bridge


def may_be_probed(address: str, of_nodes: Collection[str] = ()) -> bool:
    """Return whether an address can belong to one guest, and not to qlop's machine or a node."""
    parsed = ip_address(address)
    if isinstance(parsed, IPv6Address) and parsed.ipv4_mapped:
        return False
    is_local = parsed.is_loopback or parsed.is_link_local or parsed.is_unspecified
    return not (is_local or parsed.is_multicast or parsed.is_reserved or address in of_nodes)


def on_cards(
    cards: Sequence[Card], reported: Iterable[ReportedAddress], of_nodes: Collection[str] = ()
) -> tuple[str, ...]:
    """Return the reported addresses that are on these cards, IPv4 first, in the order of the cards.

    This leaves out the networks of Docker and of VPNs, which lead elsewhere from qlop's machine.
    """
    usable = [one for one in reported if may_be_probed(one.address, of_nodes)]
    own = [one.address for card in cards for one in usable if one.mac == card.mac]
    return tuple(sorted(dict.fromkeys(own), key=lambda address: ip_address(address).version))
