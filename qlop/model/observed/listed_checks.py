"""Find the guest of each entry in the file of checks."""

from collections.abc import Mapping

from qlop.model.guest.checks_file import ChecksEntry
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known


def guests_of(
    entries: tuple[ChecksEntry, ...], guests: Mapping[VmId, ObservedGuest]
) -> dict[VmId, ChecksEntry]:
    """Return the entry of each guest. One whose guest is gone follows it to a new VMID."""
    found = {entry.vmid: entry for entry in entries if _fits(entry, guests.get(entry.vmid))}
    moved = [one for one in entries if one.hardware_id and found.get(one.vmid) is not one]
    for entry in moved:
        same = [guest for guest in guests.values() if _hardware_id(guest) == entry.hardware_id]
        if len(same) == 1:  # With two restored copies, nothing shows which one is in use.
            found.setdefault(same[0].vmid, entry)
    return found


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


def _hardware_id(guest: ObservedGuest) -> str:
    if guest.template or not isinstance(guest.config, Known):
        return ""
    return guest.config.value.hardware_id
