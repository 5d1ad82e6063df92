"""A restore test passes only if the restored guest worked, within the objectives."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.features.restore_tests.plan.result import note_deleted
from qlop.features.restore_tests.plan.wanted import WantedCopy
from qlop.model.features.backups import BackupPolicy
from qlop.model.features.restore_tests import (
    CopyChecked,
    CopyRun,
    DesiredRestoreTest,
    RestoreTested,
    TestResult,
)
from qlop.model.guest.purpose import Purpose, service_of_copy
from qlop.model.ids import GuestName, VmId
from qlop.model.times.schedule import parse_schedule
from qlop.rules.builder.plan_builder import PlanBuilder
from tests import builders as b

DAILY = parse_schedule("02:30")
HOUR = timedelta(hours=1)
VMID = VmId(9900)
CHECKED = CopyChecked(
    at=b.NOW + HOUR,
    service=service_of_copy(Purpose.RESTORE_TEST, b.WEB),
    index=1,
    vmid=VMID,
    name=GuestName("web"),
    result=TestResult.PASSED,
)
RUN = CopyRun(
    run="r1",
    vmid=VMID,
    node=b.PVE1,
    backup="nas:backup/x.vma",
    taken_at=b.NOW - 10 * HOUR,
    begun_at=b.NOW,
    deleted_at=b.NOW + HOUR,
    checked=CHECKED,
)


def weekly(
    time_max: timedelta | None = None, data_loss_max: timedelta | None = None
) -> DesiredRestoreTest:
    return DesiredRestoreTest(
        name="weekly",
        services=(b.WEB,),
        schedule=DAILY,
        time_max=time_max,
        data_loss_max=data_loss_max,
        origin=b.ORIGIN,
    )


def backup(
    time_max: timedelta | None = None, data_loss_max: timedelta | None = None
) -> BackupPolicy:
    return BackupPolicy(
        schedule=DAILY, storage=b.NAS, restore_time_max=time_max, data_loss_max=data_loss_max
    )


def result(
    run: CopyRun, test: DesiredRestoreTest | None, policy: BackupPolicy | None
) -> RestoreTested:
    want = b.desired_guest()
    desired = b.desired(want)
    service = replace(desired.services[b.WEB], backup=policy)
    builder = PlanBuilder(
        b.plan_input(replace(desired, services={b.WEB: service}), b.observed(b.guest()))
    )
    wanted = WantedCopy(
        original=want,
        purpose=Purpose.RESTORE_TEST,
        run="r1",
        asked_at=b.NOW,
        kept_until=b.NOW + HOUR,
        reason="",
        backup=run.backup,
        taken_at=run.taken_at,
        test=test,
    )
    note_deleted(builder, wanted, run)
    (found,) = builder.journal_notes
    assert isinstance(found, RestoreTested)
    return found


@pytest.mark.parametrize(
    ("test", "policy", "message"),
    [
        pytest.param(None, None, "", id="no-objectives"),
        pytest.param(weekly(2 * HOUR, 24 * HOUR), None, "", id="objectives-met"),
        pytest.param(
            weekly(HOUR / 2), None, "the restore took 1h, longer than 30m", id="too-slow"
        ),
        pytest.param(
            weekly(data_loss_max=HOUR),
            None,
            "the newest backup was 10h old, older than 1h",
            id="backup-too-old",
        ),
        pytest.param(
            weekly(),
            backup(time_max=HOUR / 2),
            "the restore took 1h, longer than 30m",
            id="too-slow-for-the-service",
        ),
        pytest.param(
            None,
            backup(data_loss_max=HOUR),
            "the newest backup was 10h old, older than 1h",
            id="backup-too-old-for-the-service",
        ),
        pytest.param(
            weekly(2 * HOUR, 24 * HOUR),
            backup(HOUR / 2, HOUR),
            "",
            id="objectives-of-the-test-come-first",
        ),
    ],
)
def test_objectives_decide(
    test: DesiredRestoreTest | None, policy: BackupPolicy | None, message: str
) -> None:
    found = result(RUN, test, policy)

    assert found.message == message
    assert found.result is (TestResult.FAILED if message else TestResult.PASSED)
    assert found.took == HOUR


@pytest.mark.parametrize(
    ("run", "message"),
    [
        (replace(RUN, deleted_at=None), "somebody else deleted the copy"),
        (replace(RUN, checked=None), "the copy was deleted before its checks ended"),
    ],
)
def test_incomplete_test_says_nothing_about_the_backup(run: CopyRun, message: str) -> None:
    found = result(run, None, None)

    assert (found.result, found.message) == (TestResult.NOT_VERIFIED, message)
