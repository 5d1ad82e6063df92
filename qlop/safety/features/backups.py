"""Check that a plan backs up only managed guests, and deletes no backup without consent."""

from collections.abc import Collection, Iterator
from dataclasses import astuple
from datetime import datetime

from qlop.model.action.action import DeleteBackup, DeleteSnapshot, RemoveObject
from qlop.model.archives import backup_job
from qlop.model.archives.archives import Archive, is_made_by_qlop
from qlop.model.archives.backup_job import policy_of_job
from qlop.model.archives.retention import (
    Kept,
    RetentionApproved,
    RetentionPolicy,
    is_scheduled,
    kept,
)
from qlop.model.cluster.cluster_object import ObservedObject, is_ours
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.features.backups import AGE_MAX
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.ids import ActionId, ClusterName, StorageId, VmId
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import in_force
from qlop.model.orders.orders import RenameCluster
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction, PlannedObject
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind
from qlop.model.times.windows import parse_cron
from qlop.safety.consent.orders import is_approved
from qlop.safety.consent.timed_snapshots import is_timed_deletion
from qlop.safety.finding import broken, refused
from qlop.safety.managed_guests import known_config

# Check that backup jobs back up only managed guests, and delete no backups without consent.


def check_job(
    source: PlanInput, planned: PlannedObject, names: Collection[ClusterName]
) -> Iterator[Finding]:
    """Yield what is unsafe about a change to a backup job."""
    if isinstance(planned.action, RemoveObject):
        exists = backup_job.vmids_in(planned.found) & source.observed.guests.keys()
        if exists and not has_successor(source, planned, names):
            yield refused(planned, "not-empty", "removes the backup job of an existing guest")
        return
    before = planned.found.options if planned.found is not None else {}
    after = ObservedObject(
        subject=planned.action.about, options={**before, **planned.action.options}
    )
    vmids = backup_job.vmids_in(after)
    for vmid in sorted(vmids - backup_job.vmids_in(planned.found)):
        config = known_config(source.observed.guests.get(vmid))
        if config is not None and (config.mark is None or config.mark.cluster not in names):
            yield refused(planned, "not-ours", f"backs up guest {vmid}, which is not managed")
    is_new = any(
        before.get(key) != after.options.get(key) for key in (backup_job.MODE, backup_job.SCHEDULE)
    )
    if is_new and after.options.get(backup_job.MODE) in {"stop", "suspend"}:
        asks = any(
            want.change_policy.of_impact(Impact.DOWNTIME) is not ChangeMode.DO
            for want in source.desired.guests.values()
            if want.service == planned.action.about.name
        )
        if asks and not is_approved(source, in_force(source.orders, source.now), planned):
            yield refused(planned, "consent", "interrupts guests for backups without an approval")
    policy = policy_of_job(after)
    shortened = {vmid for vmid in vmids if _goes_sooner(source, planned, vmid, policy, names)}
    has_consent = planned.impact is Impact.DATA_LOSS and is_approved(
        source, in_force(source.orders, source.now), planned
    )
    for vmid in sorted(shortened - planned.shortens if has_consent else shortened):
        yield refused(planned, "unapproved", f"could delete backups of guest {vmid} sooner")


def has_successor(
    source: PlanInput, planned: PlannedObject, names: Collection[ClusterName]
) -> bool:
    """Return whether the guests of a job that still run are in another managed job now."""
    listed = backup_job.vmids_in(planned.found)
    moved = {
        vmid
        for job in own_jobs(source)
        if job != planned.found and is_ours(job, names)
        for vmid in listed
        if backup_job.backs_up(job, vmid)
    }
    guests = (source.observed.guests.get(vmid) for vmid in listed - moved)
    return bool(moved) and all(
        guest is not None
        and (config := known_config(guest)) is not None
        and config.mark is not None
        and (guest.power is not Power.RUNNING or bool(config.mark.next_build))
        for guest in guests
    )


def _goes_sooner(
    source: PlanInput,
    planned: PlannedObject,
    vmid: VmId,
    policy: RetentionPolicy,
    names: Collection[ClusterName],
) -> bool:
    """Return whether a job deletes backups of a guest sooner than its jobs and the journal allow."""
    if policy.keep.keeps_everything:
        return False
    is_listed = vmid in backup_job.vmids_in(planned.found)
    jobs = [planned.found] if is_listed and planned.found else own_jobs(source)
    earlier = [
        policy_of_job(job, policy)
        for job in jobs
        if vmid in backup_job.vmids_in(job) and is_ours(job, names)
    ]
    if policy in earlier:
        return False
    backups = unprotected(source, vmid, policy.place)
    note = source.history.retentions.get(Kept.BACKUP.of(vmid))
    if note is not None and all(is_made_by_qlop(backup, names) for backup in backups or ()):
        earlier.append(note.policy)
    times = None if backups is None else [backup.taken_at for backup in backups]
    return all(is_shorter(source, times, one, policy) for one in (None, *earlier))


# Check that no retention deletes backups, snapshots or dumps sooner without an approval.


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
    listed = archives.of(vmid, None, StorageId(storage)) if archives is not None else None
    if not isinstance(listed, Known):
        return None
    return [
        backup
        for backup in listed.value
        if not backup.is_protected and (guest is None or guest.kind is backup.kind)
    ]


def own_jobs(source: PlanInput) -> Collection[ObservedObject]:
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


# Check that a plan deletes only backups and snapshots of qlop that no retention keeps.


def check_deleted_copies(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the deletions of backups and snapshots that are not allowed."""
    for planned in plan.on_guests:
        action = planned.action
        if isinstance(action, DeleteBackup):
            if why := _why_kept(source, planned, action.volume):
                yield refused(planned, "backup", f"deletes backup {action.volume}, {why}")
        elif isinstance(action, DeleteSnapshot) and not is_timed_deletion(planned):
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
    listed = archives.of(planned.action.vmid, None, storage) if archives is not None else None
    return listed.value if isinstance(listed, Known) else ()


def _is_own_snapshot(source: PlanInput, planned: PlannedAction, name: str) -> bool:
    guest = source.observed.guests.get(planned.action.vmid)
    listed = guest.snapshots if guest is not None else None
    return isinstance(listed, Known) and any(
        found.name == name and found.ours for found in listed.value
    )
