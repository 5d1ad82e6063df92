"""Recognise a VM whose user data has not run to its end.

Such a VM gets no password yet. So ``login`` of its owner mark has this stage, and versions of qlop
without user data can read the mark.
"""

from qlop.model.guest.source_file import CD_NAME
from qlop.model.observed.state import GuestConfig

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
