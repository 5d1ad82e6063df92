"""A suspended guest gets one scheduled backup a day, which interrupts nobody and deletes nothing."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.safety.consent.permissions import check_orders
from qlop.features.backups.plan import backup_status
from qlop.model.action.action import BackUpGuest, OlderBackups
from qlop.model.features.backups import BackupMode, BackupState
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.orders.active_orders import orders_of
from qlop.model.orders.orders import BackUp, Freeze, Scope, ScopeKind, Suspend
from qlop.model.times.schedule import parse_schedule
from qlop.model.verdict import held_in
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.preconditions import suspend
from tests import builders as b
from tests.features.backups.plan.test_backup_jobs import archive
from tests.features.backups.plan.test_backups import MARK, NO_JOBS, POLICY, plan_of, source

HEAD = {"id": "o", "at": b.NOW, "by": "ani", "reason": "", "until": None}
SUSPENSION = Suspend(**HEAD, scope=Scope(kind=ScopeKind.GUEST, name="web"))
ORDERS = pytest.mark.parametrize("order", [SUSPENSION, Freeze(**HEAD)], ids=["suspend", "freeze"])
HOURLY = replace(POLICY, schedule=parse_schedule("0 * * * *"))
DAILY_NOTES = "web (daily) [qlop/v1 testland]"


def made(hours, notes=DAILY_NOTES):
    return replace(archive(hours, notes), taken_at=b.NOW - timedelta(hours=hours))


def site(*archives, order=SUSPENSION, policy=HOURLY):
    given = source(archives=archives, lacking=NO_JOBS, policy=policy)
    return replace(given, orders=orders_of([order]))


def stopped(given):
    guests = {
        vmid: replace(one, power=Power.STOPPED) for vmid, one in given.observed.guests.items()
    }
    return replace(given, observed=replace(given.observed, guests=guests))


def filled(given, **sizes):
    storages = {key: replace(one, **sizes) for key, one in given.observed.storages.items()}
    return replace(given, observed=replace(given.observed, storages=storages))


def actions(given):
    return [type(planned.action) for planned in plan_of(given).on_guests]


@ORDERS
@pytest.mark.parametrize(
    ("archives", "expected"),
    [
        pytest.param((), [BackUpGuest], id="first"),
        pytest.param((made(2, MARK),), [BackUpGuest], id="after-a-usual-one"),
        pytest.param((made(23),), [], id="same-day"),
        pytest.param((made(2, "web (qlop backup)"), made(23)), [], id="after-an-ordered-one"),
        pytest.param((made(24),), [BackUpGuest], id="next-day"),
        pytest.param((made(-50),), [BackUpGuest], id="dated-in-the-future"),
        pytest.param((made(0), made(48), made(72), made(96)), [], id="old-ones-stay"),
    ],
)
def test_one_backup_is_made_each_day(order, archives, expected):
    assert actions(site(*archives, order=order)) == expected


def test_nightly_backup_that_began_late_does_not_cost_the_next_night():
    assert actions(site(made(20), policy=POLICY)) == [BackUpGuest]


def test_backup_does_not_stop_the_guest_whatever_its_mode():
    (planned,) = plan_of(site(policy=replace(HOURLY, mode=BackupMode.STOP))).on_guests

    assert planned.action.mode is BackupMode.SNAPSHOT


@pytest.mark.parametrize(
    ("sizes", "size"),
    [
        pytest.param({"total_bytes": 100, "used_bytes": 95, "plugin": "pbs"}, 1, id="nearly-full"),
        pytest.param({"total_bytes": 100, "used_bytes": 60}, 30, id="large-guest"),
    ],
)
def test_backup_waits_for_room(sizes, size):
    plan = plan_of(filled(site(replace(made(30), size_bytes=size)), **sizes))

    assert not plan.on_guests
    assert "too little room" in held_in(plan.verdicts["web"].verdict).message


def test_stopped_guest_and_copy_of_a_server_get_no_scheduled_backup():
    assert actions(stopped(site())) == []
    assert actions(site(order=replace(SUSPENSION, is_for_server_copy=True))) == []


@pytest.mark.parametrize(
    ("policy", "hours", "is_late"),
    [
        (HOURLY, 24, False),
        (HOURLY, 25, True),
        (replace(HOURLY, data_loss_max=timedelta(hours=4)), 5, True),
    ],
)
def test_backups_are_late_without_the_daily_one_or_by_the_declared_limit(policy, hours, is_late):
    given = site(made(hours), policy=policy)

    (status,) = backup_status.backups(given, plan_of(given))

    assert (status.state is BackupState.LATE) is is_late
    assert ("ani suspended" in status.message) is (policy.data_loss_max is not None)


@ORDERS
@pytest.mark.parametrize(
    ("fields", "impact", "prepare"),
    [
        pytest.param({"older": OlderBackups.BY_STORAGE}, Impact.HOT, replace, id="deletes"),
        pytest.param({"mode": BackupMode.SUSPEND}, Impact.HOT, replace, id="other-mode"),
        pytest.param({}, Impact.DISCONNECT, replace, id="pauses-a-container"),
        pytest.param({}, Impact.HOT, stopped, id="guest-is-off"),
    ],
)
def test_gate_and_audit_let_no_other_backup_pass(order, fields, impact, prepare):
    plan = plan_of(site(order=order))
    (planned,) = plan.on_guests
    other = replace(planned, action=replace(planned.action, **fields), impact=impact)
    given = prepare(site(order=order))

    codes = {finding.code for finding in check_orders(given, replace(plan, actions=(other,)))}

    assert any(code.endswith(("frozen", "suspended")) for code in codes)
    if "mode" not in fields:  # The rule of the backup has chosen the mode.
        assert suspend.hold_of(PlanBuilder(given), [other]) is not None


@ORDERS
def test_ordered_backup_of_a_stopped_guest_is_made(order):
    backup = BackUp(
        **HEAD | {"id": "b"}, service="web", index=1, name="web", storage=b.NAS, vmid=b.WEB_VMID
    )
    given = replace(stopped(site()), orders=orders_of([order, backup]))

    assert actions(given) == [BackUpGuest]
