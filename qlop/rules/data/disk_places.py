"""Find the changes after which a guest would look for its data on another volume."""

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.device import boot_order, mount_path
from qlop.model.observed.state import GuestConfig


def new_paths(want: DesiredGuest, have: GuestConfig) -> dict[str, tuple[str, str]]:
    """Return the present and the wanted path of each volume that would move, by slot."""
    found = {}
    for disk in want.disks:
        now, new = have.attached.get(disk.slot), mount_path(disk.properties)
        if now is not None and now.storage and new and mount_path(now.properties) != new:
            found[disk.slot] = mount_path(now.properties), new
    return found


def other_boot_disk(want: DesiredGuest, have: GuestConfig) -> tuple[str, str] | None:
    """Return the present and the wanted boot disk, if the manifest no longer boots the first."""
    disks = sorted(
        slot
        for slot, disk in have.disks.items()
        if not disk.is_cdrom and not slot.startswith(("efidisk", "tpmstate"))
    )
    declared = {disk.slot for disk in want.disks if not disk.is_cd_drive}
    order = boot_order(want.options)
    before = boot_order({**have.options, **(have.running or have).options})
    old = [slot for slot in before if slot in disks][:1] if before else disks
    new = [slot for slot in order if slot in declared or slot in disks]
    return (old[0], new[0]) if old and new and {*old}.isdisjoint(order) else None
