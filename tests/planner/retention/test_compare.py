"""A retention is shorter if an existing backup would go sooner, whatever its rules are called."""

from datetime import timedelta

import pytest

from qlop.model.desired.retention import Retention, RetentionPolicy, parse_retention
from qlop.model.desired.schedule import cron_line, parse_schedule, pve_calendar_event
from qlop.planner.retention.compare import shortens
from tests import builders as b

NIGHTS = [b.NOW - timedelta(days=days, hours=5) for days in range(3)]


def policy(schedule: str = "02:30", **counts: int) -> RetentionPolicy:
    return RetentionPolicy(keep=Retention(**counts), cron=parse_schedule(schedule).cron.text)


@pytest.mark.parametrize(
    ("before", "after", "is_shorter"),
    [
        pytest.param(policy(daily=30), policy(daily=29), True, id="fewer"),
        pytest.param(policy(daily=30), policy(daily=31), False, id="more"),
        pytest.param(policy(daily=30), policy(), False, id="keep-removed"),
        pytest.param(policy(), policy(daily=365), True, id="keep-added"),
        pytest.param(policy(daily=7, yearly=1), policy(daily=7), True, id="rule-removed"),
        pytest.param(policy(daily=7), policy(weekly=7), True, id="coarser-rule"),
        pytest.param(policy(last=3), policy(daily=30), False, id="other-rule-reaches-further"),
        pytest.param(policy(daily=7), policy(last=7), False, id="other-rule-with-the-same-effect"),
        pytest.param(policy(last=7), policy("hourly", last=7), True, id="denser"),
        pytest.param(policy(last=7), policy("hourly", last=24), True, id="denser-and-more"),
        pytest.param(policy(daily=7), policy("hourly", daily=7), False, id="denser-by-days"),
        pytest.param(policy("sat 03:00", daily=4), policy(daily=4), True, id="on-more-days"),
        pytest.param(policy("0 3 1 * *", last=6), policy("sat 03:00", last=6), True, id="weeks"),
        pytest.param(policy(last=7), policy("04:00", last=7), False, id="other-time"),
        pytest.param(policy(last=7), policy("sat 03:00", last=7), False, id="sparser"),
        pytest.param(policy(last=7), policy("sat 03:00", last=1), True, id="sparser-and-fewer"),
    ],
)
def test_retention_is_shorter_if_a_backup_goes_sooner(
    before: RetentionPolicy, after: RetentionPolicy, *, is_shorter: bool
) -> None:
    assert shortens(NIGHTS, before, after, "UTC", b.NOW) is is_shorter
    assert not shortens([], before, after, "UTC", b.NOW)


def test_second_backup_of_a_day_is_not_kept_by_days() -> None:
    times = [*NIGHTS, b.NOW]

    assert shortens(times, policy(last=5), policy(daily=30), "UTC", b.NOW)


@pytest.mark.parametrize("text", ["02:30", "hourly", "mon-fri 03:00", "0,30 8-17 1,15 1,7 *"])
def test_schedule_of_a_job_is_read_back(text: str) -> None:
    event = pve_calendar_event(parse_schedule(text).cron)

    assert pve_calendar_event(parse_schedule(cron_line(event) or "").cron) == event


@pytest.mark.parametrize("event", ["", "monthly", "25:00", "sat *-1 3:00"])
def test_unusual_schedule_of_a_job_is_unknown(event: str) -> None:
    assert cron_line(event) is None


def test_retention_of_a_job_is_read_back() -> None:
    keep = Retention(last=1, monthly=12)

    assert parse_retention(keep.pve_text()) == keep
    assert parse_retention("keep-all=1") == parse_retention("") == Retention()
