"""Find the card and the prefix of an address that a person states for a VM."""

from collections.abc import Iterable, Iterator, Sequence
from ipaddress import ip_interface

from qlop.model.addresses.cards import Card, cards_of
from qlop.model.addresses.guest_addresses import address_in_effect
from qlop.model.guest.added_checks import StatedAddress
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known

_USUAL_PREFIX = {4: 24, 6: 64}


def stated_address(
    text: str, cards: Sequence[Card], guests: Iterable[ObservedGuest]
) -> StatedAddress:
    """Return an address on the card whose network has such addresses, else on the first card.

    Raises:
        ValueError: if the text is no address, with or without a prefix.
    """
    given = ip_interface(text)
    slot = cards[0].slot if cards else ""
    prefix = _USUAL_PREFIX[given.version]
    slots = {card.network: card.slot for card in reversed(cards)}
    for network, other in _fixed(guests):
        if network in slots and given.ip in ip_interface(other).network:
            slot, prefix = slots[network], ip_interface(other).network.prefixlen
            break
    prefix = given.network.prefixlen if "/" in text else prefix
    return StatedAddress(slot=slot, address=str(given.ip), prefix=prefix)


def _fixed(guests: Iterable[ObservedGuest]) -> Iterator[tuple[tuple[str, str], str]]:
    """Yield the fixed addresses of guests with their prefixes, each after its network."""
    for guest in guests:
        for card in cards_of(guest):
            if card.fixed and isinstance(guest.config, Known):
                values = address_in_effect(guest.kind, guest.config.value, card.slot).values()
                yield from ((card.network, one) for one in values if f"{card.fixed}/" in one)
