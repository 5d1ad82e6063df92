"""Return when a schedule is due.

Schedules are in local time. If daylight saving time skips a time, it is due at the moment of the
change. If a time occurs twice, the first one counts.
"""

from collections.abc import Iterator
from datetime import date, datetime, time, timedelta
from zoneinfo import ZoneInfo

from qlop.model.times.schedule import Schedule
from qlop.model.times.windows import instant

_DAY = timedelta(days=1)
_DAYS_SEARCHED = 366 * 40
"""A date falls on the same weekday again after at most 40 years: ``0 2 29 2 */7``."""


def last_due(schedule: Schedule, now: datetime) -> datetime | None:
    """Return the last time up to and including ``now``, None if there was none."""
    return next((at for at in _times(schedule, now, -_DAY) if at <= now), None)


def next_due(schedule: Schedule, now: datetime) -> datetime | None:
    """Return the first time after ``now``, None if there is none."""
    return next((at for at in _times(schedule, now, _DAY) if at > now), None)


def all_due(schedule: Schedule, now: datetime) -> Iterator[datetime]:
    """Yield the times after ``now``."""
    start = None
    while start != now:
        start = now
        for at in _times(schedule, start, _DAY):
            if at > now:
                now = at
                yield at


def _times(schedule: Schedule, start: datetime, step: timedelta) -> Iterator[datetime]:
    """Yield the times of the schedule from the day around ``start`` on, forwards or backwards."""
    zone = ZoneInfo(schedule.zone)
    # A skipped time is due on the day of the change, so one day more is enough.
    day = start.astimezone(zone).date() - step
    for _ in range(_DAYS_SEARCHED):
        yield from sorted(_on(schedule, day, zone), reverse=step < timedelta())
        day += step


def _on(schedule: Schedule, day: date, zone: ZoneInfo) -> set[datetime]:
    cron = schedule.cron
    if not cron.is_due_on(day):
        return set()
    return {
        instant(datetime.combine(day, time(hour, minute)), zone)
        for hour in cron.hours
        for minute in cron.minutes
    }
