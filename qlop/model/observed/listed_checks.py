"""Find the guest of each entry in the file of checks."""

from collections.abc import Mapping

from qlop.model.guest.checks_file import ChecksEntry
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known


def guests_of(
    entries: tuple[ChecksEntry, ...], guests: Mapping[VmId, ObservedGuest]
) -> dict[VmId, ChecksEntry]:
    """Return the entry of each guest. If a guest is gone or off, it follows to a restored copy."""
    found = {entry.vmid: entry for entry in entries if _fits(entry, guests.get(entry.vmid))}
    in_place = {*found}
    with_id: dict[str, list[ObservedGuest]] = {}
    for guest in guests.values():
        if guest.vmid not in in_place:
            with_id.setdefault(_hardware_id(guest), []).append(guest)
    for entry in entries:
        is_in_place = found.get(entry.vmid) is entry
        if not entry.hardware_id or (
            is_in_place and guests[entry.vmid].power is not Power.STOPPED
        ):
            continue
        copies = with_id.get(entry.hardware_id, [])
        running = [guest for guest in copies if guest.power is not Power.STOPPED]
        if is_in_place:  # A copy for a test is disconnected, or in another network.
            copies = [
                copy for copy in running if networks_of(copy) == networks_of(guests[entry.vmid])
            ]
        else:
            copies = running or copies
        if len(copies) == 1 and copies[0].vmid not in found:  # Two would leave the choice open.
            found[copies[0].vmid] = entry
            if is_in_place:
                del found[entry.vmid]
    return found


def unchecked_databases(
    entries: tuple[ChecksEntry, ...], guests: Mapping[VmId, ObservedGuest]
) -> dict[VmId, tuple[int, ...]]:
    """Return the ports that ``qlop discover`` had to leave unchecked, also of managed guests.

    A note also covers each guest of that name, because a successor may have another VMID and UUID.
    """
    noted = tuple(entry for entry in entries if entry.databases)
    if not noted:
        return {}
    by_name = {entry.name: entry for entry in noted if entry.name}
    found = {vmid: by_name[guest.name] for vmid, guest in guests.items() if guest.name in by_name}
    found |= guests_of(noted, guests)
    return {vmid: entry.databases for vmid, entry in found.items()}


def _fits(entry: ChecksEntry, guest: ObservedGuest | None) -> bool:
    if guest is None or guest.template:
        return False
    if not isinstance(guest.config, Known):
        return True  # Its node is offline. It is not probed until its cards are known.
    if not (entry.hardware_id and _hardware_id(guest)):
        return entry.name in {"", guest.name}
    # The id of a container is its MAC address, which an edit of its network can change.
    is_edited = guest.kind is GuestKind.CONTAINER and entry.name == guest.name
    return is_edited or entry.hardware_id == _hardware_id(guest)


def networks_of(guest: ObservedGuest) -> set[tuple[str, str]]:
    """Return the bridges and VLANs to which a guest is connected."""
    nics = guest.config.value.nics.values() if isinstance(guest.config, Known) else ()
    return {nic.network for nic in nics if nic.properties.get("link_down") != "1"}


def _hardware_id(guest: ObservedGuest) -> str:
    if guest.template or not isinstance(guest.config, Known):
        return ""
    return guest.config.value.hardware_id
