"""Find what a cycle reads beyond a normal observation."""

from qlop.model.desired.change_policy import RollbackMode
from qlop.model.desired.state import Desired, DesiredGuest, DesiredService
from qlop.model.guest.health import Condition
from qlop.model.history.records import History
from qlop.model.ids import ServiceName, VmId
from qlop.model.orders.active_orders import Orders
from qlop.model.plan.plan import PlanInput
from qlop.pve.reads.limits import WantedReads


def wanted_reads(desired: Desired) -> WantedReads:
    """Return what the manifests need to know beyond a normal observation."""
    with_snapshots = frozenset(
        want.service
        for want in desired.guests.values()
        if _uses_snapshots(want, desired.services[want.service])
    )
    ranges = sorted({want.vmid_range for want in desired.guests.values()})
    fixed = sorted(want.vmid for want in desired.guests.values() if want.vmid is not None)
    return WantedReads(
        cluster=desired.cluster.name,
        snapshots_of=with_snapshots,
        edits_of=frozenset(
            want.service for want in desired.guests.values() if want.change_policy.asks_by_hand
        ),
        own_vmids=(*(range(low, high + 1) for low, high in ranges), tuple(fixed)),
        backup_storages=frozenset(
            service.backup.storage for service in desired.services.values() if service.backup
        ),
    )


def _uses_snapshots(want: DesiredGuest, service: DesiredService) -> bool:
    """Return whether a rule takes or deletes snapshots of a guest. It must know them first."""
    declared, updates = want.snapshots, service.os_updates
    if declared.keep or declared.prune or declared.schedule:
        return True
    if updates is not None and updates.takes_snapshot:
        return True
    return service.rollback.mode is RollbackMode.AUTO


def with_own_snapshots(history: History, orders: Orders) -> set[ServiceName]:
    """Return the services that may have a snapshot of qlop which no manifest names."""
    ordered = {order.service for order in orders.snapshots.values()}
    return ordered | {service for service, _ in history.leftovers}


def unhealthy_guests(source: PlanInput | None) -> frozenset[VmId]:
    """Return the guests whose health checks had failed in the last cycle."""
    health = source.observed.health if source is not None else {}
    return frozenset(
        vmid for vmid, found in health.items() if found.condition is Condition.UNHEALTHY
    )
