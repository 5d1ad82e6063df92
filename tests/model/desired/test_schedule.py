from datetime import UTC, datetime, timedelta

import pytest

from pvesim.core import calendar_event
from qlop.model.times.schedule import longest_pause, parse_schedule, pve_calendar_event
from qlop.rules.builder.schedule_times import last_due, next_due

NEW_YEAR = datetime(2026, 1, 1, tzinfo=UTC)


def utc(text: str) -> datetime:
    return datetime.fromisoformat(text).replace(tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "now", "last", "following"),
    [
        pytest.param(
            "51 8 */7 5 7", "2023-01-01 12:00", "2022-05-29 08:51", "2033-05-01 08:51", id="rare"
        ),
        pytest.param(
            "02:30", "2026-03-02 12:00", "2026-03-02 02:30", "2026-03-03 02:30", id="time"
        ),
        pytest.param("2:30", "2026-03-02 02:30", "2026-03-02 02:30", "2026-03-03 02:30", id="now"),
        pytest.param(
            "sat 03:00", "2026-03-02 12:00", "2026-02-28 03:00", "2026-03-07 03:00", id="day"
        ),
        pytest.param(
            "fri-sun 03:00", "2026-03-02 12:00", "2026-03-01 03:00", "2026-03-06 03:00", id="days"
        ),
        pytest.param(
            "hourly", "2026-03-02 12:30", "2026-03-02 12:00", "2026-03-02 13:00", id="hourly"
        ),
        pytest.param(
            "daily", "2026-03-02 12:30", "2026-03-02 00:00", "2026-03-03 00:00", id="daily"
        ),
        pytest.param(
            "0 */6 * * *", "2026-03-02 12:30", "2026-03-02 12:00", "2026-03-02 18:00", id="cron"
        ),
        pytest.param(
            "0 2 31 * *",
            "2026-04-30 12:00",
            "2026-03-31 02:00",
            "2026-05-31 02:00",
            id="month-end",
        ),
        pytest.param(
            "0 2 29 feb *",
            "2026-03-02 12:30",
            "2024-02-29 02:00",
            "2028-02-29 02:00",
            id="leap-day",
        ),
    ],
)
def test_schedule_is_due_at(text: str, now: str, last: str, following: str) -> None:
    schedule = parse_schedule(text)

    assert last_due(schedule, utc(now)) == utc(last)
    assert next_due(schedule, utc(now)) == utc(following)


def test_schedule_follows_its_time_zone() -> None:
    assert next_due(parse_schedule("02:30", "Asia/Jakarta"), utc("2026-03-02 12:00")) == utc(
        "2026-03-02 19:30"
    )


def test_time_skipped_by_daylight_saving_is_due_at_the_change() -> None:
    nightly = parse_schedule("02:30", "Europe/Berlin")

    assert next_due(nightly, utc("2026-03-28 12:00")) == utc("2026-03-29 01:00")


def test_repeated_hour_is_due_once() -> None:
    hourly, at = parse_schedule("hourly", "Europe/Berlin"), utc("2026-10-24 21:30")
    due: list[datetime] = []
    while len(due) < 5:
        at = next_due(hourly, at) or at
        due.append(at)

    hours = [(one - due[0]) / timedelta(hours=1) for one in due]
    assert hours == [0, 1, 2, 4, 5]


@pytest.mark.parametrize(
    ("text", "days"),
    [("02:30", 1), ("sat 03:00", 7), ("0 2 31 * *", 61), ("hourly", 1 / 24), ("0 2 29 2 *", 800)],
)
def test_longest_pause_between_two_times(text: str, days: float) -> None:
    assert longest_pause(parse_schedule(text).cron) == timedelta(days=days)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        pytest.param("25:00", "not a valid time of day", id="hour-25"),
        pytest.param("someday 03:00", "not a valid weekday", id="unknown-day"),
        pytest.param(
            "nightly", "write 02:30, sat 03:00, hourly or a cron line", id="unknown-word"
        ),
        pytest.param("* * * * *", "the limit is 24", id="every-minute"),
    ],
)
def test_invalid_schedule_is_refused(text: str, problem: str) -> None:
    with pytest.raises(ValueError, match=problem):
        parse_schedule(text)


@pytest.mark.parametrize(
    "text",
    [
        "02:30",
        "sat 03:00",
        "mon-fri 22:15",
        "hourly",
        "0,30 8-17 * * *",
        "5 1 1,15 * *",
        "0 4 29 2 *",
    ],
)
def test_pve_runs_a_job_at_the_same_times(text: str) -> None:
    schedule = parse_schedule(text)
    event = calendar_event.parse(pve_calendar_event(schedule.cron))
    at = NEW_YEAR
    for _ in range(50):
        due = next_due(schedule, at)

        assert due is not None
        assert event.after(at.timestamp()) == due.timestamp()
        at = due


def test_day_of_month_and_weekday_have_no_pve_format() -> None:
    with pytest.raises(ValueError, match="PVE can't combine them"):
        pve_calendar_event(parse_schedule("0 2 1 * sat").cron)
