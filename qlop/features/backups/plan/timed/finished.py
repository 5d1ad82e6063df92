"""Decide which ordered snapshots are known to be gone, so that their orders can end."""

from qlop.features.backups.plan.timed.taking import FAILURE_SHOWN
from qlop.model.ids import OrderId
from qlop.model.orders.timed_snapshot import KeepSnapshot
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known


def snapshots(inputs: PlanInput, plan: Plan) -> list[OrderId]:
    """Return the first order of each such snapshot. A command may still wait for a young order."""
    if not inputs.observed.complete:
        return []
    shown = {timed.order.first for timed in plan.timed_snapshots}
    finished = []
    for first, order in inputs.orders.snapshots.items():
        is_old = inputs.now >= order.at + FAILURE_SHOWN
        if is_old and first not in shown and _is_gone(order, inputs):
            finished.append(first)
    return finished


def _is_gone(order: KeepSnapshot, inputs: PlanInput) -> bool:
    guest = inputs.observed.guests.get(order.vmid)
    history = inputs.history
    if guest is None:
        # A missing guest may come back with its snapshots, for example from a replica.
        is_missing = any(lost.guest.vmid == order.vmid for lost in history.vanished.values())
        return not is_missing and order.vmid not in history.last_known

    # During a restore or a rollback, PVE shows a configuration that may not last.
    if guest.lock or not isinstance(guest.snapshots, Known):
        return False
    is_listed = any(snapshot.name == order.snapshot for snapshot in guest.snapshots.value)
    return not is_listed and inputs.observed.is_online(guest.node)
