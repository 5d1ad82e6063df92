"""Answer whether a running guest is back: all its checks pass, and its disks are mounted."""

from datetime import datetime, timedelta

from qlop.model.action.traits import RESTARTING_TASKS
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import agent_limits
from qlop.model.guest.health import Health
from qlop.model.guest.works import BACK, CheckResult, Works, result_of
from qlop.model.ids import VmId
from qlop.model.observed.config_versions import as_running
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan import mounted_disks
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known


def result_for(
    inputs: PlanInput,
    want: DesiredGuest,
    vmid: VmId,
    health: Health | None,
    *,
    after: datetime | None = None,
) -> CheckResult:
    """Return whether a guest is back. ``after`` asks for evidence from after a restart."""
    checks = inputs.desired.services[want.service].all_checks
    by_checks = result_of(checks, health, after=after)
    by_mounts = _by_mounts(inputs, want, vmid, after)
    if by_mounts is None:
        return by_checks
    # A missing disk is the likely cause of a failed check, and an unread list explains nothing.
    return by_mounts if by_mounts.works is Works.NO or by_checks.works in BACK else by_checks


def starting_until(inputs: PlanInput, guest: ObservedGuest, wait: timedelta) -> datetime | None:
    """Return until when a guest may be starting after a task in PVE, None if it is not."""
    ends = [
        (task.ended_at or task.started_at) - inputs.cluster_ahead + wait
        for task in inputs.observed.tasks
        if task.vmid == guest.vmid and task.verb in RESTARTING_TASKS
    ]
    return max((end for end in ends if end > inputs.now), default=None)


def _by_mounts(
    inputs: PlanInput, want: DesiredGuest, vmid: VmId, after: datetime | None
) -> CheckResult | None:
    """Return why the mounts keep a VM from being back, None if they don't."""
    guest = inputs.observed.guests.get(vmid)
    if guest is None or not isinstance(guest.config, Known):
        return None
    disks = mounted_disks.with_paths(want, guest.config.value)
    if not disks:
        return None

    table = inputs.observed.mounts.get(vmid)
    if not isinstance(table, Known):
        if after is None and starting_until(inputs, guest, agent_limits.BOOT) is None:
            return None  # The verdict on its file systems tells of a list that stays unread.
        return CheckResult(works=Works.NOT_YET, message="its mounts could not be read")

    attached = as_running(guest.config.value).disks
    missing = [disk for disk in disks if table.value.lacks(disk.path, disk.slot, attached)]
    if not missing:
        return None
    is_booting = table.value.boots_until is not None
    return CheckResult(
        works=Works.NOT_YET if is_booting else Works.NO,
        message=", and ".join(f"{disk.slot} is not mounted at {disk.path}" for disk in missing),
    )
