"""Read the configuration and the owner mark of a managed guest."""

from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.guest.source_file import CD_NAME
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


# Recognise a VM whose user data has not run to its end.
#
# Such a VM gets no password yet. So ``login`` of its owner mark has this stage, and versions of
# qlop without user data can read the mark.

STAGE = "after-user-data"


def cd_slot(have: GuestConfig) -> str:
    """Return the slot of qlop's CD for cloud-init, empty if the VM has none."""
    slots = (
        slot
        for slot, disk in have.disks.items()
        if disk.volume.endswith(CD_NAME) and ":iso/qlop-" in disk.volume
    )
    return next(slots, "")


def is_pending(have: GuestConfig) -> bool:
    """Return whether the second boot of a VM is still to come. A claim writes a new mark."""
    return have.mark is not None and (have.mark.login == STAGE or bool(cd_slot(have)))
