"""Check that no retention deletes backups, snapshots or dumps sooner without an approval."""

from collections.abc import Collection, Iterator
from dataclasses import astuple
from datetime import datetime

from qlop.model import backup_job
from qlop.model.archives import Archive, is_made_by_qlop
from qlop.model.backup_job import policy_of_job
from qlop.model.cluster_object import ObservedObject
from qlop.model.features.backups import is_scheduled
from qlop.model.finding import Finding
from qlop.model.ids import ActionId, StorageId, VmId
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.retention import Kept, RetentionApproved, RetentionPolicy, kept
from qlop.model.subject import SubjectKind
from qlop.model.windows import parse_cron
from qlop.safety.finding import broken


def is_shorter(
    source: PlanInput,
    times: Collection[datetime] | None,
    before: RetentionPolicy | None,
    after: RetentionPolicy,
) -> bool:
    """Return whether ``after`` surely deletes sooner. ``times`` None: the copies are not known."""
    if after.keep.keeps_everything or (times is not None and not times):
        return False
    if before is None or before.place != after.place or before.keep.keeps_everything:
        return True
    pairs = list(zip(astuple(before.keep), astuple(after.keep), strict=True))
    has_fewer, has_more = (
        any(new < old for old, new in pairs),
        any(new > old for old, new in pairs),
    )
    old, new = _times_of_day(before), _times_of_day(after)
    has_same_days = before.cron.split()[2:] == after.cron.split()[2:]
    is_denser = after.keep.last > 0 and old < new
    if has_same_days and old <= new and not has_more and (has_fewer or is_denser):
        return True
    listed, zone = times or (), source.desired.cluster.policy.timezone
    return has_fewer and not kept(listed, before.keep, zone) <= kept(listed, after.keep, zone)


def _times_of_day(policy: RetentionPolicy) -> set[tuple[int, int]]:
    cron = parse_cron(policy.cron)
    return {(hour, minute) for hour in cron.hours for minute in cron.minutes}


def unprotected(source: PlanInput, vmid: VmId, storage: str) -> list[Archive] | None:
    """Return the backups that PVE could delete. A missing guest may have been of any kind."""
    archives, guest = source.observed.archives, source.observed.guests.get(vmid)
    listed = archives.on_storage.get(StorageId(storage)) if archives is not None else None
    if not isinstance(listed, Known):
        return None
    return [
        backup
        for backup in listed.value.get(vmid, ())
        if not backup.is_protected and (guest is None or guest.kind is backup.kind)
    ]


def jobs(source: PlanInput) -> Collection[ObservedObject]:
    """Return all backup jobs."""
    listing = source.observed.objects.get(SubjectKind.BACKUP_JOB)
    return listing.found.value.values() if listing and isinstance(listing.found, Known) else ()


def check_retentions(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the retentions that the plan records as approved, although nobody has approved them."""
    for note in plan.journal_notes:
        if not isinstance(note, RetentionApproved) or _is_approved(source, note.approval):
            continue
        if _is_in_job(source, note):
            continue
        for key in note.keys:
            before = source.history.retentions.get(key)
            times = _times(source, key, note.policy)
            if is_shorter(source, times, before.policy if before else None, note.policy):
                yield broken("retention", f"{note.name} is shortened without an approval")


def _is_approved(source: PlanInput, action: ActionId | None) -> bool:
    order = source.orders.approvals.get(action) if action is not None else None
    if order is None or not (order.since or source.now) <= source.now < order.until:
        return False
    used = source.history.tried.get(order.action)
    return used is None or used < order.at


def _is_in_job(source: PlanInput, note: RetentionApproved) -> bool:
    """Return whether a job of PVE applies this retention already."""
    listing = source.observed.objects.get(SubjectKind.BACKUP_JOB)
    job = (
        listing.found.value.get(note.name)
        if listing and isinstance(listing.found, Known)
        else None
    )
    if job is None or policy_of_job(job, note.policy) != note.policy:
        return False
    return {*note.keys} <= {Kept.BACKUP.of(vmid) for vmid in backup_job.vmids_in(job)}


def _times(source: PlanInput, key: str, policy: RetentionPolicy) -> Collection[datetime] | None:
    """Return the times of the copies that qlop itself would delete, None if they are unknown."""
    kind, _, owner = key.partition("/")
    if kind == Kept.DUMP.value:
        return (source.dumps or {}).get((owner, policy.place))
    vmid = VmId(int(owner))
    if kind == Kept.BACKUP.value:
        backups, names = unprotected(source, vmid, policy.place), {source.desired.cluster.name}
        own = (one for one in backups or () if one.is_usable and is_made_by_qlop(one, names))
        return None if backups is None else [one.taken_at for one in own]
    snapshots = source.observed.guests[vmid].snapshots
    if not isinstance(snapshots, Known):
        return None
    scheduled = (one for one in snapshots.value if one.ours and is_scheduled(one.name))
    return [one.taken_at for one in scheduled if one.taken_at is not None]
