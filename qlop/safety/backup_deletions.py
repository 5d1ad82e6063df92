"""Check that a plan deletes only backups and snapshots of qlop that no retention keeps."""

from collections.abc import Iterator

from qlop.model.action.action import DeleteBackup, DeleteSnapshot
from qlop.model.active_orders import in_force
from qlop.model.archives import Archive, is_made_by_qlop
from qlop.model.features.backups import AGE_MAX, is_scheduled
from qlop.model.finding import Finding
from qlop.model.ids import StorageId
from qlop.model.orders import RenameCluster
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.reading import Known
from qlop.model.retention import Kept, kept
from qlop.safety.finding import refused


def check_deleted_copies(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the deletions of backups and snapshots that are not allowed."""
    for planned in plan.on_guests:
        action = planned.action
        if isinstance(action, DeleteBackup):
            if why := _why_kept(source, planned, action.volume):
                yield refused(planned, "backup", f"deletes backup {action.volume}, {why}")
        elif isinstance(action, DeleteSnapshot):
            name = action.snapshot
            if not _is_own_snapshot(source, planned, name):
                yield refused(planned, "snapshot", f"deletes snapshot {name} of a person")
            elif _is_kept_snapshot(source, planned, name):
                why = "which the approved retention keeps"
                yield refused(planned, "snapshot", f"deletes snapshot {name}, {why}")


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
    names.add(source.desired.cluster.name)
    if not is_made_by_qlop(backup, names):
        return "which qlop did not make"
    if backup.is_protected:
        return "which is protected"
    is_newer = any(found.is_usable and found.taken_at > backup.taken_at for found in own)
    if not is_newer:
        return "which is the newest one"
    note = source.history.retentions.get(Kept.BACKUP.of(backup.vmid))
    if note is None or note.policy.place != backup.storage:
        return "although no retention is approved"
    times = [
        one.taken_at
        for one in own
        if one.is_usable
        and not one.is_protected
        and one.kind is backup.kind
        and is_made_by_qlop(one, names)
    ]
    is_kept = backup.taken_at in kept(times, note.policy.keep, service.backup.schedule.zone)
    return "which the approved retention keeps" if is_kept else ""


def _is_kept_snapshot(source: PlanInput, planned: PlannedAction, name: str) -> bool:
    """Return whether the approved retention keeps a scheduled snapshot, also after the next one."""
    want = source.desired.guests.get(planned.action.subject)
    listed = source.observed.guests[planned.action.vmid].snapshots
    schedule = want.snapshots.schedule if want is not None else None
    if schedule is None or not is_scheduled(name) or not isinstance(listed, Known):
        return False
    times = {
        one.name: one.taken_at
        for one in listed.value
        if one.ours and is_scheduled(one.name) and one.taken_at
    }
    at, now = times.get(name), source.cluster_now
    if at is None or now - at > AGE_MAX:
        return False
    note = source.history.retentions.get(Kept.SNAPSHOT.of(planned.action.vmid))
    return note is None or all(
        at in kept({*times.values(), *new}, note.policy.keep, schedule.zone)
        for new in ((), (now,))
    )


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
