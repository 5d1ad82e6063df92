"""Check that a snapshot that a person has ordered is taken in time, and deleted only at its end."""

from collections.abc import Iterator

from qlop.cycle.safety.finding import refused
from qlop.cycle.safety.managed_guests import known_config, known_snapshots
from qlop.model.action import expect
from qlop.model.action.action import CreateSnapshot, DeleteSnapshot
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition, RunningCheck
from qlop.model.messages.finding import Finding
from qlop.model.orders.timed_snapshot import AtEnd, KeepSnapshot
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction


def check_timed_snapshots(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the snapshots and deletions that their orders do not allow."""
    for planned in plan.on_guests:
        action = planned.action
        if isinstance(action, CreateSnapshot) and expect.ORDER.is_in(planned):
            if not _may_take(inputs, action):
                yield refused(planned, "snapshot", "takes a snapshot whose order has ended")
        elif is_timed_deletion(planned):
            assert isinstance(action, DeleteSnapshot)
            if why := _why_kept(inputs, action):
                yield refused(planned, "snapshot", f"deletes snapshot {action.snapshot}, {why}")


def is_timed_deletion(planned: PlannedAction) -> bool:
    """Return whether a deletion relies on an order, and not on an owner mark."""
    return isinstance(planned.action, DeleteSnapshot) and expect.TAKEN_FOR.is_in(planned)


def _may_take(inputs: PlanInput, action: CreateSnapshot) -> bool:
    order = _order_of(inputs, action)
    if order is None:
        return False
    if order.id in inputs.history.restarted:
        return False  # The order was carried out already.
    return order.may_take(inputs.now)


def _order_of(inputs: PlanInput, action: CreateSnapshot | DeleteSnapshot) -> KeepSnapshot | None:
    config = known_config(inputs.observed.guests.get(action.vmid))
    for order in inputs.orders.snapshots.values():
        is_named = order.vmid == action.vmid and order.snapshot == action.snapshot
        if is_named and config is not None and config.hardware_id == order.hardware_id:
            return order
    return None


def _why_kept(inputs: PlanInput, action: DeleteSnapshot) -> str:
    """Return why a timed snapshot must not be deleted, empty if it may."""
    order = _order_of(inputs, action)
    if order is None:
        return "which has no order"
    # A person may have taken another snapshot under the same name.
    snapshots = known_snapshots(inputs.observed.guests[action.vmid])
    made_for_order = [snapshot.name for snapshot in snapshots if snapshot.order == order.first]
    if order.snapshot not in made_for_order:
        return "which qlop did not make"
    if order.deletes:
        return ""  # A person wants it deleted now.
    if inputs.now < order.ends_at:
        return "before its end"
    if order.at_end is AtEnd.ASK:
        return "although its order leaves that to a person"
    # The snapshot may be the only way back for a guest that does not work.
    if inputs.observed.guests[action.vmid].power is not Power.RUNNING:
        return "although the guest is not running"
    service = inputs.desired.services.get(order.service)
    if service and all(isinstance(check, RunningCheck) for check in service.all_checks):
        return "" if order.at_end is AtEnd.DELETE else "although its order requires a check"
    health = inputs.observed.whole_health(action.vmid)
    if health is None or health.condition is not Condition.HEALTHY or not health.is_confirmed:
        return "although no new health check has passed"
    return ""
