"""Cron lines, weekdays, times and dates have the same meaning as in cron, or are refused."""

from datetime import date, time

import pytest

from qlop.model.times.windows import parse_cron, parse_date, parse_time, parse_weekdays


@pytest.mark.parametrize(
    ("text", "day", "due"),
    [
        pytest.param("0 2 * * *", date(2026, 11, 24), True, id="every-day"),
        pytest.param("0 2 * * 2", date(2026, 11, 24), True, id="tuesday-is-two"),
        pytest.param("0 2 * * tue", date(2026, 11, 24), True, id="tuesday-by-name"),
        pytest.param("0 2 * * mon,wed-fri", date(2026, 11, 24), False, id="not-a-tuesday"),
        pytest.param("0 2 * * 0", date(2026, 11, 22), True, id="sunday-is-zero"),
        pytest.param("0 2 * * 7", date(2026, 11, 22), True, id="sunday-is-seven"),
        pytest.param("0 2 * * sun-fri", date(2026, 11, 22), True, id="from-sunday"),
        pytest.param("0 2 * * sun-fri", date(2026, 11, 27), True, id="to-friday"),
        pytest.param("0 2 * * sun-fri", date(2026, 11, 28), False, id="not-on-saturday"),
        pytest.param("0 2 * * fri-mon", date(2026, 11, 23), True, id="over-the-weekend"),
        pytest.param("0 2 1 * *", date(2026, 12, 1), True, id="first-of-the-month"),
        pytest.param("0 2 1 * *", date(2026, 12, 2), False, id="not-the-first"),
        pytest.param("0 2 1 * tue", date(2026, 12, 1), True, id="date-and-weekday-match"),
        pytest.param("0 2 1 * tue", date(2026, 11, 24), True, id="only-the-weekday-matches"),
        pytest.param("0 2 1 * tue", date(2027, 1, 1), True, id="only-the-date-matches"),
        pytest.param("0 2 1 * tue", date(2026, 11, 25), False, id="neither-matches"),
        pytest.param("0 2 */2 * tue", date(2026, 11, 24), False, id="a-step-needs-both"),
        pytest.param("0 2 * jan-mar *", date(2026, 4, 1), False, id="not-in-april"),
        pytest.param("0 2 29 feb *", date(2028, 2, 29), True, id="leap-day"),
    ],
)
def test_cron_line_matches_days_as_in_cron(text: str, day: date, *, due: bool) -> None:
    assert parse_cron(text).is_due_on(day) is due


@pytest.mark.parametrize(
    ("text", "minutes", "hours"),
    [
        pytest.param("0 2 * * *", (0,), (2,), id="one"),
        pytest.param("0,30 1-3 * * *", (0, 30), (1, 2, 3), id="lists-and-ranges"),
        pytest.param("5 */6 * * *", (5,), (0, 6, 12, 18), id="steps"),
        pytest.param("5 20/2 * * *", (5,), (20, 22), id="steps-from"),
    ],
)
def test_cron_line_has_minutes_and_hours(
    text: str, minutes: tuple[int, ...], hours: tuple[int, ...]
) -> None:
    cron = parse_cron(text)

    assert (cron.minutes, cron.hours) == (minutes, hours)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        pytest.param("0 2 * *", "has 4 fields", id="too-few"),
        pytest.param("60 2 * * *", "between 0 and 59", id="minute"),
        pytest.param("0 24 * * *", "between 0 and 23", id="hour"),
        pytest.param("0 2 0 * *", "between 1 and 31", id="day"),
        pytest.param("0 2 * 13 *", "between 1 and 12", id="month"),
        pytest.param("0 2 * * 8", "between 0 and 7", id="weekday"),
        pytest.param("0 2 * * fun", "not a valid weekday", id="word"),
        pytest.param("0 2 * * */0", "not a valid weekday", id="step-of-0"),
        pytest.param("*/00 2 * * *", "not a valid minute", id="step-of-00"),
        pytest.param("0 5-2 * * *", "not a valid hour", id="backwards"),
        pytest.param("0 2 30 feb *", "never opens", id="no-such-day"),
        pytest.param("0 2 31 2 */1", "never opens", id="no-such-day-on-any-weekday"),
        pytest.param("0," * 500 + "0 2 * * *", "at most 1000 characters", id="too-long"),
        pytest.param("*/5 * * * *", "288 times a day", id="too-often"),
    ],
)
def test_invalid_cron_line_is_refused(text: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        parse_cron(text)


def test_range_of_weekdays_can_cross_the_end_of_the_week() -> None:
    assert parse_weekdays("sat-mon") == {5, 6, 0}
    assert parse_weekdays("Wed") == {2}
    with pytest.raises(ValueError, match="not a valid weekday"):
        parse_weekdays("weekend")


def test_times_and_dates_have_exactly_one_format() -> None:
    assert parse_time("02:30") == time(2, 30)
    assert parse_date("2026-12-24") == date(2026, 12, 24)
    for wrong in ("2:30", "24:00", "02:30:00"):
        with pytest.raises(ValueError, match="not a valid time of day"):
            parse_time(wrong)
    with pytest.raises(ValueError, match="not a valid date"):
        parse_date("24.12.2026")
