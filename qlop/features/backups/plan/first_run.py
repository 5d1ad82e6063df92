"""Find out whether the first declared backup of a guest is still to come."""

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from typing import Final

from qlop.features.backups.plan import job_retention, paused_container
from qlop.model.archives import archives
from qlop.model.archives.retention import Kept, RetentionApproved
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import BackupMode, BackupPolicy
from qlop.model.messages.finding import Finding, Severity
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.rules.builder import schedule_times
from qlop.rules.builder.plan_builder import PlanBuilder

_PAUSES: Final = "backup-pauses"
_FIRST_RUN: Final = timedelta(hours=6)
"""The first backups of a node are made one after another, and may take so long."""
_UNRECORDED: Final = timedelta(hours=1)
"""While the journal can't record a schedule, a first backup may begin so long after its time."""


def is_awaited(
    builder: PlanBuilder, plan: Plan, guest: ObservedGuest, policy: BackupPolicy
) -> bool:
    """Return whether qlop has made no backup of a guest on the storage, and none is overdue yet."""
    if _has_own_backup(builder, guest, policy):
        return False
    since = _recorded_since(builder, guest, policy)
    if since is None:
        return _is_recorded_in(plan.journal_notes, guest)
    due = schedule_times.last_due(policy.schedule, builder.inputs.cluster_now - _FIRST_RUN)
    return due is None or due < since


def pause_findings(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the warnings of a plan before a new volume or schedule lets PVE pause a container.

    They are no problems of the daemon, because the first backup would seem to resolve them.
    """
    for name, want in sorted(inputs.desired.guests.items()):
        verdict = plan.verdicts.get(name)
        guest = inputs.observed.guests.get(verdict.vmid) if verdict and verdict.vmid else None
        if guest is None:
            continue
        text = paused_container.new_volume_text(inputs.observed, want, guest)
        if text := text or _first_pause_text(inputs, want, guest):
            yield Finding(
                severity=Severity.WARNING, code=_PAUSES, message=text, service=want.service
            )


def _first_pause_text(inputs: PlanInput, want: DesiredGuest, guest: ObservedGuest) -> str:
    policy = inputs.desired.services[want.service].backup
    if policy is None or policy.mode is BackupMode.STOP:
        return ""
    pause = paused_container.pause_text(inputs.observed, guest, policy.storage)
    listed = job_retention.archives_of(inputs.observed, guest.vmid, policy.storage)
    backups = listed.value if isinstance(listed, Known) else ()
    if not pause or any(archives.cluster_in(backup.notes) for backup in backups):
        return ""
    return f"For each backup, {pause}. To avoid that, move the volume to LVM-thin, ZFS or Ceph."


def is_before_schedule(
    builder: PlanBuilder, guest: ObservedGuest, policy: BackupPolicy, due: datetime
) -> bool:
    """Return whether a scheduled time had passed when the guest got this schedule and storage."""
    if since := _recorded_since(builder, guest, policy):
        return due < since
    if _has_own_backup(builder, guest, policy):
        return False  # The journal was lost, and the schedule is not new.
    if _is_recorded_in(builder.journal_notes, guest):
        return True
    return due < builder.inputs.cluster_now - _UNRECORDED


def _is_recorded_in(notes: Iterable[object], guest: ObservedGuest) -> bool:
    key = Kept.BACKUP.of(guest.vmid)
    return any(isinstance(note, RetentionApproved) and key in note.keys for note in notes)


def _recorded_since(
    builder: PlanBuilder, guest: ObservedGuest, policy: BackupPolicy
) -> datetime | None:
    """Return when the journal got the schedule, by the cluster's clock. None if it has not."""
    inputs = builder.inputs
    key = Kept.BACKUP.of(guest.vmid)
    note = inputs.history.retentions.get(key)
    if note is None or note.policy.place != policy.storage:
        return None
    since = inputs.history.scheduled_since.get(key, note.at)
    if inputs.is_future(since):
        return None  # It was written with a wrong clock, and must not stop the backups.
    return since + inputs.cluster_ahead


def _has_own_backup(builder: PlanBuilder, guest: ObservedGuest, policy: BackupPolicy) -> bool:
    listed = job_retention.archives_of(builder.inputs.observed, guest.vmid, policy.storage)
    backups = listed.value if isinstance(listed, Known) else ()
    return any(archives.is_made_by_qlop(backup, builder.cluster_names) for backup in backups)
