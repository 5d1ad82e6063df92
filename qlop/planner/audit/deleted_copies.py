"""Check that a plan deletes only backups and snapshots that qlop made, and never the last backup."""

from collections.abc import Iterator

from qlop.model.action.action import DeleteBackup, DeleteSnapshot
from qlop.model.active_orders import in_force
from qlop.model.finding import Finding
from qlop.model.ids import StorageId
from qlop.model.observed.archive import Archive, is_made_by_qlop
from qlop.model.observed.reading import Known
from qlop.model.orders import RenameCluster
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.planner.audit.finding import refused


def check_deleted_copies(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the deletions of backups and snapshots that are not allowed."""
    for planned in plan.on_guests:
        match planned.action:
            case DeleteBackup(volume=volume):
                if why := _why_kept(source, planned, volume):
                    yield refused(planned, "backup", f"deletes backup {volume}, {why}")
            case DeleteSnapshot(snapshot=name):
                if not _is_own_snapshot(source, planned, name):
                    yield refused(planned, "snapshot", f"deletes snapshot {name} of a person")
            case _:
                pass


def _why_kept(source: PlanInput, planned: PlannedAction, volume: str) -> str:
    """Return why a backup must be kept, empty if the manifest allows its deletion."""
    service = source.desired.services.get(planned.service)
    if service is None or service.backup is None or service.backup.keep.keeps_everything:
        return "although the manifest keeps all backups"
    own = _archives(source, planned, volume)
    backup = next((found for found in own if found.volume == volume), None)
    if backup is None:
        return "which is not known"
    renames = in_force(source.orders, source.now).renames
    names = {order.old for order in renames if isinstance(order, RenameCluster)}
    if not is_made_by_qlop(backup, names | {source.desired.cluster.name}):
        return "which qlop did not make"
    if backup.is_protected:
        return "which is protected"
    is_newer = any(found.is_usable and found.taken_at > backup.taken_at for found in own)
    return "" if is_newer else "which is the newest one"


def _archives(source: PlanInput, planned: PlannedAction, volume: str) -> tuple[Archive, ...]:
    archives = source.observed.archives
    storage = StorageId(volume.partition(":")[0])
    listed = archives.on_storage.get(storage) if archives is not None else None
    return listed.value.get(planned.action.vmid, ()) if isinstance(listed, Known) else ()


def _is_own_snapshot(source: PlanInput, planned: PlannedAction, name: str) -> bool:
    guest = source.observed.guests.get(planned.action.vmid)
    listed = guest.snapshots if guest is not None else None
    return isinstance(listed, Known) and any(
        found.name == name and found.ours for found in listed.value
    )
