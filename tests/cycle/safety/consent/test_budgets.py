"""The audit refuses too much downtime at once, and rollbacks that follow no failed change."""

from dataclasses import replace
from datetime import timedelta

from qlop.model.action.action import (
    ConfigureGuest,
    RebootGuest,
    RestartGuest,
    RollbackSnapshot,
    StartGuest,
)
from qlop.model.desired.change_policy import Rollback
from qlop.model.desired.site_policy import Budget
from qlop.model.features.software import OsUpdates
from qlop.model.guest.guest import Power
from qlop.model.guest.guest_run import RunKind
from qlop.model.guest.health import Condition, Health
from qlop.model.guest.impact import Impact
from qlop.model.history.trial import LATE, PROMPT, RunOnTrial, TrialRole
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import ObservedSnapshot
from qlop.model.orders.orders import EVERYTHING, NEVER, Approve, BreakGlass, Restart
from qlop.model.reading import Known
from tests import builders as b
from tests.cycle.planner.three_replicas import boot_task, pools, snapshot
from tests.cycle.safety.cases import (
    OFF,
    SECOND,
    UNREAD,
    WEB,
    A,
    B,
    C,
    Case,
    D,
    assert_refusals,
    mark,
    on_trial,
    order,
    step,
    vm,
    want,
)
from tests.cycle.safety.consent.test_orders import key_of

DB = vm(B, service="db")
WEB_2 = vm(C, index=2)
BOTH = Case(
    steps=[step(RebootGuest), step(RebootGuest, B, service="db")],
    guests=[vm(), DB],
    wants=[want(), want("db")],
)
ONE_OF_TWO = Case(steps=[step(RebootGuest)], guests=[vm(), WEB_2], wants=[want(), want(index=2)])
IN_CLUSTER, ON_NODE = {"budget": Budget(cluster=1)}, {"budget": Budget(node=1, cluster=2)}
DOWN = [vm(), replace(WEB_2, power=OFF)]


def health(condition):
    return {"health": {C: Health(condition=condition, since=b.NOW, message="")}}


def test_downtime_stays_within_the_budgets():
    assert_refusals(
        one_of_each_service=BOTH.but("turn"),
        two_turns=BOTH.but(policy={"budget": Budget(cluster=2)}),
        one_is_down=BOTH.but(observed={"health": {B: health(Condition.UNHEALTHY)["health"][C]}}),
        two_in_the_cluster=BOTH.but("budget budget turn", policy=IN_CLUSTER),
        two_on_a_node=BOTH.but("budget budget", policy=ON_NODE),
        one_on_each_node=BOTH.but(policy=ON_NODE, guests=[vm(), replace(DB, node=b.PVE2)]),
        other_is_healthy=ONE_OF_TWO.but(observed=health(Condition.HEALTHY)),
        other_is_unhealthy=ONE_OF_TWO.but("budget", observed=health(Condition.UNHEALTHY)),
        other_is_stopped=ONE_OF_TWO.but("budget", guests=DOWN),
        other_should_be_stopped=ONE_OF_TWO.but(
            guests=DOWN, wants=[want(), want(index=2, power=OFF)]
        ),
        other_is_a_copy=ONE_OF_TWO.but("budget", guests=[vm(), vm(C, owner=mark(D, index=2))]),
        other_is_unread=ONE_OF_TWO.but("budget", guests=[vm(), b.guest(C, config=UNREAD)]),
        successor_stays_up=ONE_OF_TWO.but(guests=[*DOWN, vm(B, generation=1)]),
    )


def with_snapshots(**ours):
    found = (
        ObservedSnapshot(name=name, taken_at=b.NOW, ours=one, with_memory=False)
        for name, one in ours.items()
    )
    return [replace(vm(), snapshots=Known(tuple(found)))]


def after_run(kind):
    return on_trial(
        failed=True, snapshot="before", run=RunOnTrial(kind=kind, id="r", ends_by=b.NOW)
    )


NEVER_WORKED = Health(condition=Condition.UNHEALTHY, since=b.NOW, may_have_worked_at=b.NOW)
ROLLBACK = Case(
    steps=[step(RollbackSnapshot, snapshot="before", impact=Impact.DATA_LOSS)],
    guests=with_snapshots(before=True, by_hand=False),
    service={"rollback": Rollback(disks=True)},
    history=on_trial(failed=True, snapshot="before", applied_at=b.NOW),
    observed={"health": {A: NEVER_WORKED}, "tasks": (boot_task(A),)},
)
APPROVED = ROLLBACK.but(orders=[order(Approve, action=f"RollbackSnapshot-{A}", at=b.NOW)])
UPDATE = APPROVED.but(history=after_run(RunKind.UPDATE))


def test_disks_of_a_guest_that_may_have_worked_need_an_approval():
    def worked_at(at):
        return {**ROLLBACK.observed, "health": {A: replace(NEVER_WORKED, may_have_worked_at=at)}}

    later = b.NOW + timedelta(seconds=1)
    assert_refusals(
        never_worked=ROLLBACK,
        passed_a_check=ROLLBACK.but("consent", observed=worked_at(later)),
        never_down=ROLLBACK.but("consent", observed={**ROLLBACK.observed, "tasks": ()}),
        not_known=ROLLBACK.but("consent", observed=worked_at(None)),
        approved=APPROVED.but(observed=worked_at(later)),
        off_without_a_failed_start=ROLLBACK.but(
            "consent", guests=[replace(ROLLBACK.guests[0], power=OFF)]
        ),
        after_a_run=ROLLBACK.but("consent", history=after_run(RunKind.PROVISION)),
    )


def test_no_approval_allows_a_rollback_on_a_pool_that_may_be_full():
    def on(plugin, pools=None, used=0, snapshots=()):
        storage = ObservedStorage(
            storage="local-lvm",
            node=b.PVE1,
            shared=False,
            active=True,
            content=frozenset(),
            plugin=plugin,
            total_bytes=100,
            used_bytes=used,
        )
        listed = Known((*ROLLBACK.guests[0].snapshots.value, *snapshots))
        return {
            "guests": [
                replace(vm(disks=[b.disk(volume="local-lvm:vm-1-disk-0")]), snapshots=listed)
            ],
            "observed": {"storages": {("local-lvm", b.PVE1): storage}, "thin_pools": pools or {}},
        }

    newer = snapshot("newer", taken_at=b.NOW + timedelta(seconds=1))
    assert_refusals(
        has_room=APPROVED.but(**on("lvmthin", pools(89, 69), snapshots=[newer])),
        data=APPROVED.but("data-loss", **on("lvmthin", pools(data=90))),
        metadata=APPROVED.but("data-loss", **on("lvmthin", pools(metadata=70))),
        unread=APPROVED.but("data-loss", **on("lvmthin")),
        zfs=APPROVED.but(**on("zfspool", used=89)),
        snapshot_without_a_time=APPROVED.but(
            "data-loss", **on("zfspool", snapshots=[replace(newer, name="before", taken_at=None)])
        ),
        other_snapshot_without_a_time=APPROVED.but(
            "data-loss", **on("zfspool", snapshots=[replace(newer, taken_at=None)])
        ),
        full_zfs=APPROVED.but("data-loss", **on("zfspool", used=90)),
        newer_snapshot=APPROVED.but("data-loss", **on("zfspool", snapshots=[newer])),
    )


def test_late_rollback_needs_an_approval_from_after_the_verdict():
    def trial(**more):
        return on_trial(failed=True, snapshot="before", applied_at=b.NOW, **more)

    def after(minutes):
        return {"now": b.NOW + timedelta(minutes=minutes)}

    def approval(**more):
        return [order(Approve, action=f"RollbackSnapshot-{A}", **more)]

    prompt = ROLLBACK.but(history=trial())
    broken = prompt.but(guests=[replace(prompt.guests[0], power=OFF)], source=after(3))
    works = prompt.but("consent", source=after(3), observed={})
    reboot = works.but("consent", steps=[step(RebootGuest, role=TrialRole.UNDO)])
    old = ObservedSnapshot(
        name="before", taken_at=b.NOW - timedelta(days=3), ours=True, with_memory=False
    )
    assert_refusals(
        prompt=prompt,
        no_check_fails=prompt.but("consent", observed={}),
        stopped_since=broken.but("consent"),
        works_again=works,
        watch_is_long_over=broken.but("consent", source=after(30)),
        old_snapshot=prompt.but("consent", guests=[replace(vm(), snapshots=Known((old,)))]),
        approved=works.but(orders=approval(at=b.NOW)),
        approved_before_the_verdict=works.but("consent", orders=approval()),
        refused=works.but("consent", orders=approval(at=b.NOW, since=NEVER)),
        emergency=works.but("consent", orders=[order(BreakGlass, scope=EVERYTHING)]),
        without_disks=reboot,
        next_step=reboot.but(history=trial(undone_at=after(2)["now"])),
        disks_are_no_next_step=works.but("consent", history=trial(undone_at=after(2)["now"])),
    )


def test_only_a_failed_change_is_rolled_back():
    assert_refusals(
        failed_change=ROLLBACK,
        manifest_does_not_ask=ROLLBACK.but("data-loss", service={}),
        no_manifest=ROLLBACK.but("data-loss", wants=[]),
        no_trial=ROLLBACK.but("data-loss", history={}),
        change_did_not_fail=ROLLBACK.but("data-loss", history=on_trial(snapshot="before")),
        snapshot_of_another_change=APPROVED.but(
            "data-loss", history=on_trial(failed=True, snapshot="older")
        ),
        snapshot_of_a_person=ROLLBACK.but(
            "not-ours", guests=with_snapshots(before=False, older=True)
        ),
        snapshot_is_gone=APPROVED.but("not-ours", guests=with_snapshots()),
        snapshots_are_unread=APPROVED.but("not-ours", guests=[replace(vm(), snapshots=UNREAD)]),
        guest_is_gone=ROLLBACK.but("not-ours not-ours", guests=[]),
        failed_provisioning=APPROVED.but(history=after_run(RunKind.PROVISION)),
        update_rolls_back=UPDATE.but(
            service={"os_updates": OsUpdates(windows=(), rolls_back=True)}
        ),
        update_does_not_roll_back=UPDATE.but(
            "data-loss", service={**ROLLBACK.service, "os_updates": OsUpdates(windows=())}
        ),
        updates_are_not_declared=UPDATE.but("data-loss"),
        after_another_action=ROLLBACK.but(
            "data-loss", steps=[step(ConfigureGuest), *ROLLBACK.steps], history={}
        ),
    )


def test_disks_go_back_unasked_only_after_a_prompt_and_failed_boot():
    def started(exit_status, at=b.NOW, vmid=A):
        return {"tasks": (replace(boot_task(vmid, at), verb="qmstart", exit_status=exit_status),)}

    def applied(at=b.NOW, **more):
        trial = ROLLBACK.history["trials"][WEB]
        return {"trials": {WEB: replace(trial, applied_at=at, **more)}}

    off = ROLLBACK.but(guests=[replace(ROLLBACK.guests[0], power=OFF)])
    late = b.NOW + PROMPT + SECOND
    with_disk = replace(vm(disks=["scsi0"]), snapshots=ROLLBACK.guests[0].snapshots)
    assert_refusals(
        start_failed=off.but(observed=started("error")),
        start_succeeded=off.but("consent", observed=started("WARNINGS: 1")),
        start_failed_much_later=off.but("consent", observed=started("error", late)),
        start_failed_before=off.but("consent", observed=started("error", b.NOW - SECOND)),
        start_of_another_guest=off.but("consent", observed=started("error", vmid=B)),
        applied_promptly=ROLLBACK.but(history=applied(b.NOW + PROMPT)),
        applied_much_later=ROLLBACK.but("consent", history=applied(late)),
        not_applied=ROLLBACK.but("consent", history=applied(None)),
        reboot_failed=ROLLBACK.but("consent", history=applied(failed=True)),
        undone_except_for_the_disks=ROLLBACK.but("consent", history=applied(undone_at=b.NOW)),
        paused=ROLLBACK.but("consent", guests=[replace(ROLLBACK.guests[0], power=Power.PAUSED)]),
        unread_guest=APPROVED.but("not-ours", guests=[replace(with_disk, config=UNREAD)]),
        unknown_storage=APPROVED.but("data-loss", guests=[with_disk]),
    )


def test_delayed_undo_goes_on_unasked_only_while_the_same_failure_lasts():
    def undo(action, **more):
        return step(action, role=TrialRole.UNDO, **more)

    delayed = ROLLBACK.but(steps=[undo(RebootGuest, id="1")], source={"now": b.NOW + PROMPT})
    works = delayed.but("consent", observed={})
    begun = delayed.but(history=on_trial(failed=True, applied_at=b.NOW, undone_at=b.NOW))
    fails_anew = {"health": {A: replace(NEVER_WORKED, since=b.NOW + SECOND)}}
    end = b.NOW + Rollback().watch + LATE
    write = works.but("consent", steps=[undo(ConfigureGuest, set={"cores": "1"})])
    pending = replace(vm().config.value, pending=frozenset({"cores"}))
    assert_refusals(
        still_fails=delayed,
        disks=delayed.but("consent", steps=ROLLBACK.steps),
        works=works,
        just_in_time=works.but(source={"now": b.NOW + PROMPT - SECOND}),
        fails_anew=delayed.but("consent", observed=fails_anew),
        stopped=delayed.but("consent", guests=[vm(A, OFF)]),
        begun_and_fails_anew=begun.but(observed=fails_anew),
        begun_and_stopped=begun.but(guests=[vm(A, OFF)], observed={}),
        begun_and_works=begun.but("consent", observed={}),
        begun_long_ago=begun.but(source={"now": end}),
        watch_is_just_over=delayed.but(source={"now": end - SECOND}),
        watch_is_long_over=delayed.but("consent", source={"now": end}),
        run_is_long_over=delayed.but(
            "consent", source={"now": end}, history=after_run(RunKind.PROVISION)
        ),
        start=works.but(steps=[undo(StartGuest)]),
        write=write,
        write_of_a_pending_value=write.but(guests=[b.guest(config=pending)]),
        step_after_an_approved_one=works.but(
            steps=[*works.steps, *write.steps], orders=[order(Approve, action="1", at=b.NOW)]
        ),
    )


def test_ordered_restart_exceeds_a_budget_only_with_an_approval():
    restart = ONE_OF_TWO.but(
        "budget",
        steps=[step(RestartGuest, order="r")],
        guests=DOWN,
        orders=[order(Restart, id="r", vmid=A)],
    )
    approval = order(Approve, action=key_of(restart))
    assert_refusals(ordered=restart, approved=restart.but(orders=[*restart.orders, approval]))
