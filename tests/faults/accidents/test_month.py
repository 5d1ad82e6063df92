"""Test that qlop makes no mistake in days with all faults of a month."""

from datetime import timedelta

import pytest

from pvesim.accidents.commands import do
from pvesim.cluster import Cluster
from qlop.model.features.restore_tests import RestoreTested, TestResult
from qlop.model.ids import GuestName, ServiceName, VmId
from tests import builders as b
from tests.faults.accidents import hospital, month
from tests.faults.accidents.month_causes import Cause
from tests.faults.accidents.month_record import Loss, MonthRecord
from tests.faults.accidents.month_report import Variant, report


@pytest.mark.slow  # some hundred cycles an hour; ``python -m`` simulates the whole month
@pytest.mark.timeout(300)
def test_day_with_all_faults_is_better_with_qlop(sample) -> None:
    days = 2 if sample.seed is None else 1  # Each fault happens at least once in both.
    with_qlop, without = (
        month.simulate(days=days, seed=1, variant=one) for one in (Variant.QLOP, Variant.WITHOUT)
    )
    text = report(with_qlop, without)

    assert with_qlop.harm == (), text
    assert with_qlop.wrong == (), text
    assert with_qlop.messages.mistakes() == [], with_qlop.messages.text()
    assert month.too_long(with_qlop) == [], text
    assert with_qlop.heals, text
    assert with_qlop.tests, text
    assert all(late.alerted for late in with_qlop.late), text
    assert with_qlop.down_h < without.down_h, text
    assert sum(with_qlop.cause_h.values()) == pytest.approx(with_qlop.down_h), text
    assert without.cause_h[Cause.NO_QLOP] == 0, text


@pytest.mark.slow
@pytest.mark.timeout(120)
@pytest.mark.parametrize(("name", "seed"), [("zfs", 2), ("two-nodes", 1)])
def test_six_hours_with_all_faults_do_no_harm_on_a_site(name: str, seed: int) -> None:
    ours = month.simulate(days=0.25, seed=seed, variant=Variant.QLOP, site=hospital.SITES[name])

    assert (ours.harm, ours.wrong, month.too_long(ours)) == ((), (), [])
    assert ours.heals["reset"]
    assert ours.tests
    assert bool(ours.node_outage_s.keys() & ours.site.survivors) is (name == "zfs")


@pytest.mark.slow
@pytest.mark.timeout(120)
def test_person_ends_the_outage_of_a_dead_node_and_loses_the_work_since_the_backup() -> None:
    # pve3 dies after an hour, for hours. It has the only guest of one service.
    ours = month.simulate(days=0.25, seed=1, variant=Variant.PERSON)
    lost = {one.service: one.minutes for one in ours.losses if one.cause is Cause.COMEBACK}

    assert month.mistakes(ours) == []
    assert ours.cause_h[Cause.DEAD_NODE] == pytest.approx(0.5, abs=0.02), report(ours)
    assert ours.cause_h[Cause.COMEBACK] < 0.1
    assert lost == {"apm-control-plan": 60, "simrs": 60}
    assert all(one.cause for one in ours.losses)
    assert "pct destroy 10009" in ours.transcript


@pytest.mark.parametrize(
    ("commands", "is_qlop_stopped", "cause"),
    [
        (["guest 800 hang-app"], False, Cause.APPLICATION),
        (["guest 800 hang"], False, Cause.KERNEL),
        (["guest 800 crash"], False, Cause.STOPPED),
        (["guest 800 crash"], True, Cause.NO_QLOP),
        (["guest 800 hang", "lock 800 backup"], False, Cause.LOCKED),
        (["guest 800 hang", *(f"node pve{n} proxy down" for n in "123")], False, Cause.NO_API),
        (["guest 800 delete"], True, Cause.DELETED),
        (["node pve2 down"], True, Cause.DEAD_NODE),
    ],
)
def test_minutes_without_a_service_are_counted_for_their_cause(
    *, commands: list[str], is_qlop_stopped: bool, cause: Cause
) -> None:
    now = b.NOW.timestamp()
    cluster = Cluster(hospital.cluster(), seed=1, now=now)
    record = MonthRecord(
        world=cluster.world, services={"runner": [800]}, is_qlop_stopped=lambda: is_qlop_stopped
    )

    for command in commands:
        do(cluster, command, now + 130)
    cluster.advance(now + 430)

    assert record.causes == {cause: 5}


@pytest.mark.parametrize(("fault", "lost"), [("crash", []), ("delete", [7])])
def test_lost_data_is_the_work_between_backup_and_deletion(fault: str, lost: list[int]) -> None:
    now = b.NOW.timestamp()
    cluster = Cluster(hospital.cluster(), seed=1, now=now)
    record = MonthRecord(
        world=cluster.world, services={"runner": [800]}, is_qlop_stopped=lambda: False
    )

    do(cluster, "guest 800 unset net0", now)  # Only its own node has this bridge.
    do(cluster, "backup 800 backups", now + 190)
    do(cluster, f"guest 800 {fault}", now + 610)
    if fault == "delete":
        do(cluster, "restore 800", now + 900)
    do(cluster, "guest 800 start", now + 1200)
    cluster.advance(now + 1500)

    assert record.losses == [
        Loss(service="runner", day=1, minutes=one, cause=Cause.DELETED) for one in lost
    ]


@pytest.mark.parametrize(
    ("is_good", "age_h", "result", "right"),
    [
        pytest.param(True, 2, TestResult.PASSED, True, id="good-backup"),
        pytest.param(True, 2, TestResult.FAILED, False, id="good-backup-fails"),
        pytest.param(True, 25, TestResult.FAILED, True, id="backup-is-too-old"),
        pytest.param(False, 2, TestResult.PASSED, False, id="damaged-backup-passes"),
        pytest.param(False, 2, TestResult.NOT_VERIFIED, True, id="not-tested"),
    ],
)
def test_wrong_results_of_restore_tests_are_found(
    *, is_good: bool, age_h: int, result: TestResult, right: bool
) -> None:
    test = RestoreTested(
        at=b.NOW,
        service=ServiceName("web"),
        index=1,
        vmid=VmId(9900),
        name=GuestName("web"),
        run="weekly",
        backup="nas:backup/x",
        taken_at=b.NOW - timedelta(hours=age_h),
        begun_at=b.NOW,
        result=result,
        data_loss_max=timedelta(days=1),
    )

    assert month.is_right(test, is_good=is_good) is right
