"""Without backup jobs, qlop makes each backup itself, and deletes only its own old ones."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit
from qlop.features.backups.plan import backups, routine_copies
from qlop.model.action import expect
from qlop.model.action.action import AddObject, BackUpGuest, DeleteBackup, OlderBackups
from qlop.model.action.action_id import action_id
from qlop.model.archives.archives import Archive
from qlop.model.features.backups import BackupMode
from qlop.model.guest.impact import Impact
from qlop.model.guest.lineage import Turn
from qlop.model.history.records import Failure, History, Repetition
from qlop.model.hold_table import STOPS_ROUTINE_CARE
from qlop.model.orders.orders import Restore
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Act, Held, Hold, held_in
from qlop.rules.builder.plan_builder import PlanBuilder
from tests import builders as b
from tests.cycle.planner import planning
from tests.cycle.planner.test_existing_guest import task
from tests.features.backups.plan.retention.approved import approved
from tests.features.backups.plan.test_backup_jobs import DAILY, OPTIONS, archive
from tests.features.backups.plan.test_backup_jobs import source as without_journal

NO_JOBS = "Sys.Modify on /"
MARK = "web [qlop/v1 testland]"
TODAY = replace(archive(0, MARK), taken_at=b.NOW - timedelta(hours=5))
POLICY = replace(DAILY, keep=replace(DAILY.keep, daily=2))


def source(*jobs, policy=DAILY, **more) -> PlanInput:
    """A service whose schedule has been in the journal for months."""
    return replace(
        without_journal(*jobs, policy=policy, **more), history=approved(policy.retention)
    )


def plan_of(plan_input: PlanInput) -> Plan:
    plan = planner.plan(plan_input)
    assert audit(plan_input, plan) == ()
    return plan


def steps(*archives: Archive, history: History | None = None) -> list[str]:
    plan_input = source(archives=archives, lacking=NO_JOBS, policy=POLICY)
    plan = plan_of(replace(plan_input, history=history or approved(POLICY.retention)))
    found = []
    for planned in plan.on_guests:
        assert isinstance(planned.action, BackUpGuest | DeleteBackup)
        is_new = isinstance(planned.action, BackUpGuest)
        found.append("back up" if is_new else planned.action.volume)  # type: ignore[union-attr]
    return found


@pytest.mark.parametrize(
    ("archives", "expected"),
    [
        pytest.param((), ["back up"], id="first"),
        pytest.param((TODAY,), [], id="made-today"),
        pytest.param((archive(3, MARK),), ["back up"], id="one-after-three-days-off"),
        pytest.param((replace(TODAY, size_bytes=0),), ["back up"], id="empty-file"),
        pytest.param((replace(TODAY, notes="by hand"),), [], id="made-by-a-person"),
        pytest.param(
            (TODAY, archive(1, MARK), archive(2, MARK), archive(3), archive(4, MARK)),
            ["nas:backup/4", "nas:backup/2"],
            id="own-old-ones-are-deleted",
        ),
        pytest.param(
            (TODAY, archive(1, MARK), replace(archive(2, MARK), is_protected=True)),
            [],
            id="protected-one-is-kept",
        ),
    ],
)
def test_backups_follow_the_schedule(archives: tuple[Archive, ...], expected: list[str]) -> None:
    assert steps(*archives) == expected


@pytest.mark.parametrize(
    ("changed", "is_backed_up"),
    [
        pytest.param({}, False, id="job-makes-the-backups"),
        pytest.param({"enabled": "0"}, True, id="job-is-disabled"),
        pytest.param({"vmid": "4711"}, True, id="guest-is-not-in-the-job"),
    ],
)
def test_job_of_pve_has_priority(
    changed: dict[str, str],
    is_backed_up: bool,  # noqa: FBT001 - a column
) -> None:
    plan_input = source({**OPTIONS, **changed}, lacking=NO_JOBS)

    assert bool(plan_of(plan_input).actions) is is_backed_up


def due_backup() -> BackUpGuest:
    (planned,) = plan_of(source(lacking=NO_JOBS)).on_guests
    assert isinstance(planned.action, BackUpGuest)
    return planned.action


def test_backup_is_not_sent_into_the_queue_of_a_node() -> None:
    plan_input = source(lacking=NO_JOBS)
    observed = replace(plan_input.observed, tasks=(task("vzdump", vmid=4711),))

    assert plan_of(replace(plan_input, observed=observed)).actions == ()


def test_deleted_backup_is_not_made_again_before_the_next_time() -> None:
    done = {action_id(due_backup()): Repetition(count=1, at=b.NOW)}

    assert steps(history=replace(approved(POLICY.retention), repetitions=done)) == []


def test_failing_backup_is_tried_three_times() -> None:
    failure = Failure(count=3, at=b.NOW - timedelta(hours=1), error="transient", message="full")
    history = replace(approved(DAILY.retention), failures={action_id(due_backup()): failure})

    plan = plan_of(replace(source(lacking=NO_JOBS), history=history))

    verdict = plan.verdicts[b.desired_guest().name].verdict
    assert isinstance(verdict, Held)
    assert verdict.reason is Hold.BACKOFF
    assert "Last error: full" in verdict.message


def test_backup_that_stops_the_guest_counts_as_downtime() -> None:
    stopping = replace(DAILY, mode=BackupMode.STOP)
    (planned,) = plan_of(planning.approved(source(lacking=NO_JOBS, policy=stopping))).on_guests

    assert planned.impact is Impact.DOWNTIME


def test_backup_does_not_wait_for_held_changes() -> None:
    plan_input = source(lacking=NO_JOBS)
    want = b.desired_guest(vmid=4711)
    desired = replace(plan_input.desired, guests={want.name: want})

    plan = plan_of(replace(plan_input, desired=desired))

    verdict = plan.verdicts[want.name].verdict
    assert isinstance(verdict, Act)
    assert verdict.held is not None
    assert [type(planned.action) for planned in plan.on_guests] == [BackUpGuest]


@pytest.mark.parametrize("reason", Hold, ids=lambda reason: reason.value)
def test_only_the_holds_in_the_table_stop_a_backup(reason: Hold) -> None:
    builder, name = PlanBuilder(source(lacking=NO_JOBS)), b.desired_guest().name
    held = Held(reason=reason, message="A change waits.")
    builder.set_verdict(name, b.WEB_VMID, held)

    routine_copies.plan_copies(builder)

    assert (name in builder.actions) is (reason not in STOPS_ROUTINE_CARE)
    assert held_in(builder.verdicts[name].verdict) == held


def test_due_backup_does_not_wait_for_the_list_of_backups() -> None:
    plan_input = source(lacking=NO_JOBS)
    unlisted = replace(plan_input.observed.archives, on_storage={b.NAS: Unknown("too slow")})
    plan_input = replace(plan_input, observed=replace(plan_input.observed, archives=unlisted))
    made = {action_id(due_backup()): Repetition(count=1, at=b.NOW)}
    done = replace(plan_input.history, repetitions=made)

    assert planning.verbs(plan_of(plan_input)) == ("back-up",)
    assert planning.verbs(plan_of(replace(plan_input, history=done))) == ()


@pytest.mark.parametrize("minutes", [0, 10])
def test_backups_go_on_while_pve_refuses_the_job(minutes):
    stopping = source(policy=replace(DAILY, mode=BackupMode.STOP))
    (job,) = plan_of(stopping).actions
    message = "Permission check failed (/storage/nas, Datastore.Allocate)"
    at = b.NOW - timedelta(minutes=minutes)
    failures = {job.id: Failure(count=1, at=at, error="denied", message=message)}

    plan = plan_of(replace(stopping, history=replace(stopping.history, failures=failures)))

    (backup,) = plan.on_guests
    assert (backup.action.mode, backup.action.older) == (BackupMode.SNAPSHOT, OlderBackups.KEEP)
    if minutes:
        assert [type(one.action) for one in plan.on_objects] == [AddObject]
    else:
        assert "modify /storage/nas " in plan.object_verdicts[job.action.subject].verdict.remedy


def test_backup_on_schedule_is_marked_for_the_history() -> None:
    (backup,) = plan_of(source(archives=(), lacking=NO_JOBS, policy=POLICY)).on_guests

    assert expect.SCHEDULED.is_in(backup)


@pytest.mark.parametrize(
    ("in_use_for", "swapped", "deleted"),
    [
        pytest.param(timedelta(days=1), None, ["nas:backup/2"], id="ordinary"),
        pytest.param(timedelta(hours=1), None, [], id="no-backup-since-an-undo"),
        pytest.param(timedelta(days=1), b.WEB_VMID, [], id="needed-for-a-swap"),
        pytest.param(
            timedelta(days=1), b.WEB_VMID + 1, ["nas:backup/2"], id="swap-of-another-guest"
        ),
    ],
)
def test_old_backup_stays_after_an_undo_and_for_a_swap(in_use_for, swapped, deleted) -> None:
    config = b.config(
        replace(b.mark(), line=(Turn(generation=0, vmid=b.WEB_VMID, since=b.NOW - in_use_for),))
    )
    guest, want = replace(b.guest(), config=Known(config)), b.desired_guest()
    archives = (archive(2, MARK), archive(1, MARK), TODAY)
    given = source(guests=(guest,), archives=archives, lacking=NO_JOBS, policy=POLICY)
    order = Restore(
        **planning.ORDER,
        service=want.service,
        index=want.index,
        volume="nas:backup/2",
        replaces=swapped,
    )
    given = planning.ordered(replace(given, history=approved(POLICY.retention)), order)

    proposal = backups.plan_backups(PlanBuilder(given), want, guest, config)

    assert [step.action.volume for step in proposal.steps] == deleted
