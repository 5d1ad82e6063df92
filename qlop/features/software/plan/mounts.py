"""Choose the disks of a VM that qlop mounts, and those of them that it may format."""

from qlop.features.software.plan.run_steps import RunGuest
from qlop.model.action.action import Mount
from qlop.model.observed.config_versions import as_running
from qlop.model.plan import mounted_disks
from qlop.model.plan.plan import PlanInput
from qlop.rules.ownership.marks import config_of


def mounts_of(target: RunGuest, inputs: PlanInput) -> tuple[Mount, ...]:
    """Return the disks with a path that the running VM has. A folder comes before those in it."""
    config = config_of(target.guest)
    found = []
    for want in mounted_disks.with_paths(target.want, config):
        disk = as_running(config).disks[want.slot]
        key, history = (target.guest.vmid, want.slot), inputs.history
        is_own = history.empty_disks.get(key) in {"", disk.volume} and not want.volume
        is_unused = inputs.now <= history.empty_until.get(key, inputs.now)
        mount = Mount(
            slot=want.slot,
            volume=disk.volume,
            serial=disk.properties.get("serial", ""),
            path=want.path,
            new_file_system=want.file_system if is_own and is_unused and not history.gap else "",
        )
        found.append(mount)
    return tuple(found)
