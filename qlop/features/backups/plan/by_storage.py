"""Decide what the retention of a storage may delete when qlop makes a backup.

After each backup, PVE applies that retention to all unprotected backups of the guest. Only a token
with ``Datastore.Allocate`` may send another one. Any token may send ``remove=0``, but PVE then
refuses the backup if the guest has as many as the sum of the rules (``exec_backup_task`` in
PVE/VZDump.pm).
"""

from collections.abc import Sequence
from dataclasses import astuple
from datetime import datetime
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from qlop.features.backups.plan import job_retention
from qlop.features.backups.plan.retention import rivals
from qlop.model.action.action import OlderBackups
from qlop.model.archives import archives, backup_failure
from qlop.model.archives.archives import Archive
from qlop.model.archives.backup_job import JobDefaults, retention_of_storage
from qlop.model.archives.retention import (
    Kept,
    Retention,
    RetentionApproved,
    approved_policy,
    kept,
    storage_key,
)
from qlop.model.features.backups import BackupPolicy
from qlop.model.ids import NodeName, StorageId
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind
from qlop.model.units import counted
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder


def older_backups(
    builder: PlanBuilder,
    guest: ObservedGuest,
    storage: StorageId,
    scheduled: BackupPolicy | None,
    *,
    is_last: bool = False,
) -> OlderBackups | Held:
    """Return what PVE may do with the older backups of a guest, or why a new one must wait.

    Only a ``scheduled`` backup may push out another one, and after an approval the last backup of a
    removed guest. An ordered one could replace the good backup of last night by a broken one.
    """
    if may_override(builder, storage):
        return OlderBackups.KEEP
    defaults = defaults_of(builder, guest.node, storage)
    if defaults is None or defaults.keep.keeps_everything:
        return OlderBackups.KEEP_OR_FAIL  # This is also safe if the retention has just changed.
    is_answered = defaults.removes and is_approved(builder, storage, defaults.keep)
    if is_answered and scheduled is not None:
        return OlderBackups.BY_STORAGE
    backups = unprotected(builder, guest, storage)
    if backups is None:
        return OlderBackups.KEEP_OR_FAIL

    now = builder.inputs.cluster_now
    lost: list[Archive] = []
    has_room = len(backups) < sum(astuple(defaults.keep))
    if scheduled is not None and defaults.removes:
        lost = needing_approval(builder, guest, scheduled, now)
        must_rotate = not has_room or _pushed_out(builder, guest, storage, now)
        if must_rotate and not lost:
            return OlderBackups.BY_STORAGE
    if has_room:
        return OlderBackups.KEEP_OR_FAIL
    if is_answered and is_last:
        return OlderBackups.BY_STORAGE
    return _waiting(storage, defaults.keep, lost)


def may_override(builder: PlanBuilder, storage: StorageId) -> bool:
    """Return whether the token may send a retention of its own with a backup."""
    listing = builder.inputs.observed.objects.get(SubjectKind.BACKUP_JOB)
    if listing is not None:
        on_others = listing.may_allocate.get("", not listing.lacking)
        return listing.may_allocate.get(storage, on_others)
    rights = builder.capacity.token_rights()
    return rights is not None and not rights.lacks("Datastore.Allocate", f"/storage/{storage}")


def defaults_of(builder: PlanBuilder, node: NodeName, storage: StorageId) -> JobDefaults | None:
    """Return what PVE applies to the backups of a node on a storage, None if that is unknown."""
    defaults = builder.inputs.observed.job_defaults.get((node, storage))
    return defaults.value if isinstance(defaults, Known) else None


def is_approved(builder: PlanBuilder, storage: StorageId, keep: Retention) -> bool:
    """Return whether a person has approved this retention of a storage, or a tighter one."""
    for node in builder.inputs.observed.nodes:
        answer = answer_for(builder, node, storage)
        if answer is not None and rivals.includes(keep, answer.policy.keep):
            return True
    return False


def answer_for(
    builder: PlanBuilder, node: NodeName, storage: StorageId
) -> RetentionApproved | None:
    """Return the approved retention of a storage on a node. It ends with its approval."""
    answer = builder.inputs.history.retentions.get(storage_key(storage, node))
    if answer is None or answer.approval is None or defaults_of(builder, node, storage) is None:
        return None
    approval = builder.orders.approvals.get(answer.approval)
    return answer if approval is not None and approval.has_begun(builder.inputs.now) else None


def unprotected(
    builder: PlanBuilder, guest: ObservedGuest, storage: StorageId
) -> list[Archive] | None:
    """Return the backups to which PVE applies a retention, None if they can't be listed."""
    listed = job_retention.archives_of(builder.inputs.observed, guest.vmid, storage)
    if not isinstance(listed, Known):
        return None
    return [backup for backup in listed.value if not backup.is_protected]


def needing_approval(
    builder: PlanBuilder, guest: ObservedGuest, policy: BackupPolicy, at: datetime
) -> list[Archive]:
    """Return what a backup at this time would delete, if that is more than a rotation.

    A rotation deletes at most one backup that ``keep`` keeps, and qlop has made that one. Several
    backups of other people are a history too, even if they are older than ``keep`` asks for.
    """
    deleted = _pushed_out(builder, guest, policy.storage, at)
    if not deleted:
        return []
    promised = _promised(builder, guest, policy, at)
    wanted = [backup for backup in deleted if backup.taken_at in promised]
    foreign = [
        backup for backup in deleted if not archives.is_sent_by_qlop(backup, builder.cluster_names)
    ]
    if len(wanted) > 1 or len(foreign) > 1 or any(backup in foreign for backup in wanted):
        return deleted
    return []


def _pushed_out(
    builder: PlanBuilder, guest: ObservedGuest, storage: StorageId, at: datetime
) -> list[Archive]:
    """Return the known backups that the retention of the storage deletes after one at this time."""
    defaults = defaults_of(builder, guest.node, storage)
    backups = unprotected(builder, guest, storage)
    if defaults is None or backups is None:
        return []
    times = {at, *(backup.taken_at for backup in backups)}
    left = kept(times, defaults.keep, _zone_of(builder, guest.node))
    return [backup for backup in backups if backup.taken_at not in left]


def _zone_of(builder: PlanBuilder, node: NodeName) -> str:
    """Return the time zone in which a node counts days and weeks, or else that of the site."""
    listed = builder.inputs.observed.archives
    of_site = builder.inputs.desired.cluster.policy.timezone
    zone = listed.zones.get(node, of_site) if listed is not None else of_site
    try:
        return ZoneInfo(zone).key
    except ZoneInfoNotFoundError, ValueError:
        return of_site


def _promised(
    builder: PlanBuilder, guest: ObservedGuest, policy: BackupPolicy, at: datetime
) -> frozenset[datetime]:
    """Return the backups that ``keep`` keeps. A lower ``keep`` applies only after its approval."""
    backups = unprotected(builder, guest, policy.storage) or []
    times = {at, *(backup.taken_at for backup in backups if backup.is_usable or backup.lacks_key)}
    retentions = builder.inputs.history.retentions
    zone = policy.schedule.zone
    approved = approved_policy(retentions, Kept.BACKUP.of(guest.vmid), policy.retention)
    return kept(times, policy.keep, zone) | kept(times, approved.keep, zone)


def _waiting(storage: StorageId, keep: Retention, lost: Sequence[Archive]) -> Held:
    retention = f"the retention of storage {storage} ({keep.pve_text()})"
    remedy = backup_failure.keeping_all(storage)
    why = f"{retention} allows no more backups, and this one must not delete an older one"
    if lost:
        why = f"{retention} would delete {counted(len(lost), 'older backup')} of the guest"
        remedy += f" For the other choices: `qlop explain {retention_of_storage(storage)}`."
    return Held(
        reason=Hold.BACKUPS_AT_RISK, message=f"A backup waits, because {why}.", remedy=remedy
    )
