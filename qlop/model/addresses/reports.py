"""Say which guests can report addresses, and which addresses their reports take."""

from collections.abc import Iterable, Iterator

from qlop.model.addresses.cards import Card, cards_of, has_devices
from qlop.model.addresses.guest_addresses import disconnected_addresses
from qlop.model.addresses.interfaces import ANY
from qlop.model.addresses.own_addresses import REPORT_AGE_MAX
from qlop.model.guest.device import is_cloud_init_drive
from qlop.model.guest.guest import GuestKind, Power, Properties
from qlop.model.observed.address_report import AddressReport, CardAddress
from qlop.model.observed.last_known import AddressClaim
from qlop.model.observed.lasting import is_lasting
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known

_Claim = tuple[str, *tuple[object, ...]]
"""An address, and what names its network."""


def can_report(guest: ObservedGuest, observed: Observed) -> bool:
    """Return whether a question can bring an address that PVE's configuration lacks."""
    if guest.power is not Power.RUNNING or not isinstance(guest.config, Known):
        return False
    config = guest.config.value
    if guest.kind is GuestKind.VM:
        has_card = bool(config.nics) or has_devices(guest)
        return has_card and config.runs_with_agent and observed.may_ask_agent(guest.vmid)
    nics = config.nics.values()
    return not all(_is_fixed(nic.properties) for nic in nics)


def _is_fixed(card: Properties) -> bool:
    """Return whether PVE sets all addresses of a container's card."""
    values = [card[key] for key in ("ip", "ip6") if key in card]
    return bool(values) and all("/" in value for value in values)


def open_cards(guest: ObservedGuest, observed: Observed) -> tuple[Card, ...]:
    """Return the cards to which PVE gives no fixed address, if their guest can be asked."""
    if not (can_report(guest, observed) and is_lasting(guest) and isinstance(guest.config, Known)):
        return ()
    has_drive = any(map(is_cloud_init_drive, guest.config.value.disks.values()))
    is_applied = has_drive or guest.kind is GuestKind.CONTAINER
    return tuple(card for card in cards_of(guest) if not (card.fixed and is_applied))


def current(guest: ObservedGuest, observed: Observed) -> AddressReport | None:
    """Return the last report of a guest, unless it is too old."""
    report = observed.usage.addresses.get(guest.vmid)
    return report if report and observed.taken_at - report.at <= REPORT_AGE_MAX else None


def has_reported(guest: ObservedGuest, observed: Observed) -> bool:
    """Return whether the last report of a guest is recent, and the guest has not changed since."""
    report = current(guest, observed)
    return report is not None and not report.is_outdated


def claims(guest: ObservedGuest, observed: Observed) -> Iterator[AddressClaim]:
    """Yield the own addresses that a guest has lately reported on its connected cards."""
    if report := current(guest, observed):
        yield from (claim for _, claim in _in_networks(guest, report.addresses))


def possible_claims(guest: ObservedGuest, observed: Observed) -> Iterator[AddressClaim]:
    """Yield ``claims``, and the addresses that only may lead to a card. Both can have ``ANY``."""
    if report := current(guest, observed):
        found = _in_networks(guest, (*report.addresses, *report.possible))
        yield from (claim for _, claim in found)


def signatures(
    guest: ObservedGuest, addresses: Iterable[CardAddress]
) -> set[frozenset[AddressClaim]]:
    """Return groups of IPv4 addresses. Two guests are twins if a group of one ``covers`` one of the other.

    Each card gives a group, because guests with a floating address also have their own there.
    A card that may have only floating addresses counts together with all others.
    """
    found = _in_networks(guest, addresses)
    own = {
        entry: claim
        for entry, claim in found
        if entry.mac and claim[1] and ":" not in entry.address
    }
    groups = [
        [*own],
        *(group for group in _by_card(own) if not all(entry.may_float for entry in group)),
    ]
    return {frozenset(own[entry] for entry in group) for group in groups if group}


def covers(wide: frozenset[_Claim], narrow: frozenset[_Claim]) -> bool:
    """Return whether two signatures have the same addresses, in networks that ``wide`` may use.

    A bridge may have several possible networks. A mere overlap is too little: a staging copy
    often keeps the spare card of its original.
    """
    return narrow <= wide and {claim[0] for claim in wide} == {claim[0] for claim in narrow}


def _by_card(addresses: Iterable[CardAddress]) -> Iterator[list[CardAddress]]:
    """Yield the addresses of each card and tag. Several bridges are apart if each can have a card."""
    interfaces: dict[str, list[CardAddress]] = {}
    for entry in addresses:
        interfaces.setdefault(entry.interface or entry.mac, []).append(entry)
    by_ports: dict[frozenset[tuple[str, str]], list[list[CardAddress]]] = {}
    for group in interfaces.values():
        by_ports.setdefault(frozenset((entry.mac, entry.vlan) for entry in group), []).append(
            group
        )
    for ports, groups in by_ports.items():
        if len(groups) <= len(ports):
            yield from groups
        else:
            yield [entry for group in groups for entry in group]


def _in_networks(
    guest: ObservedGuest, addresses: Iterable[CardAddress]
) -> Iterator[tuple[CardAddress, AddressClaim]]:
    """Yield the addresses on connected cards, each with the network in which it is now."""
    disconnected = {*disconnected_addresses(guest)}
    cards = {card.mac: card for card in cards_of(guest)}
    for entry in addresses:
        card = cards.get(entry.mac)
        if not entry.mac:
            yield entry, (entry.address, ANY, ANY)
        elif card is not None and (card.mac, *card.network) not in disconnected:
            yield entry, (entry.address, *card.network_with(entry.vlan))
