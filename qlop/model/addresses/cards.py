"""Decide which addresses that a guest reports are its own, and which network cards they use."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import field, replace
from ipaddress import IPv6Address, ip_address

from qlop.model.addresses.guest_addresses import address_in_effect
from qlop.model.addresses.interfaces import ANY
from qlop.model.addresses.interfaces import ReportedAddress as ReportedAddress  # noqa: PLC0414
from qlop.model.desired.contact_address import first_address
from qlop.model.desired.state import DesiredGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from qlop.model.value_class import value_class


@value_class
class Card:
    """A network card that PVE gives a guest."""

    slot: str
    mac: str
    network: tuple[str, str]
    """Its bridge and its VLAN."""
    fixed: str = ""
    """The address in the configuration or in the manifest. Empty if only the guest knows it."""
    has_trunks: bool = False
    siblings: tuple[Card, ...] = field(default=(), compare=False, repr=False)
    """All cards of a guest that has several. A bridge inside the guest may use any of them."""

    @property
    def is_trunk(self) -> bool:
        """Return whether the guest can reach other VLANs of the bridge with tags of its own."""
        return self.has_trunks or not self.network[1]

    def network_with(self, vlan: str) -> tuple[str, str]:
        """Return the network in which packets arrive, if the guest gives them this tag."""
        bridge, tag = self.network
        if vlan and self.is_trunk:
            return bridge, vlan
        return (bridge, f"{tag}.{vlan}") if vlan not in {"", ANY} else self.network


@value_class
class Placed:
    """A reported address on a card that it may use. ``card`` is None if PVE gives the guest none."""

    reported: ReportedAddress
    card: Card | None
    vlan: str = ""
    """The tag that the guest itself adds."""
    is_own: bool = True
    """False if nothing shows that its interface leads to a card. Such an address gets no probe."""


def cards_of(guest: ObservedGuest, want: DesiredGuest | None = None) -> tuple[Card, ...]:
    """Return the cards of a guest. ``want`` adds the addresses that only a manifest states."""
    if not isinstance(guest.config, Known):
        return ()
    config = guest.config.value
    stated = {nic.slot: nic.stated for nic in want.nics} if want else {}
    cards = []
    for slot, nic in {**config.nics, **config.running_nics}.items():
        fixed = first_address([stated.get(slot) or address_in_effect(guest.kind, config, slot)])
        trunks = "trunks" in nic.properties
        cards.append(
            Card(slot=slot, mac=nic.mac, network=nic.network, fixed=fixed, has_trunks=trunks)
        )
    found = tuple(sorted(cards, key=lambda card: (len(card.slot), card.slot)))
    return tuple(replace(card, siblings=found) for card in found) if found[1:] else found


def has_devices(guest: ObservedGuest) -> bool:
    """Return whether a VM has a PCI or USB device of its node. That may be a network card."""
    options = guest.config.value.options if isinstance(guest.config, Known) else ()
    return any(key.startswith(("hostpci", "usb")) for key in options)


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
    """Return a guest's own addresses on some of its cards, IPv4 first, in the order of the cards.

    This leaves out the networks of Docker and of VPNs, which lead elsewhere from qlop's machine.
    """
    own = (place.reported.address for place in placed(cards, reported) if place.is_own)
    return tuple(address for address in dict.fromkeys(own) if address not in of_nodes)


def placed(cards: Sequence[Card], reported: Iterable[ReportedAddress]) -> list[Placed]:
    """Return each reported address on each of these cards that it may use, in the order of choice.

    An interface with the MAC of a card uses that card. A bridge or a bond may have a MAC of its
    own. Its ports have no address, so it uses a card without one. That is a guess, and comes later.
    """
    everyone = (cards[0].siblings or cards) if cards else ()
    macs = {card.mac for card in everyone}
    usable = [entry for entry in reported if may_be_probed(entry.address)]
    usable = [entry for entry in usable if entry.mac in macs or not entry.is_private]
    plain = (entry for entry in usable if entry.mac in macs and not entry.is_stacked)
    taken = {(entry.mac, ":" in entry.address) for entry in plain}
    found = [place for entry in usable for place in _places(entry, everyone, taken)]
    # An unusual interface counts only for a guest that would have no address without it.
    if not any(place.is_own and ":" not in place.reported.address for place in found):
        found = [replace(place, is_own=place.is_own or _is_bare(place, taken)) for place in found]
    rank = {card.slot: number for number, card in enumerate(cards)}
    return sorted(
        (place for place in found if place.card is None or place.card.slot in rank),
        key=lambda place: (
            ":" in place.reported.address,
            place.reported.mac not in macs,
            rank[place.card.slot] if place.card else 0,
            place.reported.is_single,
            bool(place.vlan),
        ),
    )


_Taken = Collection[tuple[str, bool]]
"""The MACs of the cards that have an address themselves, and whether that is one of IPv6."""


def _places(entry: ReportedAddress, cards: Sequence[Card], taken: _Taken) -> Iterator[Placed]:
    same = [card for card in cards if card.mac == entry.mac]
    if same and (entry.vlan or not entry.is_stacked):
        for vlan in _tags(entry, same[0]):
            yield Placed(reported=entry, card=same[0], vlan=vlan)
        return
    if not (same or entry.is_link or entry.is_host):
        return
    fixed = [card for card in cards if card.fixed == entry.address]
    under = same or fixed or cards
    ports = _ports(entry, under, taken)
    is_member = entry.is_host and not entry.is_last
    is_own = bool(same or fixed) or (bool(ports) and entry.is_link and is_member)
    for card, vlan in ports or [(card, entry.vlan) for card in under]:
        yield Placed(reported=entry, card=card, vlan=vlan, is_own=is_own)
    if not cards:
        yield Placed(reported=entry, card=None, is_own=entry.is_host)


def _tags(entry: ReportedAddress, card: Card) -> tuple[str, ...]:
    """Return the tags that an interface with the MAC of a card may add. A name proves none.

    The first such interface is the card itself, unless a team in Windows hides its parent.
    """
    if entry.is_stacked and entry.vlan != ANY:
        return (entry.vlan,)
    return ("", entry.vlan) if entry.vlan and card.is_trunk else ("",)


def _ports(entry: ReportedAddress, cards: Sequence[Card], taken: _Taken) -> list[tuple[Card, str]]:
    """Return the cards on which an interface may be built, each with the tag in between."""
    bare = [card for card in cards if _lacks_address(card, entry, taken)]
    if entry.vlan not in {"", ANY}:
        trunks = [card for card in cards if card.is_trunk]
        likely = [card for card in bare if card.is_trunk] or bare or trunks
        return [(card, entry.vlan) for card in likely]
    ports = [(card, entry.vlan) for card in bare]
    macs = {card.mac for card in cards[0].siblings or cards} if cards else ()
    for port in entry.ports:
        if port.mac in macs:
            ports += [(card, port.vlan) for card in cards if card.mac == port.mac]
        elif port.vlan != ANY and not port.is_private:
            ports += [(card, port.vlan) for card in bare]
    return ports


def _lacks_address(card: Card, entry: ReportedAddress, taken: _Taken) -> bool:
    """Return whether a card may be a port for an address. Ports often keep one of IPv6."""
    return (card.mac, False) not in taken and (card.mac, ":" in entry.address) not in taken


def _is_bare(place: Placed, taken: _Taken) -> bool:
    return place.card is None or _lacks_address(place.card, place.reported, taken)
