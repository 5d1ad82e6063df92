"""Check that backup jobs back up only managed guests, and delete no backups without consent."""

from collections.abc import Collection, Iterator

from qlop.model.action.action import RemoveObject
from qlop.model.active_orders import in_force
from qlop.model.finding import Finding
from qlop.model.ids import ClusterName, StorageId, VmId
from qlop.model.observed import backup_job
from qlop.model.observed.archive import is_made_by_qlop
from qlop.model.observed.cluster_object import ObservedObject
from qlop.model.observed.reading import Known
from qlop.model.plan.plan import PlanInput, PlannedObject
from qlop.planner.audit.finding import refused
from qlop.planner.audit.managed_guests import known_config
from qlop.planner.audit.orders import is_approved


def check_job(
    source: PlanInput, planned: PlannedObject, names: Collection[ClusterName]
) -> Iterator[Finding]:
    """Yield what is unsafe about a change to a backup job."""
    if isinstance(planned.action, RemoveObject):
        if planned.found is not None and _existing(source, planned.found):
            yield refused(planned, "not-empty", "removes the backup job of an existing guest")
        return
    before = planned.found.options if planned.found is not None else {}
    after = ObservedObject(
        subject=planned.action.about, options={**before, **planned.action.options}
    )
    for vmid in _existing(source, after):
        config = known_config(source.observed.guests[vmid])
        if config is not None and (config.mark is None or config.mark.cluster not in names):
            yield refused(planned, "not-ours", f"backs up guest {vmid}, which is not managed")
    if is_approved(source, in_force(source.orders, source.now), planned):
        return
    keep = after.options.get(backup_job.PRUNE, "")
    if keep == backup_job.KEEP_ALL:
        return
    is_same = all(
        before.get(key) == after.options.get(key) for key in (backup_job.PRUNE, backup_job.STORAGE)
    )
    old = backup_job.vmids_in(planned.found) if is_same else frozenset()
    storage = StorageId(after.options.get(backup_job.STORAGE, ""))
    for vmid in sorted(backup_job.vmids_in(after)):
        if vmid not in old and not _has_only_own(source, vmid, storage, names):
            yield refused(
                planned, "unapproved", f"could delete backups of guest {vmid} made by others"
            )


def _existing(source: PlanInput, job: ObservedObject) -> list[VmId]:
    return sorted(backup_job.vmids_in(job) & source.observed.guests.keys())


def _has_only_own(
    source: PlanInput, vmid: VmId, storage: StorageId, names: Collection[ClusterName]
) -> bool:
    """Return whether all backups of a guest that PVE could delete are known to be qlop's.

    PVE deletes only backups of the same kind of guest. A missing guest may have been of any kind.
    """
    archives, guest = source.observed.archives, source.observed.guests.get(vmid)
    listed = archives.on_storage.get(storage) if archives is not None else None
    return isinstance(listed, Known) and all(
        backup.is_protected
        or is_made_by_qlop(backup, names)
        or (guest is not None and guest.kind is not backup.kind)
        for backup in listed.value.get(vmid, ())
    )
