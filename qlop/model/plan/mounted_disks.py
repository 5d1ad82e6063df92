"""Choose the disks of a manifest that a running VM must have mounted."""

from qlop.model.desired.state import DesiredDisk, DesiredGuest
from qlop.model.observed import file_systems
from qlop.model.observed.config_versions import as_running
from qlop.model.observed.state import GuestConfig


def with_paths(want: DesiredGuest, config: GuestConfig) -> list[DesiredDisk]:
    """Return the disks with a path that qlop mounts. A folder comes before those in it."""
    if want.change_policy.forbids_hot or not any(disk.path for disk in want.disks):
        return []
    have = as_running(config)
    attached = (disk for disk in want.disks if disk.path and disk.slot in have.disks)
    usable = (disk for disk in attached if not file_systems.obstacle(have, disk.slot))
    return sorted(usable, key=lambda disk: disk.path)
