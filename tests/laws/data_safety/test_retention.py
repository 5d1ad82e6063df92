"""No backup goes sooner than was approved, whatever is written in the manifest or in the job."""

from dataclasses import replace
from datetime import datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st

from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit
from qlop.model.action.action import DeleteBackup
from qlop.model.archives.backup_job import policy_of_job
from qlop.model.archives.retention import Retention, RetentionPolicy, kept
from qlop.model.features.backups import BackupPolicy
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import History
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind
from qlop.model.times.schedule import parse_schedule, pve_calendar_event
from qlop.prediction import predicted_effect
from qlop.rules.builder.schedule_times import next_due
from tests import builders as b
from tests.features.backups.plan.retention.approved import approved
from tests.features.backups.plan.test_backup_jobs import JOB, OPTIONS, archive, source

RUNS = 12
COUNTS = st.sampled_from([0, 0, 1, 2, 5])
POLICIES = st.builds(
    BackupPolicy,
    storage=st.just(b.NAS),
    schedule=st.sampled_from(["02:30", "02:30", "0 2,14 * * *", "sat 03:00"]).map(parse_schedule),
    keep=st.builds(Retention, last=COUNTS, daily=COUNTS),
)


def lifetimes(times: set[datetime], policy: RetentionPolicy) -> dict[datetime, timedelta]:
    """Run a policy as PVE does, and return how long each of the backups still exists."""
    existing, now, found = set(times), b.NOW, dict.fromkeys(times, timedelta.max)
    for _ in range(RUNS):
        now = next_due(policy.schedule("UTC"), now) or now
        left = kept({*existing, now}, policy.keep, "UTC")
        found |= dict.fromkeys((existing - left) & times, now - b.NOW)
        existing = set(left)
    return found


@given(POLICIES, POLICIES, st.sets(st.integers(1, 9), max_size=4), st.data())
def test_no_backup_goes_sooner_without_an_approval(
    before: BackupPolicy, after: BackupPolicy, days: set[int], data: st.DataObject
) -> None:
    job = OPTIONS | {
        "prune-backups": before.keep.pve_text(),
        "schedule": pve_calendar_event(before.schedule.cron),
    }
    has_job, has_journal, may_write = (data.draw(st.booleans()) for _ in range(3))
    backups = tuple(archive(day, "web [qlop/v1 testland]") for day in days)
    world = source(
        *([job] if has_job else []),
        policy=after,
        archives=backups,
        lacking="" if may_write else "Sys.Modify on /",
    )
    history = approved(before.retention) if has_journal else History()
    notes, deleted = [*history.retentions.values()], set()
    for _ in range(8):
        world = replace(world, history=replace(fold(notes), is_gap_confirmed=True))
        plan = planner.plan(world)
        assert audit(world, plan) == ()
        notes += plan.journal_notes  # type: ignore[arg-type]  # all are about retentions
        for planned in plan.actions:
            world = replace(world, observed=predicted_effect.after(world.observed, planned, b.NOW))
            deleted |= (
                {planned.action.volume} if isinstance(planned.action, DeleteBackup) else set()
            )
    assert planner.plan(world).actions == ()

    keep_all = replace(before.retention, keep=Retention())
    allowed = before.retention if has_job or has_journal else keep_all
    jobs = world.observed.objects[SubjectKind.BACKUP_JOB].found
    assert isinstance(jobs, Known)
    applied = notes[-1].policy if notes else keep_all
    if JOB.object_id in jobs.value:
        applied = policy_of_job(jobs.value[JOB.object_id])
    times = {backup.taken_at for backup in backups}
    old, new = lifetimes(times, allowed), lifetimes(times, applied)
    # With another schedule, the deletion is at another time of the day or of the week.
    slack = timedelta(days=7 if allowed.cron != applied.cron else 0)
    assert [at for at in times if new[at] < old[at] and old[at] - new[at] > slack] == []
    still_kept = kept({*times, b.NOW}, allowed.keep, "UTC")
    assert not [one for one in backups if one.volume in deleted and one.taken_at in still_kept]
