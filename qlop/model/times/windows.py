"""Describe maintenance windows, and find out when they are open."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import field
from datetime import UTC, date, datetime, time, timedelta
from functools import lru_cache
from zoneinfo import ZoneInfo

from qlop.model.value_class import value_class

# Describe maintenance windows and black-out dates.
#
# All times are local times of a time zone.

WEEKDAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
STARTS_A_DAY_MAX = 24
"""A window that opens more often than every hour would hardly ever be closed."""
CRON_CHARS_MAX = 1000
"""A line that lists every value of every field is shorter."""

_PART = re.compile(r"(?:\*|(?P<first>\d+)(?:-(?P<last>\d+))?)(?:/(?P<step>0*[1-9]\d*))?")
"""A number, a range or ``*`` in a field of a cron line, with an optional step."""


@value_class
class Cron:
    """The days and times of a cron line. In ``weekdays``, 0 is Monday.

    ``either_day``: the line restricts both the day of the month and the weekday. As in cron, one
    of them is enough.
    """

    text: str
    minutes: tuple[int, ...]
    hours: tuple[int, ...]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[int]
    either_day: bool

    def is_due_on(self, day: date) -> bool:
        """Return whether the cron line matches this day."""
        if day.month not in self.months:
            return False
        by_date, by_weekday = day.day in self.days, day.weekday() in self.weekdays
        return by_date or by_weekday if self.either_day else by_date and by_weekday


@value_class
class CronWindow:
    """A window that opens at the times of a cron line and stays open for ``duration``."""

    name: str
    cron: Cron
    duration: timedelta
    zone: str
    has_own_zone: bool = field(default=False, compare=False)


@value_class
class CalendarWindow:
    """A window that opens at ``start`` on some weekdays (0 is Monday) and closes at ``end``.

    If ``end`` is not after ``start``, the window closes on the next day.
    """

    name: str
    weekdays: frozenset[int]
    start: time
    end: time
    zone: str
    monthly_days: frozenset[str] = frozenset()
    """More days, which come once a month: ``tue#2`` is the second Tuesday, ``fri#last`` the last Friday."""
    has_own_zone: bool = field(default=False, compare=False)

    def opens_on(self, day: date) -> bool:
        """Return whether the window opens on this day."""
        if day.weekday() in self.weekdays:
            return True
        weekday = WEEKDAYS[day.weekday()]
        is_last = (day + timedelta(weeks=1)).month != day.month
        if is_last and f"{weekday}#last" in self.monthly_days:
            return True
        return f"{weekday}#{(day.day + 6) // 7}" in self.monthly_days


Window = CronWindow | CalendarWindow


@value_class
class Opening:
    """When a named window is open: now, or else the next time."""

    name: str
    since: datetime
    until: datetime


@value_class
class Blackout:
    """Days on which no window opens, from ``first`` to ``last`` inclusive."""

    first: date
    last: date
    zone: str
    reason: str


def parse_cron(text: str) -> Cron:
    """Return the days and times of a cron line: ``minute hour day month weekday``.

    Raises:
        ValueError: if the line is not valid. The message is for people.
    """
    if len(text) > CRON_CHARS_MAX:
        raise ValueError(f"a cron line may have at most {CRON_CHARS_MAX} characters")
    if "#" in text:
        raise ValueError(
            "a cron line can't have #; in a window, write days: [tue#2] with start and end"
        )
    parts = text.lower().split()
    if len(parts) != 5:
        raise ValueError(
            f"{text!r} has {len(parts)} fields; a cron line has five: minute,"
            " hour, day, month, weekday"
        )
    minutes = _numbers(parts[0], 0, 59, "minute")
    hours = _numbers(parts[1], 0, 23, "hour")
    days = _numbers(parts[2], 1, 31, "day of the month")
    months = _numbers(_named(parts[3], MONTHS, 1), 1, 12, "month")
    weekdays = _numbers(_named(parts[4], WEEKDAYS, 1), 0, 7, "weekday", period=7)
    if len(minutes) * len(hours) > STARTS_A_DAY_MAX:
        raise ValueError(
            f"{text!r} means {len(minutes) * len(hours)} times a day; the limit is"
            f" {STARTS_A_DAY_MAX}. Write fewer hours or minutes"
        )
    last_days = {2: 29, 4: 30, 6: 30, 9: 30, 11: 30}
    either_day = not parts[2].startswith("*") and not parts[4].startswith("*")
    if not either_day and not any(
        day <= last_days.get(month, 31) for month in months for day in days
    ):
        raise ValueError(f"{text!r} never opens: these months have no such day")
    return Cron(
        text=text,
        minutes=minutes,
        hours=hours,
        days=frozenset(days),
        months=frozenset(months),
        # In cron, Sunday is both 0 and 7. In Python, Monday is 0.
        weekdays=frozenset((day - 1) % 7 for day in weekdays),
        either_day=either_day,
    )


def parse_time(text: str) -> time:
    """Return a time of day like ``02:30``.

    Raises:
        ValueError: if ``text`` does not have this format.
    """
    if re.fullmatch(r"([01]\d|2[0-3]):[0-5]\d", text) is None:
        raise ValueError(f"{text!r} is not a valid time of day; write it like 02:30")
    return time.fromisoformat(text)


def parse_date(text: str) -> date:
    """Return a date like ``2026-12-24``.

    Raises:
        ValueError: if ``text`` does not have this format.
    """
    if re.fullmatch(r"\d{4}-\d{2}-\d{2}", text) is None:
        raise ValueError(f"{text!r} is not a valid date; write it like 2026-12-24")
    return date.fromisoformat(text)


def parse_weekdays(text: str) -> frozenset[int]:
    """Return the weekdays of ``sat`` or ``mon-fri``. 0 is Monday.

    Raises:
        ValueError: if ``text`` does not have this format.
    """
    first, _, last = text.lower().partition("-")
    if first not in WEEKDAYS or (last or first) not in WEEKDAYS:
        raise ValueError(
            f"{text!r} is not a valid weekday; write mon, tue, wed, thu, fri, sat or sun"
        )
    begin, end = WEEKDAYS.index(first), WEEKDAYS.index(last or first)
    return frozenset((begin + step) % 7 for step in range((end - begin) % 7 + 1))


def parse_days(*texts: str) -> tuple[frozenset[int], frozenset[str]]:
    """Return the weekdays of a window, and its days that come once a month.

    Raises:
        ValueError: if a text is neither. The message is for people.
    """
    weekdays: set[int] = set()
    monthly_days: set[str] = set()
    for text in texts:
        weekday, mark, week = text.lower().partition("#")
        if not mark:
            weekdays |= parse_weekdays(text)
        elif weekday not in WEEKDAYS:
            raise ValueError(f"{text!r} needs one weekday before the #, such as tue")
        elif week == "5":
            raise ValueError(f"most months have no {text!r}; write {weekday}#last")
        elif week not in {"1", "2", "3", "4", "last"}:
            raise ValueError(f"{text!r} needs 1, 2, 3, 4 or last after the #")
        else:
            monthly_days.add(text.lower())
    return frozenset(weekdays), frozenset(monthly_days)


def _named(text: str, names: tuple[str, ...], first: int) -> str:
    """Return ``text`` with names of months or weekdays replaced by their numbers."""
    for number, name in enumerate(names, start=first):
        text = re.sub(rf"\b{name}\b", str(number), text)
    return text


def _numbers(text: str, low: int, high: int, what: str, *, period: int = 0) -> tuple[int, ...]:
    """Return the numbers of a field. With ``period``, a range may cross the end: ``fri-mon``."""
    found: set[int] = set()
    for part in text.split(","):
        match = _PART.fullmatch(part)
        if match is None:
            raise ValueError(f"{part!r} is not a valid {what} of a cron line")
        is_single = match["first"] and not match["step"]  # ``5``, but ``5/10`` means ``5-59/10``.
        first = int(match["first"] or low)
        last = int(match["last"] or (first if is_single else high))
        if not (low <= first <= high and low <= last <= high and (first <= last or period)):
            raise ValueError(
                f"{part!r} is not a valid {what}; it must be between {low} and {high}"
            )
        if last < first:
            last += period
        found.update(range(first, last + 1, int(match["step"] or 1)))
    return tuple(sorted(found))


# Return whether a maintenance window is open, and when that changes.
#
# Windows are in local time. If daylight saving time skips a time, the window opens at the moment
# of the change. If a time occurs twice, the first one counts. A ``duration`` is real time.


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


def spans_around(
    window: Window, blackouts: Iterable[Blackout], now: datetime
) -> tuple[Span | None, Span | None]:
    """Return the last opening that has begun within a year, and the next one.

    Openings that touch each other stay apart. Those that black-outs cover are left out.
    """
    closed = sorted(map(_blackout_span, blackouts))
    zone = ZoneInfo(window.zone)
    today = now.astimezone(zone).date()

    def spans(days: range) -> Iterator[Span]:
        for offset in days:
            of_day = sorted(_spans_on(window, today + offset * _DAY, zone), reverse=days.step < 0)
            for start, end in of_day:
                if (opens_at := _after_blackouts(start, closed)) < end:
                    yield opens_at, end

    begun = (span for span in spans(range(0, -367, -1)) if span[0] <= now)
    # A black-out delays an opening of the last days that lasts beyond it.
    coming = (span for span in spans(range(-7, HORIZON.days)) if span[0] > now)
    return next(begun, None), next(coming, None)


def _after_blackouts(at: datetime, closed: Iterable[Span]) -> datetime:
    for start, end in closed:
        if start <= at < end:
            at = end
    return at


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
            if not window.opens_on(day):
                return
            last = day if window.end > window.start else day + _DAY
            start = instant(datetime.combine(day, window.start), zone)
            yield start, instant(datetime.combine(last, window.end), zone)
