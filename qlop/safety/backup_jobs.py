"""Check that backup jobs back up only managed guests, and delete no backups without consent."""

from collections.abc import Collection, Iterator

from qlop.model import backup_job
from qlop.model.action.action import RemoveObject
from qlop.model.active_orders import in_force
from qlop.model.archives import is_made_by_qlop
from qlop.model.backup_job import policy_of_job
from qlop.model.cluster_object import ObservedObject, is_ours
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.finding import Finding
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.ids import ClusterName, VmId
from qlop.model.plan.plan import PlanInput, PlannedObject
from qlop.model.retention import Kept, RetentionPolicy
from qlop.safety import backup_retention
from qlop.safety.finding import refused
from qlop.safety.managed_guests import known_config
from qlop.safety.orders import is_approved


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
        for job in backup_retention.jobs(source)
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
    jobs = [planned.found] if is_listed and planned.found else backup_retention.jobs(source)
    earlier = [
        policy_of_job(job, policy)
        for job in jobs
        if vmid in backup_job.vmids_in(job) and is_ours(job, names)
    ]
    if policy in earlier:
        return False
    backups = backup_retention.unprotected(source, vmid, policy.place)
    note = source.history.retentions.get(Kept.BACKUP.of(vmid))
    if note is not None and all(is_made_by_qlop(backup, names) for backup in backups or ()):
        earlier.append(note.policy)
    times = None if backups is None else [backup.taken_at for backup in backups]
    return all(backup_retention.is_shorter(source, times, one, policy) for one in (None, *earlier))
