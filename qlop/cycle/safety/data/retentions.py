"""Check that no retention deletes backups, snapshots or dumps sooner without an approval."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import astuple
from datetime import datetime
from itertools import product

from qlop.cycle.safety.consent.orders import has_begun
from qlop.cycle.safety.finding import broken
from qlop.model.archives import backup_job
from qlop.model.archives.archives import Archive, is_made_by_qlop
from qlop.model.archives.backup_job import policy_of_job
from qlop.model.archives.retention import (
    OF_STORAGE,
    Kept,
    RetentionApproved,
    RetentionPolicy,
    is_scheduled,
    kept,
)
from qlop.model.ids import ActionId, StorageId, VmId
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import ObservedSnapshot
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind
from qlop.model.times.windows import parse_cron


def check_retentions(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the shorter retentions that the plan records as approved, without an approval."""
    for note in plan.journal_notes:
        if not isinstance(note, RetentionApproved):
            continue
        if _is_approved(inputs, note.approval) or _is_in_job(inputs, note):
            continue
        for key in note.keys:
            if key.startswith(OF_STORAGE):
                if not _is_looser(inputs, key, note):
                    yield broken("retention", f"{note.name} is accepted without an approval")
                continue
            recorded = inputs.history.retentions.get(key)
            before = recorded.policy if recorded is not None else None
            times = _times_of_copies(inputs, key, note.policy)
            if is_shorter(inputs, times, before, note.policy):
                yield broken("retention", f"{note.name} is shortened without an approval")


def _is_approved(inputs: PlanInput, action: ActionId | None) -> bool:
    """Return whether an action has an approval that is valid now, and was not used yet."""
    if action is None:
        return False
    order = inputs.orders.approvals.get(action)
    if order is None or order.has_ended(inputs.now):
        return False
    if not has_begun(order, inputs.now):
        return False
    tried_at = inputs.history.tried.get(order.action)
    return tried_at is None or tried_at < order.at


def _is_looser(inputs: PlanInput, key: str, note: RetentionApproved) -> bool:
    """Return whether the retention of a storage has no lower count than the recorded one."""
    recorded = inputs.history.retentions.get(key)
    if recorded is None or recorded.approval != note.approval:
        return False
    return note.policy.keep.at_least(recorded.policy.keep) == note.policy.keep


def _is_in_job(inputs: PlanInput, note: RetentionApproved) -> bool:
    """Return whether a job of PVE applies this retention already, to all guests of the note."""
    listing = inputs.observed.objects.get(SubjectKind.BACKUP_JOB)
    if listing is None or not isinstance(listing.found, Known):
        return False
    job = listing.found.value.get(note.name)
    if job is None or policy_of_job(job, like=note.policy) != note.policy:
        return False
    keys_of_job = {Kept.BACKUP.of(vmid) for vmid in backup_job.vmids_in(job)}
    return keys_of_job.issuperset(note.keys)


def _times_of_copies(
    inputs: PlanInput, key: str, policy: RetentionPolicy
) -> Collection[datetime] | None:
    """Return the times of the copies that qlop itself could delete, None if they are unknown.

    ``key`` has the kind of the copies and their owner, as in ``backup/10000``.
    """
    kind, _, owner = key.partition("/")
    if kind == Kept.DUMP.value:
        dumps = inputs.dumps or {}
        return dumps.get((owner, policy.place))
    vmid = VmId(int(owner))
    if kind == Kept.BACKUP.value:
        return _times_of_backups(inputs, vmid, policy.place)
    snapshots = inputs.observed.guests[vmid].snapshots
    if not isinstance(snapshots, Known):
        return None
    return scheduled_times(snapshots.value).values()


def _times_of_backups(inputs: PlanInput, vmid: VmId, storage: str) -> list[datetime] | None:
    backups = unprotected(inputs, vmid, storage)
    if backups is None:
        return None
    names = {inputs.desired.cluster.name}
    times = []
    for backup in backups:
        if backup.is_usable and is_made_by_qlop(backup, names):
            times.append(backup.taken_at)
    return times


def scheduled_times(snapshots: Iterable[ObservedSnapshot]) -> dict[str, datetime]:
    """Return when qlop took each of its scheduled snapshots, by name."""
    times = {}
    for snapshot in snapshots:
        if snapshot.ours and is_scheduled(snapshot.name) and snapshot.taken_at is not None:
            times[snapshot.name] = snapshot.taken_at
    return times


def unprotected(inputs: PlanInput, vmid: VmId, storage: str) -> list[Archive] | None:
    """Return the backups of a guest that PVE could delete, None if the storage was not read."""
    archives = inputs.observed.archives
    if archives is None:
        return None
    listing = archives.of(vmid, None, StorageId(storage))
    if not isinstance(listing, Known):
        return None
    backups = [backup for backup in listing.value if not backup.is_protected]
    guest = inputs.observed.guests.get(vmid)
    if guest is None:  # It may have been a VM or a container.
        return backups
    return [backup for backup in backups if backup.kind is guest.kind]


def is_shorter(
    inputs: PlanInput,
    times: Collection[datetime] | None,
    before: RetentionPolicy | None,
    after: RetentionPolicy,
) -> bool:
    """Return whether ``after`` surely deletes copies sooner than ``before``.

    ``times`` are those of the existing copies, None if they are unknown. ``before`` is None if
    there was no retention.
    """
    if after.keep.keeps_everything:
        return False
    if times is not None and len(times) == 0:
        return False
    if before is None or before.place != after.place or before.keep.keeps_everything:
        return True  # Until now, nothing was deleted in this place.

    counts = list(zip(astuple(before.keep), astuple(after.keep), strict=True))
    has_lower_count = any(new < old for old, new in counts)
    has_higher_count = any(new > old for old, new in counts)
    if _keeps_all_runs(before, after) and not has_higher_count:
        if has_lower_count:
            return True
        # With more runs in a day, the same number of last copies covers less time.
        has_more_runs = _times_of_day(after) != _times_of_day(before)
        return has_more_runs and after.keep.last > 0

    # A higher count or another schedule may make up for a lower count, so the copies decide.
    if not has_lower_count or times is None:
        return False
    zone = inputs.desired.cluster.policy.timezone
    kept_before = kept(times, before.keep, zone)
    kept_after = kept(times, after.keep, zone)
    return not kept_after.issuperset(kept_before)


def _keeps_all_runs(before: RetentionPolicy, after: RetentionPolicy) -> bool:
    """Return whether ``after`` runs on the same days as ``before``, and at all of its times."""
    # The first two fields of cron are the minute and the hour.
    has_same_days = before.cron.split()[2:] == after.cron.split()[2:]
    return has_same_days and _times_of_day(after).issuperset(_times_of_day(before))


def _times_of_day(policy: RetentionPolicy) -> set[tuple[int, int]]:
    """Return the hour and the minute of each run in a day."""
    cron = parse_cron(policy.cron)
    return set(product(cron.hours, cron.minutes))
