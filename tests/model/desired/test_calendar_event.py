from datetime import UTC, datetime, timedelta

import pytest

from pvesim.core import calendar_event as simulated
from pvesim.messages import ApiError
from qlop.model.times.calendar_event import parse_event

WEDNESDAY = datetime(2026, 5, 13, 10, 20, 30, tzinfo=UTC)
LAST_RUNS = {
    "*/30": "2026-05-13 10:00",
    "*/2:00": "2026-05-13 10:00",
    "21:00": "2026-05-12 21:00",
    " 2,22:30 ": "2026-05-13 02:30",
    "mon..fri 7..18:00/15": "2026-05-13 10:15",
    "sat *-1..7 15:00": "2026-05-02 15:00",
    "Saturday..MON": "2026-05-11 00:00",
    "sun,tue1:00": "2026-05-12 01:00",
    "minutely": "2026-05-13 10:20",
    "hourly": "2026-05-13 10:00",
    "daily UTC": "2026-05-13 00:00",
    "weekly": "2026-05-11 00:00",
    "monthly": "2026-05-01 00:00",
    "quarterly": "2026-04-01 00:00",
    "semi-annually": "2026-01-01 00:00",
    "yearly": "2026-01-01 00:00",
    "10:20:30": "2026-05-13 10:20:30",
    "*-*-* 02:00": "2026-05-13 02:00",
    "*-*-31 03:00": "2026-03-31 03:00",
    "*-1*:5": "2026-05-01 23:05",
    "2-29": "2024-02-29 00:00",
    "2020..2025/2-6-1": "2024-06-01 00:00",
    "1..9/3:5/0": "2026-05-13 07:05",
    "25:10": "2026-05-13 09:25:10",
}
INVALID = (
    *("", "UTC", "Daily", "mon-fri", "mo", "60", "24:00:00", "*/0", "*/60", "5..1", "*,5"),
    *("13-1", "2200-1-1", "*-*~1", "1:00 Europe/Berlin", "0 2 * * *", "1:00 sat"),
)


def last_run(text: str, at: datetime = WEDNESDAY, zone: str = "UTC") -> datetime | None:
    event = parse_event(text)
    assert event is not None
    return event.last_before(at, zone)


def utc(text: str) -> datetime:
    return datetime.fromisoformat(text).replace(tzinfo=UTC)


@pytest.mark.parametrize(("text", "expected"), LAST_RUNS.items())
def test_last_run_is_found_for_each_form(text: str, expected: str) -> None:
    assert last_run(text) == utc(expected)


@pytest.mark.parametrize("text", INVALID)
def test_schedule_that_pve_refuses_is_not_read(text: str) -> None:
    assert parse_event(text) is None
    with pytest.raises(ApiError):
        simulated.check(text)


@pytest.mark.parametrize(("text", "last"), LAST_RUNS.items())
def test_simulator_runs_at_the_same_times(text: str, last: str) -> None:
    event, at = simulated.parse(text), utc(last).timestamp()
    following = event.after(at)

    assert event.after(at - 1) == at
    assert following is None or following > WEDNESDAY.timestamp()


@pytest.mark.parametrize("text", ["2-30", "2030-1-1", "0-0"])
def test_schedule_may_have_no_earlier_run(text: str) -> None:
    assert last_run(text) is None


@pytest.mark.parametrize(
    ("text", "at", "expected"),
    [
        ("2:30", "2026-05-13 10:00", "2026-05-13 00:30"),
        ("2:30 UTC", "2026-05-13 10:00", "2026-05-13 02:30"),
        ("2:30", "2026-03-29 10:00", "2026-03-28 01:30"),
        ("2:30", "2026-10-25 01:10", "2026-10-25 00:30"),
    ],
)
def test_runs_follow_the_clock_of_the_node(text: str, at: str, expected: str) -> None:
    assert last_run(text, utc(at), "Europe/Berlin") == utc(expected)


@pytest.mark.parametrize(
    ("text", "minutes"), [("*:0/5", 5), ("2,22:30", 1200), ("daily", 1440), ("mon..fri */5", None)]
)
def test_longest_pause_includes_the_night(text: str, minutes: int | None) -> None:
    event = parse_event(text)

    assert event is not None
    assert event.longest_pause() == (minutes and timedelta(minutes=minutes))
