"""The last backup with the data of a lost disk is found, and no retention may delete it."""

from dataclasses import replace

import pytest

from qlop.model.archives.archives import Verification
from qlop.model.observed.state import BackupContent
from qlop.model.reading import Known, Unknown
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data.disk_backups import DiskBackups
from tests import builders as b
from tests.features.backups.plan.test_backup_jobs import archive, source

SYSTEM, DATA = b.disk(), b.disk("scsi1", volume="nas:vm-10000-disk-1")
NEWEST, MIDDLE, OLDEST = archive(1), archive(2), archive(3)


def saved(*disks, owner=None):
    return Known(BackupContent(kind=b.guest().kind, config=b.config(owner, disks=disks)))


WITH_DATA = saved(SYSTEM, DATA, owner=b.mark())
WITHOUT_DATA = saved(SYSTEM, owner=b.mark())


def backups(contents):
    """Return the backups of a guest that has lost scsi1. A content of None is not read yet."""
    guest = b.guest(config=b.config(b.mark(), disks=[SYSTEM]))
    inputs = source(guests=(guest,), archives=tuple(contents))
    read = {backup.volume: content for backup, content in contents.items() if content is not None}
    observed = replace(inputs.observed, backup_contents=read)
    return DiskBackups(PlanBuilder(replace(inputs, observed=observed)), b.desired_guest(), guest)


@pytest.mark.parametrize(
    "content",
    [
        pytest.param(WITHOUT_DATA, id="disk-was-gone"),
        pytest.param(
            saved(replace(DATA, properties={"backup": "0"}), owner=b.mark()), id="skipped"
        ),
        pytest.param(saved(SYSTEM, DATA), id="of-another-guest"),
    ],
)
def test_newest_backup_with_the_data_is_chosen_over_a_newer_one_without(content):
    contents = {NEWEST: content, MIDDLE: WITH_DATA, OLDEST: WITH_DATA}

    assert backups(contents).newest_with("scsi1") == MIDDLE


def test_backup_from_before_the_adoption_is_recognized_by_its_hardware_id():
    config = b.config(disks=[SYSTEM, DATA], hardware_id=b.mark().hardware_id)
    unmarked = Known(BackupContent(kind=b.guest().kind, config=config))

    assert backups({NEWEST: WITHOUT_DATA, OLDEST: unmarked}).newest_with("scsi1") == OLDEST


def test_disk_has_no_backup_only_if_all_backups_were_read():
    assert backups({NEWEST: WITHOUT_DATA}).newest_with("scsi1") is None
    assert isinstance(backups({NEWEST: WITHOUT_DATA, OLDEST: None}).newest_with("scsi1"), Unknown)


def test_only_a_backup_that_has_failed_its_verification_is_damaged():
    failed = replace(MIDDLE, verification=Verification.FAILED)
    listed = backups({NEWEST: WITH_DATA, failed: WITH_DATA})

    assert listed.damaged_at(failed.volume) == failed.taken_at
    assert listed.damaged_at(NEWEST.volume) is None
    assert listed.damaged_at("unlisted:backup/2") is None


def test_only_the_last_backup_with_the_disk_needs_protection():
    contents = {NEWEST: WITHOUT_DATA, MIDDLE: WITH_DATA, OLDEST: WITH_DATA}

    last = backups(contents).not_superseded([("scsi1", b.NOW)])

    assert (last.until, last.unprotected, last.unreadable) == (b.NOW, ((MIDDLE, "scsi1"),), ())


@pytest.mark.parametrize(("content", "is_at_risk"), [(WITH_DATA, False), (None, True)])
def test_protected_backup_ends_the_risk_once_it_is_known_to_have_the_disk(content, is_at_risk):
    protected = replace(MIDDLE, is_protected=True)

    assert backups({protected: content}).is_at_risk("scsi1", b.NOW) is is_at_risk


def test_unreadable_backup_stops_the_retention_and_is_named():
    last = backups({NEWEST: Unknown("I/O error")}).not_superseded([("scsi1", b.NOW)])

    assert (last.until, last.unreadable) == (b.NOW, ("nas:backup/1 can't be read: I/O error",))
