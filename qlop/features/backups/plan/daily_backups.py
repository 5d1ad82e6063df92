"""Limit the scheduled backups of a guest that is suspended, or has lost its manifest.

They interrupt nobody, and delete no older backup. So they pile up, and one a day must suffice.
Their notes say that, which needs no journal.
"""

from collections.abc import Iterable
from datetime import datetime, timedelta
from operator import attrgetter
from zoneinfo import ZoneInfo

from qlop.features.backups.plan import by_storage, job_retention, missed_job, paused_container
from qlop.model.archives import archives
from qlop.model.archives.archives import Archive
from qlop.model.guest.guest import Power
from qlop.model.ids import StorageId
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.usage import FULL_SHARE
from qlop.model.reading import Known
from qlop.model.times.schedule import Schedule
from qlop.model.verdict import Held
from qlop.rules.builder import schedule_times
from qlop.rules.builder.capacity import storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.lost_answers import SKEW


def why_waiting(
    builder: PlanBuilder, guest: ObservedGuest, storage: StorageId, schedule: Schedule
) -> str:
    """Return why the backup for the last scheduled time waits, empty if it may be made."""
    observed = builder.inputs.observed
    due = schedule_times.last_due(schedule, builder.inputs.cluster_now)
    if due is None:
        return ""
    if guest.power is not Power.RUNNING:
        return "The guest does not run, so its scheduled backups wait."
    if pause := paused_container.pause_text(observed, guest, storage):
        return f"Scheduled backups wait: {pause}."
    listed = job_retention.archives_of(observed, guest.vmid, storage)
    if not isinstance(listed, Known):
        return f"Scheduled backups wait until storage {storage} can be listed."
    if is_enough(builder, listed.value, schedule, due):
        return "The guest has its one scheduled backup of the day."
    if not _has_room(builder, guest, storage, due):
        return f"Scheduled backups wait, because storage {storage} has too little room."
    older = by_storage.older_backups(builder, guest, storage, scheduled=None)
    return older.message if isinstance(older, Held) else ""


def is_enough(
    builder: PlanBuilder, backups: Iterable[Archive], schedule: Schedule, at: datetime
) -> bool:
    """Return whether qlop's newest backup is a daily one, and the next one comes after ``at``."""
    own = [backup for backup in backups if archives.is_made_by_qlop(backup, builder.cluster_names)]
    past = [backup for backup in own if not builder.inputs.is_future(backup.taken_at)]
    newest = max(past, key=attrgetter("taken_at"), default=None)
    if newest is None or not archives.is_daily(newest):
        return False
    # The scheduled time and the local day count. Otherwise a nightly backup could come too early.
    due = schedule_times.last_due(schedule, newest.taken_at + SKEW) or newest.taken_at
    return at < due.astimezone(ZoneInfo(schedule.zone)) + timedelta(days=1)


def _has_room(builder: PlanBuilder, guest: ObservedGuest, name: StorageId, due: datetime) -> bool:
    storage = storage_on(builder.inputs.observed, name, guest.node)
    if storage is not None and storage.used_bytes > storage.total_bytes * FULL_SHARE:
        return False
    return missed_job.leaves_room(builder, guest, name, due)
