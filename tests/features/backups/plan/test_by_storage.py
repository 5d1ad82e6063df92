"""The retention of a storage rotates qlop's own backups, and deletes more only after an answer."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.safety.audit import audit
from qlop.features.backups.plan import by_storage
from qlop.model.action.action import OlderBackups
from qlop.model.archives.backup_job import JobDefaults
from qlop.model.archives.retention import Retention, RetentionApproved, kept
from qlop.model.history.folds.fold import fold
from qlop.model.orders.active_orders import Orders
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from tests import builders as b
from tests.features.backups.plan.retention.approved import approved, with_approvals
from tests.features.backups.plan.test_backup_jobs import DAILY, archive
from tests.features.backups.plan.test_backups import MARK, NO_JOBS, plan_of, source

ROTATES, KEEPS, WAITS = OlderBackups.BY_STORAGE, OlderBackups.KEEP_OR_FAIL, Hold.BACKUPS_AT_RISK
TWO = Retention(last=2)


def own(*days):
    return tuple(archive(day, MARK) for day in days)


def foreign(*days):
    return tuple(archive(day) for day in days)


def limited(given, keep, *, removes=True):
    defaults = Known(JobDefaults(storage=b.NAS, folder="", keep=keep, removes=removes))
    observed = replace(given.observed, job_defaults={(b.PVE1, b.NAS): defaults})
    return replace(given, observed=observed)


def site(backups, keep=TWO, **more):
    return limited(source(archives=backups, lacking=NO_JOBS), keep, **more)


def result(given):
    plan = plan_of(given)
    if plan.on_guests:
        return plan.on_guests[0].action.older
    return plan.verdicts[b.desired_guest().name].verdict.reason


def recorded(given):
    """Return the input after the journal has got the notes of its plan."""
    notes = [one for one in plan_of(given).journal_notes if isinstance(one, RetentionApproved)]
    history = fold([*given.history.retentions.values(), *notes])
    return replace(given, history=replace(history, is_gap_confirmed=True))


PROTECTED = replace(archive(5), is_protected=True)
CASES = {
    "room-left": (site(own(1)), KEEPS),
    "one-own-backup": (site(own(1, 2)), ROTATES),
    "one-ordered-backup": (site((*own(1), archive(2, "web (qlop backup)"))), ROTATES),
    "two-own-backups": (site(own(1, 2, 3)), WAITS),
    "one-backup-of-a-person": (site((*own(1), *foreign(2))), WAITS),
    "history-of-an-old-job": (site(foreign(*range(1, 10))), WAITS),
    "protected-backups-do-not-count": (site((*own(1, 2), PROTECTED)), ROTATES),
    "without-the-deletion-if-pve-allows": (site(foreign(1, 2), Retention(monthly=6)), KEEPS),
    "one-backup-beyond-keep": (site(foreign(*range(1, 9)), Retention(last=8)), ROTATES),
    "history-beyond-keep": (site(foreign(*range(1, 13)), Retention(last=8)), WAITS),
    "storage-keeps-all": (site(foreign(*range(1, 10)), Retention()), KEEPS),
    "node-removes-nothing": (site(own(1, 2), removes=False), WAITS),
    "retention-unread": (source(archives=own(1, 2), lacking=NO_JOBS), KEEPS),
}


@pytest.mark.parametrize(("given", "expected"), CASES.values(), ids=CASES)
def test_scheduled_backup_pushes_out_at_most_one_of_its_own(given, expected):
    assert result(given) is expected


def test_nothing_is_deleted_if_the_backups_cannot_be_listed():
    given = site(own(1, 2))
    unlisted = replace(given.observed.archives, on_storage={b.NAS: Unknown("too slow")})

    assert result(replace(given, observed=replace(given.observed, archives=unlisted))) is KEEPS


def test_lower_keep_allows_no_deletion_before_its_approval():
    lower = replace(DAILY, keep=TWO)
    given = limited(source(archives=own(1, 2, 3, 4), lacking=NO_JOBS, policy=lower), TWO)

    assert result(replace(given, history=approved(DAILY.retention))) is WAITS


def test_backup_outside_of_the_schedule_pushes_none_out_without_an_answer():
    def older(given):
        return by_storage.older_backups(PlanBuilder(given), b.guest(), b.NAS, None, is_last=True)

    assert older(site(own(1))) is KEEPS
    assert isinstance(older(site(own(1, 2))), Held)


def test_answer_lets_only_the_last_backup_push_one_out_outside_of_the_schedule():
    def older(backups, *, is_last):
        answered = recorded(with_approvals(site(foreign(1, 2, 3))))
        builder = PlanBuilder(replace(answered, observed=site(backups).observed))
        return by_storage.older_backups(builder, b.guest(), b.NAS, None, is_last=is_last)

    assert (older(own(1), is_last=True), older(own(1, 2), is_last=True)) == (KEEPS, ROTATES)
    assert isinstance(older(own(1, 2), is_last=False), Held)


def test_answer_does_not_apply_on_a_node_that_removes_nothing():
    answered = recorded(with_approvals(site(foreign(1, 2, 3))))

    assert result(limited(answered, TWO, removes=False)) is WAITS


def test_token_that_may_keep_all_backups_is_not_asked():
    given = site(foreign(*range(1, 10)))
    objects = {
        kind: replace(listing, may_allocate={"": False, b.NAS: True})
        for kind, listing in given.observed.objects.items()
    }
    given = replace(given, observed=replace(given.observed, objects=objects))

    assert (result(given), plan_of(given).awaiting_approval) == (OlderBackups.KEEP, ())


def test_answer_covers_a_looser_retention_and_no_tighter_one():
    asked = site(foreign(*range(1, 10)), Retention(last=3))
    (request,) = plan_of(asked).awaiting_approval
    answered = recorded(with_approvals(asked))
    loosened = recorded(limited(answered, Retention(last=5)))

    assert len(request.changes) == 7
    assert (result(answered), plan_of(answered).awaiting_approval) == (ROTATES, ())
    assert (result(loosened), plan_of(loosened).awaiting_approval) == (ROTATES, ())
    for again in (
        limited(answered, TWO),
        limited(loosened, Retention(last=3)),
        replace(answered, orders=Orders()),
    ):
        assert (result(again), len(plan_of(again).awaiting_approval)) == (WAITS, 1)


@pytest.mark.parametrize(
    "keep",
    [
        Retention(last=1),
        Retention(daily=3),
        Retention(last=3, weekly=2),
        Retention(daily=7, weekly=4, monthly=3),
        Retention(weekly=2, monthly=2, yearly=1),
    ],
    ids=Retention.pve_text,
)
def test_nightly_backups_go_on_for_a_year_without_an_answer(keep):
    policy = replace(DAILY, keep=Retention())
    given = limited(source(lacking=NO_JOBS, policy=policy), keep)
    backups = []
    for day in range(400):
        now = b.NOW + timedelta(days=day)
        lists = replace(given.observed.archives, on_storage={b.NAS: Known({b.WEB_VMID: backups})})
        today = replace(given, now=now, observed=replace(given.observed, archives=lists))

        older = by_storage.older_backups(PlanBuilder(today), b.guest(), b.NAS, policy)

        assert not isinstance(older, Held), day
        backups = [*backups, archive(-day, MARK)]
        if older is ROTATES:
            left = kept([one.taken_at for one in backups], keep, "UTC")
            backups = [one for one in backups if one.taken_at in left]


UNSAFE = ["two-own-backups", "one-backup-of-a-person", "history-beyond-keep", "retention-unread"]


@pytest.mark.parametrize("case", UNSAFE)
def test_audit_refuses_a_backup_that_cuts_a_history(case):
    rotation = plan_of(site(own(1, 2)))

    assert [finding.code for finding in audit(CASES[case][0], rotation)] == ["audit-retention"]


def test_audit_refuses_an_answer_that_nobody_has_given():
    asked = site(foreign(*range(1, 10)))

    findings = audit(asked, plan_of(with_approvals(asked)))

    assert [finding.code for finding in findings] == ["audit-retention"]


def test_audit_refuses_a_tighter_retention_than_the_answer():
    answered = recorded(with_approvals(site(foreign(*range(1, 10)), Retention(last=3))))

    findings = audit(limited(answered, TWO), plan_of(answered))

    assert [finding.code for finding in findings] == ["audit-retention"]


def test_audit_refuses_a_rotation_on_a_storage_that_the_manifest_does_not_name():
    given = site(own(1, 2))
    elsewhere = source(archives=own(1, 2), lacking=NO_JOBS, policy=replace(DAILY, storage="pbs"))

    findings = audit(replace(given, desired=elsewhere.desired), plan_of(given))

    assert "audit-retention" in [finding.code for finding in findings]


def test_audit_refuses_a_rotation_for_a_service_without_backups():
    given = site(own(1, 2))

    findings = audit(replace(given, desired=b.desired(b.desired_guest())), plan_of(given))

    assert "audit-retention" in [finding.code for finding in findings]
