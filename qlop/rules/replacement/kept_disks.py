"""Make room in a restored guest for the disks that have outlived a dead node on shared storage."""

from qlop.model.action.action import ConfigureGuest
from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import on_guest, precondition_of, relying_on
from qlop.rules.existence import interrupted_creation
from qlop.rules.ownership.marks import config_of, disks_to_move
from qlop.rules.preconditions import availability


def free_slots(
    builder: PlanBuilder, want: DesiredGuest, old: ObservedGuest, restored: ObservedGuest
) -> ProposedAction | None:
    """Return the write that detaches their older copies. PVE keeps those as unused disks."""
    if not isinstance(want.source, BackupSource) or restored.power is not Power.STOPPED:
        return None
    have = config_of(restored)
    slots = tuple(slot for slot in disks_to_move(old) if slot in have.disks)
    if not slots or availability.why_unavailable(builder, want.name, restored):
        return None
    if interrupted_creation.incomplete_hold(builder, restored):
        return None
    step = ProposedAction(
        action=ConfigureGuest(**on_guest(want.name, restored), digest=have.digest, delete=slots),
        reason=f"guest {old.vmid} has a newer {', '.join(slots)} than the backup",
        impact=Impact.NONE,
        precondition=precondition_of(have, Power.STOPPED),
    )
    return relying_on(old, step)
