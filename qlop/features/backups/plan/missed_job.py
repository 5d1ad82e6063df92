"""Find the scheduled time at which the job of PVE has missed a guest.

Each node backs up the guests that it has at that time. A guest gets no backup if a migration has
locked it, or if its node was off and the guest has left it since. PVE does not try again.
"""

from collections.abc import Mapping
from datetime import datetime, timedelta
from operator import attrgetter, itemgetter
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from qlop.features.backups.plan import job_retention
from qlop.model.action.action_id import action_name, does
from qlop.model.action.verb import Verb
from qlop.model.archives import backup_job
from qlop.model.archives.retention import Kept
from qlop.model.desired.state import DesiredService
from qlop.model.ids import StorageId
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind
from qlop.model.times.schedule import Schedule, pve_calendar_event
from qlop.rules.builder import schedule_times
from qlop.rules.builder.capacity import storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import PlanFacts, once_per_plan
from qlop.rules.data.backup_jobs import own_jobs
from qlop.rules.ownership.marks import mark_of

_CLOCK_CHANGE = timedelta(hours=2)


def finished_run(
    builder: PlanBuilder, service: DesiredService, guest: ObservedGuest
) -> tuple[Schedule, datetime] | None:
    """Return the schedule and the last time of a guest's job, if PVE will do no more for that time.

    A time from before the guest joined the job, or before the job got its schedule, is not returned.
    Otherwise a new job or a new journal would start backups of all guests at once. Nor is a time
    from before its restore: a backup of the old data would push out newer backups.
    """
    inputs, listed = builder.inputs, builder.inputs.observed.archives
    if listed is None or guest.node not in listed.idle_nodes or not inputs.observed.has_tasks:
        return None
    job = own_jobs(builder).get(backup_job.job_of(service.name).object_id)
    note = inputs.history.retentions.get(Kept.BACKUP.of(guest.vmid))
    zone = listed.zones.get(guest.node)
    if job is None or note is None or zone is None or service.backup is None:
        return None
    try:
        schedule = note.policy.schedule(ZoneInfo(zone).key)
    except ZoneInfoNotFoundError, ValueError:
        return None
    if not (
        backup_job.backs_up(job, guest.vmid)
        and job.options.get(backup_job.SCHEDULE) == pve_calendar_event(schedule.cron)
        and job.options.get(backup_job.STORAGE) == note.policy.place == service.backup.storage
    ):
        return None
    now = inputs.cluster_now
    due, following = schedule_times.last_due(schedule, now), schedule_times.next_due(schedule, now)
    if due is not None and now < (started_by := _latest_start(due, zone)):
        builder.replan_at(started_by - inputs.cluster_ahead)
        return None
    if following is not None:
        builder.replan_at(_latest_start(following, zone) - inputs.cluster_ahead)
    since = max(note.at, _added_at(builder).get(job.subject.object_id, note.at))
    made = inputs.history.reservations.get((service.name, mark_of(guest).index))
    since = max(since, made.at) if made is not None and made.at is not None else since
    return None if due is None or due < since + inputs.cluster_ahead else (schedule, due)


def leaves_room(
    builder: PlanBuilder, guest: ObservedGuest, storage: StorageId, due: datetime
) -> bool:
    """Return whether a storage still has room for the job after all missed backups are made up.

    The job deletes only after its own backup, so on a full storage it would never succeed again.
    The sizes on a backup server are from before its deduplication, and say nothing about that.
    """
    observed = builder.inputs.observed
    found = storage_on(observed, storage, guest.node)
    if found is None or not found.total_bytes or found.plugin == "pbs":
        return True
    lists = (
        job_retention.archives_of(observed, one.vmid, storage)
        for one in builder.ownership.owned.values()
        if found.shared or one.node == guest.node
    )
    newest = [
        max(one.value, key=attrgetter("taken_at"))
        for one in lists
        if isinstance(one, Known) and one.value
    ]
    missed = sum(one.size_bytes for one in newest if one.taken_at < due)
    return found.free_bytes >= missed + max((one.size_bytes for one in newest), default=0)


@once_per_plan
def _added_at(facts: PlanFacts) -> Mapping[str, datetime]:
    """Return when qlop last added each job, as far as the journal still shows it."""
    return {
        action_name(action).subject: at
        for action, at in sorted(facts.inputs.history.tried.items(), key=itemgetter(1))
        if does(action, Verb.ADD, SubjectKind.BACKUP_JOB)
    }


def _latest_start(due: datetime, zone: str) -> datetime:
    """Return when PVE has started a job at the latest.

    If daylight saving time skips or repeats the time, PVE may choose a later moment than qlop.
    """
    before, after = (
        (due + span).astimezone(ZoneInfo(zone)).utcoffset() or timedelta()
        for span in (-_CLOCK_CHANGE, _CLOCK_CHANGE)
    )
    return due + backup_job.START_MAX + abs(after - before)
