"""Include each new mount point in backups, unless its manifest says otherwise.

PVE saves a mount point only with ``backup=1``, and never a folder or device of the node
(``mountpoint_backup_enabled`` in PVE/LXC/Config.pm). The flag is no default of the manifests,
because a change of it on an existing volume would need a reboot.
"""

from dataclasses import replace

from qlop.model.desired.state import DesiredDisk, DesiredGuest
from qlop.model.guest.option import base_of
from qlop.model.observed.state import GuestConfig


def lacks_backup_choice(disk: DesiredDisk) -> bool:
    """Return whether the manifest does not say if backups include a mount point's own volume."""
    return base_of(disk.slot) == "mp" and disk.volume is None and "backup" not in disk.properties


def as_created(disk: DesiredDisk) -> DesiredDisk:
    """Return a disk with the flag that it gets when its volume is created."""
    if not lacks_backup_choice(disk):
        return disk
    return replace(disk, properties={**disk.properties, "backup": "1"})


def of_new_clone(want: DesiredGuest, have: GuestConfig) -> DesiredGuest:
    """Return a guest with the flag on each copied mount point for which its template has none."""
    copies = {
        slot
        for slot, disk in have.disks.items()
        if disk.storage is not None and "backup" not in disk.properties
    }
    disks = (as_created(disk) if disk.slot in copies else disk for disk in want.disks)
    return replace(want, disks=tuple(disks))
