"""Check that a guest from a dead node starts only with its data, and that its old disks stay."""

from collections.abc import Iterator

from qlop.model.action import action as act
from qlop.model.guest.means import Means
from qlop.model.messages.finding import Finding
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.relocation import Relocation, relocation_of
from qlop.safety.finding import refused


def check_relocations(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that could run such a guest twice, or lose what only its old node has."""
    for planned in plan.on_guests if source.orders.relocations else ():
        action, found = planned.action, relocation_of(source, planned.action.vmid)
        if found is None:
            continue
        node, lacks_disks = found.order.node, bool(found.local_volumes) and not found.has_run
        is_kept = found.is_moved or found.is_replaced
        if isinstance(action, act.DestroyGuest) and lacks_disks and is_kept:
            yield refused(planned, "data-loss", f"destroys a guest with old disks on {node}")
        if not found.is_moved:
            continue
        if isinstance(action, act.MigrateGuest) and (lacks_disks or action.target == node):
            yield refused(planned, "data-loss", f"moves a guest with old disks on {node}")
        if isinstance(action, act.StartGuest) and not _may_start(found):
            yield refused(planned, "two-at-once", f"starts a guest that {node} still has")


def _may_start(found: Relocation) -> bool:
    if found.is_node_back:
        return bool(found.has_node_booted) and (found.has_run or not found.local_volumes)
    has_data = not found.local_volumes or found.order.means is Means.REPLICA
    return found.has_run or (found.is_confirmed and has_data)
