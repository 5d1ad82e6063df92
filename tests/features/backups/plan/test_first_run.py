"""A schedule begins with its next time, and only a time that was missed since is made up."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.features.backups.plan import backup_status
from qlop.model.archives.retention import Retention
from qlop.model.features.backups import BackupState
from qlop.model.history.folds.fold import fold
from qlop.model.orders.active_orders import orders_of
from qlop.model.orders.orders import Freeze
from tests import builders as b
from tests.cycle.safety.backups import note
from tests.features.backups.plan.test_backup_jobs import DAILY, archive
from tests.features.backups.plan.test_backups import MARK, NO_JOBS, plan_of, source
from tests.features.backups.plan.test_daily_backups import stopped

HOUR, DAY = timedelta(hours=1), timedelta(days=1)


def written(ago, **other):
    return replace(note(replace(DAILY.retention, **other)), at=b.NOW - ago)


def site(*notes, archives=()):
    history = replace(fold(notes), is_gap_confirmed=True)
    return replace(source(lacking=NO_JOBS, archives=archives), history=history)


CASES = {
    "just-committed": (site(), False),
    "committed-after-the-time": (site(written(HOUR)), False),
    "missed-first-time": (site(written(DAY)), True),
    "new-keep-since": (site(written(DAY, keep=Retention(daily=3)), written(HOUR)), True),
    "new-schedule-since": (site(written(DAY, cron="0 9 * * 0"), written(HOUR)), False),
    "new-storage": (site(written(DAY, place="pbs")), False),
    "journal-lost": (site(archives=(archive(1, MARK),)), True),
    "record-of-a-wrong-clock": (site(written(-DAY), archives=(archive(1, MARK),)), True),
}


@pytest.mark.parametrize(("given", "is_made"), CASES.values(), ids=CASES)
def test_backup_is_made_up_only_if_its_schedule_applied(given, is_made):
    assert bool(plan_of(given).on_guests) is is_made


@pytest.mark.parametrize(
    ("ago", "archives", "expected"),
    [
        pytest.param(HOUR, (), (BackupState.MISSING, True), id="first-time-is-to-come"),
        pytest.param(3 * DAY, (), (BackupState.MISSING, False), id="overdue"),
        pytest.param(HOUR, (archive(9, MARK),), (BackupState.LATE, False), id="not-the-first"),
    ],
)
def test_lack_of_a_backup_is_expected_only_before_the_first_one(ago, archives, expected):
    given = site(written(ago), archives=archives)

    (status,) = backup_status.backups(given, plan_of(given))

    assert (status.state, status.is_expected) == expected


def test_first_backup_is_not_expected_while_qlop_makes_none():
    freeze = Freeze(id="f", at=b.NOW, by="ani", reason="", until=None)
    given = replace(stopped(site(written(HOUR))), orders=orders_of([freeze]))
    given = replace(given, desired=b.desired(b.desired_guest(options={"onboot": "1"})))
    services = site().desired.services
    given = replace(given, desired=replace(given.desired, services=services))

    (status,) = backup_status.backups(given, plan_of(given))

    assert (status.state, status.is_expected) == (BackupState.MISSING, False)
