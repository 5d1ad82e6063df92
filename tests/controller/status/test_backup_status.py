"""Each guest's newest usable backup is compared with its manifest and the backups before."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.controller.status.backup_status import backups
from qlop.model.backup_status import BackupState, BackupStatus
from qlop.model.desired.backup import BackupPolicy
from qlop.model.desired.schedule import parse_schedule
from qlop.model.observed.archive import Archive
from qlop.model.observed.reading import Unknown
from qlop.model.observed.verification import Verification
from qlop.planner import planner
from tests import builders as b
from tests.planner.facets.test_backup_jobs import DAILY, OPTIONS, archive, source

STRICT = replace(DAILY, data_loss_max=timedelta(hours=12))
WEEKLY = replace(DAILY, schedule=parse_schedule("sat 03:00"))


def status(
    *archives: Archive, policy: BackupPolicy | None = DAILY, is_readable: bool = True
) -> BackupStatus:
    plan_input = source(OPTIONS, archives=archives, policy=DAILY)
    found = plan_input.observed.archives
    assert found is not None
    if not is_readable:
        found = replace(found, on_storage={b.NAS: Unknown("no answer")})
    services = {
        name: replace(service, backup=policy)
        for name, service in plan_input.desired.services.items()
    }
    plan_input = replace(
        plan_input,
        desired=replace(plan_input.desired, services=services),
        observed=replace(plan_input.observed, archives=found),
    )
    (only,) = backups(plan_input, planner.plan(plan_input))
    return only


def sized(days: int, size: int) -> Archive:
    return replace(archive(days), size_bytes=size)


LAST = archive(1)
FAILED = replace(archive(0), verification=Verification.FAILED)


@pytest.mark.parametrize(
    ("archives", "policy", "expected"),
    [
        pytest.param((LAST,), DAILY, BackupState.GOOD, id="last-night"),
        pytest.param((archive(3),), DAILY, BackupState.LATE, id="two-nights-missing"),
        pytest.param((archive(3),), WEEKLY, BackupState.GOOD, id="weekly"),
        pytest.param((LAST,), STRICT, BackupState.LATE, id="older-than-max-data-loss"),
        pytest.param((), DAILY, BackupState.MISSING, id="none"),
        pytest.param((sized(1, 0),), DAILY, BackupState.MISSING, id="only-an-empty-one"),
        pytest.param((LAST, FAILED), DAILY, BackupState.DAMAGED, id="newest-failed-its-verification"),
        pytest.param((LAST, sized(0, 0)), DAILY, BackupState.DAMAGED, id="newest-is-empty"),
        pytest.param(
            (sized(4, 100), sized(3, 110), sized(2, 90), sized(1, 40)), DAILY, BackupState.SMALL, id="much-smaller"
        ),
        pytest.param((sized(2, 100), sized(1, 40)), DAILY, BackupState.GOOD, id="too-few-to-compare"),
        pytest.param((LAST,), None, BackupState.UNDECLARED, id="not-declared"),
    ],
)  # fmt: skip
def test_state_of_the_newest_backup(
    archives: tuple[Archive, ...], policy: BackupPolicy | None, expected: BackupState
) -> None:
    found = status(*archives, policy=policy)

    assert found.state is expected
    assert bool(found.message) is (expected not in {BackupState.GOOD, BackupState.UNDECLARED})


def test_backups_on_a_silent_storage_are_unknown_not_missing() -> None:
    assert status(is_readable=False).state is BackupState.UNKNOWN


def test_disks_without_backups_are_listed() -> None:
    config = b.config(b.mark(), disks=(b.disk("scsi0"), b.disk("scsi1", backup="0")))
    plan_input = source(OPTIONS, guests=(b.guest(config=config),), archives=(LAST,))

    (found,) = backups(plan_input, planner.plan(plan_input))

    assert found.left_out == ("scsi1",)
