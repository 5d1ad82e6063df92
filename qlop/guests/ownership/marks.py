"""Read the configuration and the owner mark of a managed guest."""

from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.reading import Known


def config_of(guest: ObservedGuest) -> GuestConfig:
    """Return the configuration of a managed guest, which is always known."""
    assert isinstance(guest.config, Known), "ownership is proven by the configuration"
    return guest.config.value


def mark_of(guest: ObservedGuest) -> OwnerMark:
    """Return the owner mark of a managed guest."""
    mark = config_of(guest).mark
    assert mark is not None, "ownership is proven by the mark"
    return mark


def disks_to_move(guest: ObservedGuest) -> tuple[str, ...]:
    """Return the slots of the disks that must still be moved to the successor."""
    return tuple(slot for slot in mark_of(guest).moved_disks if slot in config_of(guest).disks)
