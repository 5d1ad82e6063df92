"""Remember when the checks of a guest began to fail, so that a restart of qlop changes no outage."""

from qlop.model.guest.health import Health
from qlop.model.ids import VmId
from qlop.model.status.status import Status
from qlop.watch.oversight.run.memory import Memory


def note(memory: Memory, status: Status) -> None:
    """Note the new failures. One ends when its guest passes, has no checks, or is left off."""
    checked: dict[VmId, Health | None] = {
        vmid: status.other_health.get(vmid) for vmid in status.listed_checks
    }
    failing = set(status.other_unhealthy)
    for guest in status.subjects:
        if guest.vmid is not None and guest.has_checks and guest.vmid not in checked:
            checked[guest.vmid] = guest.health
            if guest.name in status.unhealthy:
                failing.add(guest.vmid)

    starts = {}
    for vmid, health in checked.items():
        known = memory.guests.get(vmid)
        if known is None or known.left_off_at is not None or (health and health.is_good):
            continue
        if vmid in memory.failing_since:
            starts[vmid] = memory.failing_since[vmid]
        elif health and (vmid in failing or health.lost_network):
            starts[vmid] = health.first_failed_at
    memory.failing_since = starts
