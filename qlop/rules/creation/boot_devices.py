"""Choose the boot order of a new VM whose manifest has none.

PVE takes the first disk, the first CD drive and the first NIC (``get_default_bootdevices`` in
PVE/QemuServer.pm). These may be an empty disk, a CD with drivers, or the cloud-init drive.
"""

from collections.abc import Iterable

from qlop.model.desired.state import DesiredGuest, IsoSource
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.option import base_of
from qlop.rules.config import drives

_BUSES = ("ide", "scsi", "virtio", "sata", "net")


def needed_order(want: DesiredGuest) -> list[str]:
    """Return the devices to boot from, or nothing if PVE chooses the right ones."""
    cds = {one.slot for one in want.disks if one.is_cd_drive or one.volume == CLOUD_INIT_VOLUME}
    disk = _first(one.slot for one in want.disks if one.slot not in cds)
    if (image := drives.image_disk(want)) is not None:
        return [] if disk == [image.slot] else [image.slot]
    if isinstance(want.source, IsoSource) and cds - {want.source.slot}:
        return [*disk, want.source.slot, *_first(nic.slot for nic in want.nics)]
    return []


def _first(slots: Iterable[str]) -> list[str]:
    """Return the slot that PVE tries first, if there is one."""
    bootable = (slot for slot in slots if base_of(slot) in _BUSES)
    return sorted(bootable, key=lambda slot: (_BUSES.index(base_of(slot)), len(slot), slot))[:1]
