"""Return whether a maintenance window is open, and when that changes.

Windows are in local time. If daylight saving time skips a time, the window opens at the moment
of the change. If a time occurs twice, the first one counts. A ``duration`` is real time.
"""

from collections.abc import Iterable, Iterator
from datetime import UTC, date, datetime, time, timedelta
from functools import lru_cache
from zoneinfo import ZoneInfo

from qlop.model.desired.maintenance_window import (
    Blackout,
    CalendarWindow,
    CronWindow,
    Opening,
    Window,
)

_DAY = timedelta(days=1)
HORIZON = timedelta(days=366 * 8 + 2)
"""How far ahead to search for an opening. February 29 may be eight years away."""

BOUNDARIES_MAX = 500
"""How many starts and ends to check for a change. Windows that overlap without a gap never
close. After so many steps the search stops, and the planner looks again at that time."""

Span = tuple[datetime, datetime]
"""A start and an end in UTC. The end is not part of the time span."""


def is_open(windows: Iterable[Window], blackouts: Iterable[Blackout], now: datetime) -> bool:
    """Return whether a window is open at ``now``, and there is no black-out."""
    if any(start <= now < end for start, end in map(_blackout_span, blackouts)):
        return False
    return any(
        start <= now < end for window in windows for start, end in _spans(window, now, 2 * _DAY)
    )


def next_change(
    windows: Iterable[Window], blackouts: Iterable[Blackout], now: datetime
) -> datetime | None:
    """Return the first time after ``now`` at which ``is_open`` changes, None if it never does."""
    windows, blackouts = tuple(windows), tuple(blackouts)
    closed = sorted(map(_blackout_span, blackouts))
    is_open_now = is_open(windows, blackouts, now)
    at = now
    for _ in range(BOUNDARIES_MAX):
        boundaries = [_next_boundary(_spans(window, at, HORIZON), at) for window in windows]
        later = [each for each in (*boundaries, _next_boundary(closed, at)) if each is not None]
        if not later:
            return None
        at = min(later)
        if is_open(windows, blackouts, at) is not is_open_now:
            break
    return at


def next_opening(window: Window, blackouts: Iterable[Blackout], now: datetime) -> Opening | None:
    """Return when a window is open: now, or the next time. None if it never opens."""
    blackouts = tuple(blackouts)
    is_open_now = is_open([window], blackouts, now)
    since = now if is_open_now else next_change([window], blackouts, now)
    until = next_change([window], blackouts, since) if since is not None else None
    if since is None or until is None:
        return None
    return Opening(name=window.name, since=since, until=until)


@lru_cache(maxsize=1024)
def instant(local: datetime, zone: ZoneInfo) -> datetime:
    """Return in UTC when the clocks of a zone first show the time ``local``, or a later one."""
    first = local.replace(tzinfo=zone, fold=0).astimezone(UTC)
    if first.astimezone(zone).replace(tzinfo=None) == local:
        return first
    # Daylight saving time skips this time. The change lies between the results of both offsets.
    before, after = local.replace(tzinfo=zone, fold=1).astimezone(UTC), first
    offset = after.astimezone(zone).utcoffset()
    while after - before > timedelta(seconds=1):
        middle = (before + (after - before) / 2).replace(microsecond=0)
        if middle.astimezone(zone).utcoffset() == offset:
            after = middle
        else:
            before = middle
    return before if before.astimezone(zone).utcoffset() == offset else after


def _blackout_span(blackout: Blackout) -> Span:
    zone = ZoneInfo(blackout.zone)
    start = datetime.combine(blackout.first, time())
    end = datetime.combine(blackout.last + _DAY, time())
    return instant(start, zone), instant(end, zone)


def _next_boundary(spans: Iterable[Span], at: datetime) -> datetime | None:
    """Return the first start or end after ``at``. ``spans`` are sorted by their start."""
    found: datetime | None = None
    for start, end in spans:
        for boundary in (start, end):
            if boundary > at and start < end and (found is None or boundary < found):
                found = boundary
        if found is not None and start > at:
            break
    return found


def _spans(window: Window, at: datetime, ahead: timedelta) -> Iterator[Span]:
    """Yield when a window is open, from before ``at`` until ``ahead`` after it."""
    zone = ZoneInfo(window.zone)
    longest = window.duration if isinstance(window, CronWindow) else _DAY
    day = (at.astimezone(zone) - longest).date() - 2 * _DAY
    while day <= at.date() + ahead:
        yield from _spans_on(window, day, zone)
        day += _DAY


def _spans_on(window: Window, day: date, zone: ZoneInfo) -> Iterator[Span]:
    match window:
        case CronWindow(cron=cron, duration=duration):
            if not cron.is_due_on(day):
                return
            for hour in cron.hours:
                for minute in cron.minutes:
                    start = instant(datetime.combine(day, time(hour, minute)), zone)
                    yield start, start + duration
        case CalendarWindow():
            if day.weekday() not in window.weekdays:
                return
            last = day if window.end > window.start else day + _DAY
            start = instant(datetime.combine(day, window.start), zone)
            yield start, instant(datetime.combine(last, window.end), zone)
