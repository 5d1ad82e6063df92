"""Describe the networks that a new guest gets, and the disks that a clone inherits."""

from collections.abc import Iterator, Mapping

from qlop.model.desired.contact_address import addresses_of
from qlop.model.desired.state import BackupSource, CloneSource, DesiredGuest
from qlop.model.observed.state import GuestConfig
from qlop.model.units import format_size
from qlop.rules.config import drives


def of_new_guest(want: DesiredGuest, source: GuestConfig | None) -> tuple[str, ...]:
    """Return a line for each device. ``source`` is the configuration of the template or backup."""
    return (*_disk_lines(want, source), *_card_lines(want, source))


def _disk_lines(want: DesiredGuest, source: GuestConfig | None) -> Iterator[str]:
    if source is None or not isinstance(want.source, CloneSource):
        return
    for disk in drives.data_disks(source):
        size = format_size(disk.size_bytes) if disk.size_bytes else "a disk"
        yield f"{disk.slot}: {size} from the template"


def _card_lines(want: DesiredGuest, source: GuestConfig | None) -> tuple[str, ...]:
    cards = dict(_of_source(source)) if source is not None else {}
    kept = {} if isinstance(want.source, BackupSource) else cards
    declared = {
        nic.slot: {**kept.get(nic.slot, {}), **nic.properties, **addresses_of(want, nic)}
        for nic in want.nics
    }
    found = declared if want.networks_declared else cards
    return tuple(f"{slot}: {', '.join(_words(card))}" for slot, card in sorted(found.items()))


def _of_source(source: GuestConfig) -> Iterator[tuple[str, Mapping[str, str]]]:
    for slot, nic in source.nics.items():
        addresses = source.options.get(slot.replace("net", "ipconfig"), "")
        yield (
            slot,
            nic.properties if isinstance(addresses, str) else {**nic.properties, **addresses},
        )


def _words(card: Mapping[str, str]) -> Iterator[str]:
    yield f"bridge {card['bridge']}" if card.get("bridge") else "no bridge"
    yield f"VLAN {card['tag']}" if card.get("tag") else "no VLAN"
    for address, gateway in (("ip", "gw"), ("ip6", "gw6")):
        if card.get(address):
            yield f"address {card[address]}"
        if "/" in card.get(address, ""):
            yield f"gateway {card[gateway]}" if card.get(gateway) else "no gateway"
    if not (card.get("ip") or card.get("ip6")):
        yield "no address from qlop"
