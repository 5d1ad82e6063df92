"""Risky changes get a snapshot, are watched, and are undone if the guest becomes unhealthy."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.action.action import (
    ConfigureGuest,
    CreateSnapshot,
    RebootGuest,
    ShutdownGuest,
)
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import Rollback, RollbackMode, Update
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.history.records import JournalRecord
from qlop.model.history.trial import TrialResult, TrialRole
from qlop.model.plan.plan import Plan
from qlop.model.reading import Known
from qlop.model.verdict import Converged, Hold
from qlop.rules.ownership.marks import config_of
from tests import builders as b
from tests.cycle.planner import planning, three_replicas
from tests.cycle.planner.three_replicas import AUTO, guest, judged, observed, snapshot, tried

ONE_GUEST = three_replicas.desired(three_replicas.want(1), rollback=AUTO)
TRIED = guest(1, "4", snapshots=(snapshot(),))
NEW_REVISION = "cafe0002"
UNHEALTHY, UNKNOWN = Condition.UNHEALTHY, Condition.UNKNOWN
VERIFYING, BAD = Hold.VERIFYING, Hold.REVISION_BAD


def answer(plan: Plan) -> planning.Answer:
    return planning.answer(plan, "web-1")


def results(plan: Plan) -> list[TrialResult]:
    return [judged.result for judged in plan.trial_results]


# Before the change


def test_snapshot_is_taken_right_before_the_change_takes_effect() -> None:
    plan = three_replicas.plan(ONE_GUEST, observed(guest(1)))

    assert answer(plan) == ("snapshot", "configure", "reboot")
    snap, write, reboot = plan.on_guests
    assert (write.role, dict(write.before)) == (TrialRole.WRITE, {"cores": "2"})
    assert isinstance(snap.action, CreateSnapshot)
    assert (snap.action.snapshot, snap.role, snap.prepares) == (
        "qlop-cafe0001",
        TrialRole.SNAPSHOT,
        True,
    )
    assert "qlop/v1 cluster=testland" in snap.action.description
    assert reboot.role is TrialRole.APPLY


def test_no_snapshot_is_taken_without_rollback() -> None:
    found = three_replicas.plan(three_replicas.desired(three_replicas.want(1)), observed(guest(1)))

    assert answer(found) == ("configure", "reboot")


def test_change_without_downtime_needs_no_snapshot() -> None:
    wants = three_replicas.desired(
        three_replicas.want(1, options={"cores": "2", "onboot": "1"}), rollback=AUTO
    )

    assert answer(three_replicas.plan(wants, observed(guest(1)))) == ("configure",)


def test_crashed_guest_starts_unchanged_so_that_its_change_gets_a_trial() -> None:
    assert answer(three_replicas.plan(ONE_GUEST, observed(three_replicas.stopped(1)))) == (
        "start",
    )


def test_no_snapshot_is_taken_before_the_reboot_is_approved() -> None:
    wants = three_replicas.desired(
        three_replicas.want(1, change_policy=b.DEFAULT_CHANGE_POLICY), rollback=AUTO
    )

    plan = three_replicas.plan(wants, observed(guest(1)))

    assert answer(plan) is Hold.APPROVAL


def test_no_snapshot_is_taken_while_a_budget_holds_the_reboot() -> None:
    none = Update(max_unavailable=0)
    wants = three_replicas.desired(three_replicas.want(1), rollback=AUTO, update=none)

    plan = three_replicas.plan(wants, observed(guest(1)))

    assert answer(plan) == ("configure",)
    assert planning.held(plan, "web-1").reason is Hold.BUDGET


@pytest.mark.parametrize(
    ("snapshots", "in_journal", "expected"),
    [
        pytest.param((snapshot(),), True, ("configure", "reboot"), id="recent-snapshot-is-used"),
        pytest.param(
            (snapshot(taken_at=b.NOW - timedelta(hours=2)),),
            True,
            ("delete-snapshot", "snapshot", "configure", "reboot"),
            id="old-snapshot-is-replaced",
        ),
        pytest.param(
            (snapshot(stage="prepare"),),
            True,
            ("delete-snapshot", "snapshot", "configure", "reboot"),
            id="incomplete-snapshot-is-replaced",
        ),
        pytest.param((snapshot(ours=False),), False, Hold.NO_SNAPSHOT, id="snapshot-of-a-person"),
    ],
)
def test_existing_snapshot_of_a_trial_is_used_or_replaced(
    snapshots: tuple[object, ...], *, in_journal: bool, expected: planning.Answer
) -> None:
    journal = (
        three_replicas.ended(Verb.SNAPSHOT, role=TrialRole.SNAPSHOT, snapshot="qlop-cafe0001")
        if in_journal
        else ()
    )

    assert (
        answer(three_replicas.plan(ONE_GUEST, observed(guest(1, snapshots=snapshots)), journal))
        == expected
    )


def test_risky_change_waits_while_the_health_is_unknown() -> None:
    plan = three_replicas.plan(ONE_GUEST, observed(guest(1), web1=UNKNOWN))

    assert answer(plan) is Hold.HEALTH_UNKNOWN
    assert "rollback: {mode: none}" in planning.held(plan, "web-1").remedy


def test_unhealthy_guest_is_changed_without_a_trial() -> None:
    plan = three_replicas.plan(ONE_GUEST, observed(guest(1), web1=UNHEALTHY))

    assert answer(plan) == ("configure", "reboot")
    assert all(planned.role is TrialRole.NONE for planned in plan.on_guests)


def test_risky_change_is_held_if_no_snapshot_is_possible() -> None:
    raw = guest(1)
    config = config_of(raw)
    disks = {"scsi0": b.disk(volume="nas:110/vm-110-disk-0.raw")}
    raw = replace(raw, config=planning.known(replace(config, disks=disks)))

    held = planning.held(three_replicas.plan(ONE_GUEST, observed(raw)), "web-1")

    assert held.reason is Hold.NO_SNAPSHOT
    assert "scsi0 is raw on nas (nfs), which does not support snapshots" in held.message


def test_snapshot_problems_are_noted_before_a_change() -> None:
    old = snapshot("mine", ours=False, taken_at=b.NOW - timedelta(days=100))
    many = tuple(snapshot(f"s{n}", ours=False) for n in range(20))
    fine = planning.verdict(
        three_replicas.plan(ONE_GUEST, observed(guest(1, "4", snapshots=(old,)))), "web-1"
    )
    full = planning.verdict(
        three_replicas.plan(ONE_GUEST, observed(guest(1, "4", snapshots=many))), "web-1"
    )

    assert isinstance(fine, Converged)
    assert f"old snapshots: mine of {b.NOW - timedelta(days=100):%Y-%m-%d}" in fine.note
    assert isinstance(full, Converged)
    assert "the guest already has 20 snapshots" in full.note


def test_plan_for_a_converged_guest_does_not_depend_on_free_space() -> None:
    """Otherwise each cycle would need a new plan."""
    plan = three_replicas.plan(ONE_GUEST, observed(guest(1, "4")))

    assert isinstance(planning.verdict(plan, "web-1"), Converged)
    assert not plan.needs_room


# Watch


@pytest.mark.parametrize(
    ("seconds", "condition", "expected", "expected_results"),
    [
        pytest.param(5, UNHEALTHY, VERIFYING, [], id="too-early"),
        pytest.param(60, Condition.HEALTHY, VERIFYING, [], id="healthy-during-the-watch"),
        pytest.param(60, UNKNOWN, VERIFYING, [], id="unknown-during-the-watch"),
        pytest.param(60, UNHEALTHY, VERIFYING, [TrialResult.BAD], id="unhealthy-during-the-watch"),
        pytest.param(
            300, Condition.HEALTHY, VERIFYING, [TrialResult.GOOD], id="healthy-at-the-end"
        ),
        pytest.param(300, UNKNOWN, VERIFYING, [], id="unknown-at-the-end"),
        pytest.param(300, UNHEALTHY, VERIFYING, [TrialResult.BAD], id="unhealthy-at-the-end"),
    ],
)
def test_changed_guest_is_watched_and_judged(
    seconds: int,
    condition: Condition,
    expected: planning.Answer,
    expected_results: list[TrialResult],
) -> None:
    now = b.NOW + timedelta(seconds=seconds)

    plan = three_replicas.plan(ONE_GUEST, observed(TRIED, web1=condition), tried(), now)

    assert (answer(plan), results(plan)) == (expected, expected_results)


def test_guest_that_does_not_start_after_a_change_is_judged_bad() -> None:
    down = replace(TRIED, power=Power.STOPPED)

    plan = three_replicas.plan(
        ONE_GUEST, observed(down), tried(succeeded=False), three_replicas.LATER
    )

    assert results(plan) == [TrialResult.BAD]


def test_failed_reboot_is_repeated() -> None:
    pending = guest(1, "4", pending=("cores",), snapshots=(snapshot(),))

    plan = three_replicas.plan(
        ONE_GUEST, observed(pending), tried(succeeded=False), three_replicas.LATER
    )

    assert answer(plan) == ("reboot",)


def test_watched_guest_gets_no_other_change() -> None:
    wants = three_replicas.desired(
        three_replicas.want(1, options={"cores": "4", "onboot": "1"}), rollback=AUTO
    )

    assert (
        answer(three_replicas.plan(wants, observed(TRIED), tried(), three_replicas.LATER))
        is VERIFYING
    )


def test_manifest_without_rollback_ends_the_watch() -> None:
    plan = three_replicas.plan(
        three_replicas.desired(three_replicas.want(1)),
        observed(TRIED, web1=UNHEALTHY),
        tried(),
        three_replicas.LATER,
    )

    assert results(plan) == [TrialResult.GOOD]


def test_new_change_keeps_the_values_from_before_the_trial() -> None:
    wants = three_replicas.desired(
        three_replicas.want(1, options={"cores": "3"}), rollback=AUTO, fingerprint=NEW_REVISION
    )

    plan = three_replicas.plan(
        wants, observed(TRIED, web1=UNHEALTHY), tried(), three_replicas.LATER
    )

    assert answer(plan) == ("configure", "reboot")
    assert dict(plan.on_guests[0].before) == {"cores": "2"}
    assert plan.on_guests[1].role is TrialRole.APPLY


@pytest.mark.parametrize("condition", [Condition.HEALTHY, UNHEALTHY])
def test_revision_is_not_judged_before_it_takes_effect(condition: Condition) -> None:
    wants = three_replicas.desired(three_replicas.want(1), rollback=AUTO, fingerprint=NEW_REVISION)
    written = three_replicas.ended(
        Verb.CONFIGURE, role=TrialRole.WRITE, before={"cores": "2"}, fingerprint=NEW_REVISION
    )
    pending = guest(1, "4", pending=("cores",), snapshots=(snapshot(),))

    plan = three_replicas.plan(
        wants, observed(pending, web1=condition), (*tried(), *written), three_replicas.LATER
    )

    assert (answer(plan), results(plan)) == (("reboot",), [])
    assert plan.on_guests[0].role is TrialRole.APPLY


def test_trial_continues_if_the_new_manifest_requires_no_change() -> None:
    wants = three_replicas.desired(three_replicas.want(1), rollback=AUTO, fingerprint=NEW_REVISION)

    plan = three_replicas.plan(
        wants, observed(TRIED, web1=UNHEALTHY), tried(), three_replicas.LATER
    )

    assert (answer(plan), results(plan)) == (VERIFYING, [TrialResult.BAD])


def test_only_the_snapshot_of_the_trial_is_deleted_after_it() -> None:
    both = guest(1, "4", snapshots=(snapshot(), snapshot("qlop-deadbeef"), snapshot("mine")))
    journal = (*tried(), judged(TrialResult.GOOD))

    plan = three_replicas.plan(ONE_GUEST, observed(both), journal, three_replicas.LATER)

    assert [getattr(action, "snapshot", "") for action in planning.actions(plan)] == [
        "qlop-cafe0001"
    ]
    assert planning.verbs(plan) == ("delete-snapshot",)


# Undo

BAD_JOURNAL = (*tried(), judged(TrialResult.BAD))


def test_previous_options_are_restored_with_a_reboot() -> None:
    plan = three_replicas.plan(
        ONE_GUEST, observed(TRIED, web1=UNHEALTHY), BAD_JOURNAL, three_replicas.LATER
    )

    assert answer(plan) == ("configure", "reboot")
    write = plan.on_guests[0].action
    assert isinstance(write, ConfigureGuest)
    assert (dict(write.set), write.delete, write.digest) == ({"cores": "2"}, (), "d1")
    assert all(planned.undoes for planned in plan.on_guests)


def test_undo_needs_no_approval() -> None:
    wants = three_replicas.desired(
        three_replicas.want(1, change_policy=b.DEFAULT_CHANGE_POLICY), rollback=AUTO
    )

    assert answer(
        three_replicas.plan(wants, observed(TRIED, web1=UNHEALTHY), UNDONE, three_replicas.LATER)
    ) == (
        "configure",
        "reboot",
    )


def test_option_that_was_not_set_is_deleted() -> None:
    journal = (*tried(before={"cores": ""}), judged(TrialResult.BAD))

    write = (
        three_replicas.plan(
            ONE_GUEST, observed(TRIED, web1=UNHEALTHY), journal, three_replicas.LATER
        )
        .actions[0]
        .action
    )

    assert isinstance(write, ConfigureGuest)
    assert (dict(write.set), write.delete) == ({}, ("cores",))


def test_stopped_guest_is_started_with_the_previous_options() -> None:
    down = replace(TRIED, power=Power.STOPPED)

    assert answer(
        three_replicas.plan(
            ONE_GUEST, observed(down, web1=UNHEALTHY), BAD_JOURNAL, three_replicas.LATER
        )
    ) == (
        "configure",
        "start",
    )


def test_guest_that_may_be_stopped_by_force_is_shut_down() -> None:
    wants = three_replicas.desired(three_replicas.want(1, may_stop=True), rollback=AUTO)

    plan = three_replicas.plan(
        wants, observed(TRIED, web1=UNHEALTHY), BAD_JOURNAL, three_replicas.LATER
    )

    assert isinstance(plan.on_guests[-1].action, ShutdownGuest)


def test_guest_whose_start_would_be_held_is_rebooted() -> None:
    card = b.nic(mac="BC:24:11:00:05:00")
    ours = replace(TRIED, config=Known(replace(TRIED.config.value, nics={"net0": card})))
    twin = b.guest(500, config=Known(b.config(nics=[card])))
    wants = three_replicas.desired(three_replicas.want(1, may_stop=True), rollback=AUTO)

    plan = three_replicas.plan(
        wants, observed(ours, twin, web1=UNHEALTHY), BAD_JOURNAL, three_replicas.LATER
    )

    assert isinstance(plan.on_guests[-1].action, RebootGuest)


def test_only_the_configuration_is_restored_without_a_snapshot() -> None:
    disks = three_replicas.desired(three_replicas.want(1), rollback=replace(AUTO, disks=True))

    plan = three_replicas.plan(
        disks, observed(guest(1, "4"), web1=UNHEALTHY), BAD_JOURNAL, three_replicas.LATER
    )

    assert answer(plan) == ("configure", "reboot")


UNDONE = (
    *BAD_JOURNAL,
    *three_replicas.ended(Verb.REBOOT, role=TrialRole.UNDO, at=three_replicas.LATER),
)


@pytest.mark.parametrize(
    ("minutes", "condition", "expected_results"),
    [
        pytest.param(0, Condition.HEALTHY, [], id="too-early"),
        pytest.param(1, Condition.HEALTHY, [TrialResult.RESTORED], id="restored"),
        pytest.param(1, UNHEALTHY, [], id="not-healthy-yet"),
        pytest.param(5, UNHEALTHY, [TrialResult.LOST], id="lost"),
        pytest.param(5, UNKNOWN, [TrialResult.LOST], id="still-unknown"),
    ],
)
def test_guest_is_judged_again_after_the_undo(
    minutes: int, condition: Condition, expected_results: list[TrialResult]
) -> None:
    back = guest(1, "2", snapshots=(snapshot(),))
    now = three_replicas.LATER + timedelta(minutes=minutes)

    plan = three_replicas.plan(ONE_GUEST, observed(back, web1=condition), UNDONE, now)

    assert (answer(plan), results(plan)) == (VERIFYING, expected_results)


def test_bad_revision_is_not_applied_to_any_guest() -> None:
    wants = three_replicas.desired(rollback=AUTO)
    have = observed(*(guest(n) for n in (1, 2, 3)))
    journal = (*UNDONE, judged(TrialResult.RESTORED))

    plan = three_replicas.plan(wants, have, journal, three_replicas.LATER)

    assert [planning.answer(plan, f"web-{n}") for n in (1, 2, 3)] == [BAD] * 3
    assert planning.held(plan, "web-2").message == (
        "The present version of the manifest (revision cafe0001) made web-1 unhealthy at"
        " 2026-11-24 08:00 UTC. Reason: it is unhealthy."
    )


def test_healthy_guest_with_a_bad_revision_is_not_changed() -> None:
    wants = three_replicas.desired(rollback=AUTO)
    have = observed(guest(1), guest(2, "4"), guest(3))
    journal = (*UNDONE, judged(TrialResult.RESTORED))

    assert (
        planning.answer(three_replicas.plan(wants, have, journal, three_replicas.LATER), "web-2")
        is None
    )


def test_stopped_guest_is_started_without_the_bad_revision() -> None:
    wants = three_replicas.desired(three_replicas.want(1), rollback=AUTO)
    journal = (*UNDONE, judged(TrialResult.RESTORED))

    found = three_replicas.plan(
        wants, observed(three_replicas.stopped(1)), journal, three_replicas.LATER
    )

    assert answer(found) == ("start",)
    assert planning.held(found, "web-1").reason is BAD


def test_new_revision_is_applied_after_a_bad_one() -> None:
    wants = three_replicas.desired(
        three_replicas.want(1, options={"cores": "3"}), rollback=AUTO, fingerprint=NEW_REVISION
    )
    journal = (*UNDONE, judged(TrialResult.RESTORED))

    plan = three_replicas.plan(wants, observed(guest(1)), journal, three_replicas.LATER)

    assert answer(plan) == ("snapshot", "configure", "reboot")


def test_snapshot_is_kept_if_the_undo_did_not_help() -> None:
    lost = guest(1, snapshots=(snapshot(),))
    journal = (*UNDONE, judged(TrialResult.LOST))

    plan = three_replicas.plan(
        ONE_GUEST, observed(lost, web1=UNHEALTHY), journal, three_replicas.LATER
    )

    assert answer(plan) is BAD
    assert "still not healthy" in planning.held(plan, "web-1").message


def test_pending_options_of_a_revision_that_failed_elsewhere_are_reverted() -> None:
    wants = three_replicas.desired(rollback=AUTO)
    written = three_replicas.ended(Verb.CONFIGURE, 2, role=TrialRole.WRITE, before={"cores": "2"})
    journal: tuple[JournalRecord, ...] = (*written, *UNDONE, judged(TrialResult.RESTORED))
    pending = guest(2, "4", pending=("cores",))

    first = three_replicas.plan(
        wants, observed(guest(1), pending, guest(3)), journal, three_replicas.LATER
    )
    then = three_replicas.plan(
        wants,
        observed(guest(1), pending, guest(3)),
        (*journal, judged(TrialResult.BAD, 2)),
        three_replicas.LATER,
    )

    assert results(first) == [TrialResult.BAD]
    assert planning.verbs(then, "web-2")[0] == "configure"


@pytest.mark.parametrize("power", [Power.UNKNOWN, Power.SUSPENDED])
def test_undo_waits_while_the_power_state_is_unknown(power: Power) -> None:
    away = replace(TRIED, power=power)

    assert (
        answer(three_replicas.plan(ONE_GUEST, observed(away), BAD_JOURNAL, three_replicas.LATER))
        is Hold.POWER_UNKNOWN
    )


def test_undo_reboots_a_guest_in_ha() -> None:
    managed = replace(TRIED, ha_state="started")

    assert answer(
        three_replicas.plan(ONE_GUEST, observed(managed), BAD_JOURNAL, three_replicas.LATER)
    ) == ("configure", "reboot")


def test_snapshot_includes_the_memory_if_declared() -> None:
    memory = Rollback(mode=RollbackMode.AUTO, memory=True)

    plan = three_replicas.plan(
        three_replicas.desired(three_replicas.want(1), rollback=memory), observed(guest(1))
    )

    (snap,) = (action for action in planning.actions(plan) if isinstance(action, CreateSnapshot))
    assert snap.memory


@pytest.mark.parametrize("memory", [True, False])
def test_rollback_with_memory_holds_the_change_of_a_vm_with_a_pci_device(*, memory: bool) -> None:
    plain = guest(1)
    have = plain.config.value
    have = replace(have, options={**have.options, "hostpci0": {"host": "0000:01:00"}})
    rollback = Rollback(mode=RollbackMode.AUTO, memory=memory)
    want = three_replicas.desired(three_replicas.want(1), rollback=rollback)

    plan = three_replicas.plan(want, observed(replace(plain, config=Known(have))))

    assert any(isinstance(step.action, CreateSnapshot) for step in plan.actions) is not memory
    assert ("Write rollback.memory: false" in repr(plan.verdicts)) is memory
