"""The backup that a restore test has proven is protected until a newer one is proven as well."""

from dataclasses import replace

import pytest

from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit
from qlop.features.backups.plan import backup_list, proven_backup
from qlop.model.action.action import ProtectBackup
from qlop.model.archives.archives import Archive
from qlop.model.features.restore_tests import RESULTS_MAX, CopyProof, RestoreTested, TestResult
from qlop.model.guest.guest import Power
from qlop.model.guest.health import CheckState, Condition, TcpCheck, health_of
from qlop.model.history.folds.restore_tests import CopyFold
from qlop.model.history.records import History
from qlop.model.ids import GuestName, VmId
from qlop.model.plan.plan import Plan, PlanInput
from qlop.rules.builder.plan_builder import PlanBuilder
from tests import builders as b
from tests.features.backups.plan.test_backup_jobs import OPTIONS, archive, source

REPLICA = (b.WEB, 1)
NEW, OLD = archive(1), archive(8)


def protected(backup: Archive) -> Archive:
    return replace(backup, is_protected=True)


def judged(backup: Archive, result: TestResult, proof: CopyProof | None = None) -> RestoreTested:
    return RestoreTested(
        at=b.NOW,
        service=b.WEB,
        index=1,
        vmid=VmId(9900),
        name=GuestName("web"),
        run="x",
        backup=backup.volume,
        taken_at=backup.taken_at,
        begun_at=b.NOW,
        result=result,
        proof=proof,
    )


@pytest.mark.parametrize(
    ("archives", "proven", "by_qlop", "expected"),
    [
        pytest.param((NEW,), "", (), [], id="nothing-proven"),
        pytest.param((NEW,), NEW.volume, (), ["+nas:backup/1"], id="proven"),
        pytest.param((protected(NEW),), NEW.volume, (NEW.volume,), [], id="protected"),
        pytest.param(
            (protected(OLD), NEW),
            NEW.volume,
            (OLD.volume,),
            ["+nas:backup/1", "-nas:backup/8"],
            id="next-one-proven",
        ),
        pytest.param(
            (protected(OLD), protected(NEW)), NEW.volume, (), [], id="protected-by-a-person"
        ),
        pytest.param(
            (protected(OLD),), NEW.volume, (OLD.volume,), [], id="proven-one-was-deleted"
        ),
    ],
)
def test_proven_backup_is_protected(
    archives: tuple[Archive, ...], proven: str, by_qlop: tuple[str, ...], expected: list[str]
) -> None:
    tests: tuple[RestoreTested, ...] = (
        judged(OLD, TestResult.PASSED),
        judged(NEW, TestResult.FAILED),
    )
    if proven == NEW.volume:
        tests = (judged(NEW, TestResult.PASSED), *tests)
    history = History(
        restore_tests={REPLICA: tests if proven else ()},
        protected_backups={REPLICA: frozenset(by_qlop)},
    )
    plan_input = replace(source(OPTIONS, archives=archives), history=history)
    plan = planner.plan(plan_input)

    assert audit(plan_input, plan) == ()
    actions = [planned.action for planned in plan.on_guests]
    assert all(isinstance(action, ProtectBackup) for action in actions)
    assert [
        f"{'+' if action.protected else '-'}{action.volume}"
        for action in actions
        if isinstance(action, ProtectBackup)
    ] == expected


START = CopyProof()
PAGE = CopyProof(facts=("page",))
APP = CopyProof(facts=("page", "app"), has_application=True)
MAIL = CopyProof(facts=("mail",), has_application=True)
BOTH = CopyProof(facts=("page", "app", "mail"), has_application=True)
PROTECT, RELEASE = "+nas:backup/1", "-nas:backup/8"


def after_tests(
    old: CopyProof | None, new: CopyProof | None, archives: tuple[Archive, ...] = ()
) -> PlanInput:
    """Return a guest with two passed tests. qlop has protected the older backup."""
    tests = judged(OLD, TestResult.PASSED, old), judged(NEW, TestResult.PASSED, new)
    history = History(
        restore_tests={REPLICA: tests}, protected_backups={REPLICA: frozenset({OLD.volume})}
    )
    return replace(source(OPTIONS, archives=archives or (protected(OLD), NEW)), history=history)


def changes(plan: Plan) -> list[str]:
    actions = (planned.action for planned in plan.on_guests)
    return [
        f"{'+' if action.protected else '-'}{action.volume}"
        for action in actions
        if isinstance(action, ProtectBackup)
    ]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        pytest.param(APP, APP, [PROTECT, RELEASE], id="same-checks"),
        pytest.param(APP, BOTH, [PROTECT, RELEASE], id="check-added"),
        pytest.param(START, START, [PROTECT], id="never-had-checks"),
        pytest.param(PAGE, PAGE, [PROTECT], id="start-page-may-hide-a-dead-application"),
        pytest.param(PAGE, APP, [PROTECT, RELEASE], id="application-behind-the-page-answers"),
        pytest.param(APP, START, [], id="all-checks-removed"),
        pytest.param(APP, PAGE, [], id="only-the-start-page-answers"),
        pytest.param(BOTH, MAIL, [PROTECT], id="one-check-removed"),
        pytest.param(None, APP, [PROTECT, RELEASE], id="application-after-an-old-release"),
        pytest.param(None, START, [PROTECT], id="old-release-may-have-asked-a-removed-check"),
        pytest.param(APP, None, [], id="old-release-takes-no-protection"),
    ],
)
def test_protection_moves_only_to_a_backup_that_is_proven_as_well(
    old: CopyProof | None, new: CopyProof | None, expected: list[str]
) -> None:
    inputs = after_tests(old, new)
    plan = planner.plan(inputs)

    assert (changes(plan), audit(inputs, plan)) == (expected, ())


@pytest.mark.parametrize("archives", [(OLD, NEW), (NEW,)], ids=["unprotected", "deleted"])
def test_weaker_backup_is_protected_after_a_person_gave_up_the_better_one(archives) -> None:
    assert changes(planner.plan(after_tests(APP, START, archives))) == [PROTECT]


@pytest.mark.parametrize(("old", "new"), [(APP, START), (BOTH, MAIL), (None, PAGE)])
def test_audit_refuses_to_release_the_better_backup(old: CopyProof | None, new: CopyProof) -> None:
    plan = planner.plan(after_tests(APP, APP))

    assert [finding.code for finding in audit(after_tests(old, new), plan)] == [
        "audit-best-backup"
    ]


@pytest.mark.parametrize(
    ("condition", "power", "is_released"),
    [
        (Condition.HEALTHY, Power.RUNNING, True),
        (Condition.UNHEALTHY, Power.RUNNING, False),
        (Condition.UNKNOWN, Power.RUNNING, False),
        (Condition.UNKNOWN, Power.STOPPED, True),
    ],
)
def test_doubtful_test_ends_no_protection_while_the_guest_fails(condition, power, is_released):
    between = archive(4)
    inputs = after_tests(PAGE, PAGE, (protected(OLD), protected(between), protected(NEW)))
    first, newest = inputs.history.restore_tests[REPLICA]
    history = History(
        restore_tests={REPLICA: (first, judged(between, TestResult.PASSED, PAGE), newest)},
        protected_backups={REPLICA: frozenset({OLD.volume, between.volume})},
    )
    service = replace(inputs.desired.services[b.WEB], reported_checks=(TcpCheck(port=5432),))
    health = health_of((CheckState(check="tcp :5432", condition=condition, since=b.NOW),))
    inputs = replace(
        inputs,
        history=history,
        desired=replace(inputs.desired, services={b.WEB: service}),
        observed=replace(inputs.observed, reported_health={b.WEB_VMID: health}),
    )
    (want,) = inputs.desired.guests.values()
    guest = inputs.observed.guests[b.WEB_VMID]

    released = proven_backup.replaceable(PlanBuilder(inputs), replace(want, power=power), guest)

    assert released == ({between.volume} if is_released else set())


def test_without_an_application_the_first_and_the_newest_backup_stay_protected() -> None:
    between = archive(4)
    inputs = after_tests(PAGE, PAGE, (protected(OLD), protected(between), NEW))
    first, newest = inputs.history.restore_tests[REPLICA]
    history = History(
        restore_tests={REPLICA: (first, judged(between, TestResult.PASSED, PAGE), newest)},
        protected_backups={REPLICA: frozenset({OLD.volume, between.volume})},
    )

    plan = planner.plan(replace(inputs, history=history))

    assert changes(plan) == [PROTECT, f"-{between.volume}"]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (APP, APP, []),
        (APP, MAIL, ["no newer backup has passed the same checks"]),
        (PAGE, PAGE, ["no newer test has proven the application"]),
    ],
)
def test_list_of_backups_says_why_an_older_one_is_protected(old, new, expected) -> None:
    inputs = after_tests(old, new)
    (want,) = inputs.desired.guests.values()

    listed = backup_list.backups_of(inputs, planner.plan(inputs), want).backups

    assert [backup.why_protected for backup in listed if backup.why_protected] == expected


def test_proof_of_a_protected_backup_outlasts_many_later_tests() -> None:
    fold, best = CopyFold(), judged(OLD, TestResult.PASSED, APP)
    later = [judged(NEW, TestResult.PASSED, START)] * (RESULTS_MAX + 5)

    for test in (best, *later):
        fold.note(test, {OLD.volume})

    assert fold.results[REPLICA] == (best, *later[:RESULTS_MAX])
