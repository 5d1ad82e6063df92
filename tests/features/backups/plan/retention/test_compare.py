"""A retention is shorter if an existing backup would go sooner, whatever its rules are called."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from qlop.features.backups.plan.retention.compare import shortens
from qlop.features.backups.plan.retention.consent import Affected, as_data_loss
from qlop.model.action.action import EditObject
from qlop.model.action.action_id import action_id
from qlop.model.archives.retention import Kept, Retention, RetentionPolicy, parse_retention
from qlop.model.plan.plan import PlannedObject
from qlop.model.subject import Subject, SubjectKind
from qlop.model.times.schedule import cron_line, parse_schedule, pve_calendar_event
from qlop.rules.builder.plan_builder import PlanBuilder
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
        pytest.param(
            policy(daily=7), policy("hourly", daily=7), True, id="replaces-that-of-today"
        ),
        pytest.param(policy("sat 03:00", daily=4), policy(daily=4), True, id="on-more-days"),
        pytest.param(policy("0 3 1 * *", last=6), policy("sat 03:00", last=6), True, id="weeks"),
        pytest.param(policy(last=7), policy("04:00", last=7), False, id="other-time"),
        pytest.param(policy(last=7), policy("01:00", last=7), False, id="earlier-time"),
        pytest.param(policy(last=7), policy("sat 03:00", last=7), False, id="sparser"),
        pytest.param(policy(last=7), policy("sat 03:00", last=1), True, id="sparser-and-fewer"),
    ],
)
def test_retention_is_shorter_if_a_backup_goes_sooner(
    before: RetentionPolicy, after: RetentionPolicy, *, is_shorter: bool
) -> None:
    assert shortens(NIGHTS, before, after, "UTC", b.NOW) is is_shorter
    assert not shortens([], before, after, "UTC", b.NOW)


def test_denser_schedule_is_not_shorter_for_the_backups_of_earlier_days() -> None:
    night = b.NOW + timedelta(hours=17)

    assert not shortens(NIGHTS, policy(daily=7), policy("hourly", daily=7), "UTC", night)


def test_added_weekly_rule_deletes_the_last_backup_of_a_month_and_names_it() -> None:
    sunday, monday = (datetime(2026, 11, day, 2, 30, tzinfo=UTC) for day in (29, 30))
    before, after = policy(last=2, monthly=6), policy(last=2, weekly=1, monthly=6)
    now = monday + timedelta(hours=5)
    builder = PlanBuilder(replace(b.plan_input(b.desired(), b.observed()), now=now))
    edit = EditObject(about=Subject(SubjectKind.RETENTION, "web/backups"), options={})
    request = PlannedObject(id=action_id(edit), action=edit, reason="", found=None, changes=())
    names = {sunday: "nov-29", monday: "nov-30"}
    affected = Affected(vmid=b.WEB_VMID, names=names, before=before, zone="UTC")

    planned = as_data_loss(builder, request, Kept.BACKUP, after, [affected])

    assert shortens(names, before, after, "UTC", now)
    assert planned.reason == (
        "the retention {last: 2, weekly: 1, monthly: 6} keeps other backups than"
        " {last: 2, monthly: 6}. It deletes 1 backup sooner: nov-30"
    )
    assert [change.old for change in planned.changes] == ["nov-30"]


def test_second_backup_of_a_day_is_not_kept_by_days() -> None:
    times = [*NIGHTS, b.NOW]

    assert shortens(times, policy(last=5), policy(daily=30), "UTC", b.NOW)


@pytest.mark.parametrize("text", ["02:30", "hourly", "mon-fri 03:00", "0,30 8-17 1,15 1,7 *"])
def test_schedule_of_a_job_is_read_back(text: str) -> None:
    event = pve_calendar_event(parse_schedule(text).cron)

    assert pve_calendar_event(parse_schedule(cron_line(event) or "").cron) == event


@pytest.mark.parametrize(
    ("event", "line"),
    [
        ("monthly", "00 0 1 * *"),
        ("7..9:00/30", "00,30 7,8,9 * * *"),
        ("*-*-* 02:00:00", "00 2 * * *"),
    ],
)
def test_schedule_from_the_gui_is_read(event: str, line: str) -> None:
    assert cron_line(event) == line


@pytest.mark.parametrize("event", ["", "2027-1-1", "0-0", "2:00 UTC", "sat *-1 3:00"])
def test_unusual_schedule_of_a_job_is_unknown(event: str) -> None:
    assert cron_line(event) is None


def test_retention_of_a_job_is_read_back() -> None:
    keep = Retention(last=1, monthly=12)

    assert parse_retention(keep.pve_text()) == keep
    assert parse_retention("keep-all=1") == parse_retention("") == Retention()
