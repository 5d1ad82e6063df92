"""Choose the guests and the addresses that an inventory may have."""

from dataclasses import replace

from qlop.model.addresses import copies
from qlop.model.addresses.cards import cards_of
from qlop.model.observed.lasting import is_lasting
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from qlop.model.status.guest_record import GuestRecord
from qlop.model.status.status import Status
from qlop.reporting.render.status.guest_rows import GuestTable, guest_table
from qlop.reporting.render.status.situation import Situation


def host_table(situation: Situation) -> GuestTable:
    """Return the table without the test network, and without addresses that lead elsewhere."""
    status = situation.status
    table = guest_table(situation)
    records = {guest.name: guest for guest in situation.records}
    rows = []
    for row in table.guests:
        guest = records[row.subject]
        if guest.in_pve is None:
            rows.append(row)
        elif not _is_on_test_network(guest.in_pve, status):
            cut_off = _cut_off_cards(guest.in_pve, status)
            foreign = status.usage.node_addresses | _of_original(guest, situation)
            connected = (found for found in guest.addresses if found.card not in cut_off)
            own = (found for found in connected if found.address not in foreign)
            rows.append(replace(row, addresses=tuple(own)))
    return replace(table, guests=tuple(rows))


def _test_bridge(status: Status) -> str | None:
    network = status.desired.cluster.test_network if status.desired else None
    return network.bridge if network else None


def _is_on_test_network(guest: ObservedGuest, status: Status) -> bool:
    """Return whether a guest is a temporary one of qlop, or has cards only on the closed bridge."""
    bridges = {card.network[0] for card in cards_of(guest)}
    return not is_lasting(guest) or bridges == {_test_bridge(status)}


def _cut_off_cards(guest: ObservedGuest, status: Status) -> set[str]:
    """Return the cards that are disconnected, or on the test network."""
    if not isinstance(guest.config, Known):
        return set()
    config = guest.config.value
    cut_off = set()
    for slot, nic in {**config.nics, **config.running_nics}.items():
        if nic.properties.get("link_down") == "1" or nic.network[0] == _test_bridge(status):
            cut_off.add(slot)
    return cut_off


def _of_original(guest: GuestRecord, situation: Situation) -> set[str]:
    """Return the addresses that a staging copy has kept from its original in another network."""
    desired = situation.status.desired
    want = desired.guests.get(guest.declared.name) if desired and guest.declared else None
    vmid = copies.vmid_in(copies.backup_of(want))
    original = situation.records.with_vmid(vmid) if vmid else None
    if original is None or not _networks(original).isdisjoint(_networks(guest)):
        return set()
    return {found.address for found in original.addresses if found.is_current}


def _networks(guest: GuestRecord) -> set[tuple[str, str]]:
    cards = cards_of(guest.in_pve) if guest.in_pve else ()
    return {card.network for card in cards}
