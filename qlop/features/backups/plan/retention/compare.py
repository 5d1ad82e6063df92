"""Find out whether another retention would delete existing backups sooner.

The same rule applies to scheduled snapshots and to dumps.
"""

import functools
from collections.abc import Collection, Iterator
from dataclasses import astuple
from datetime import datetime, timedelta
from itertools import islice
from zoneinfo import ZoneInfo

from qlop.model.archives.retention import Periods, RetentionPolicy, kept, kept_periods, periods_of
from qlop.model.times.schedule import PAUSE_DAYS, PAUSE_START
from qlop.model.times.windows import parse_cron
from qlop.rules.builder import schedule_times

_WEEK, _MONTH, _YEAR = 7.0, 30.4, 365.25
_ROUNDING = 0.001
"""In days."""


def may_shorten(before: RetentionPolicy, after: RetentionPolicy) -> bool:
    """Return whether ``after`` could delete any backup sooner. Then the backups must be known."""
    if after.keep.keeps_everything:
        return False
    return before.keep.keeps_everything or not _only_extends(before, after)


def _only_extends(before: RetentionPolicy, after: RetentionPolicy) -> bool:
    """Return whether only the last rule keeps more, or rules for longer periods are added."""
    old, new = astuple(before.keep), astuple(after.keep)
    last = max(rule for rule, count in enumerate(old) if count)
    return before.cron == after.cron and old[:last] == new[:last] and old[last] <= new[last]


def keeps_less(before: RetentionPolicy, after: RetentionPolicy) -> bool:
    """Return whether ``after`` has a lower number, or reaches less far back."""
    if after.keep.keeps_everything or before == after:
        return False
    has_fewer = after.keep.at_least(before.keep) != after.keep
    return has_fewer or _reaches_less(before, after)


def shortens(
    times: Collection[datetime],
    before: RetentionPolicy,
    after: RetentionPolicy,
    zone: str,
    now: datetime,
) -> bool:
    """Return whether ``after`` deletes one of the backups with these times sooner."""
    if not times or not may_shorten(before, after):
        return False
    if before.keep.keeps_everything or _reaches_less(before, after):
        return True
    return any(
        (kept(listed, before.keep, zone) - kept(listed, after.keep, zone)).intersection(times)
        for listed in (times, _with_next(times, after, zone, now))
    ) or bool(deleted_sooner(times, before, after, zone, now))


def deleted_next(
    times: Collection[datetime], policy: RetentionPolicy, zone: str, now: datetime
) -> frozenset[datetime]:
    """Return the backups that are deleted at the latest when the next one is made."""
    return frozenset(times) - kept(_with_next(times, policy, zone, now), policy.keep, zone)


def _with_next(
    times: Collection[datetime], policy: RetentionPolicy, zone: str, now: datetime
) -> Collection[datetime]:
    following = schedule_times.next_due(policy.schedule(zone), now)
    return times if following is None else {*times, following}


def _reaches_less(before: RetentionPolicy, after: RetentionPolicy) -> bool:
    """Return whether the backups that a rule of ``before`` keeps would not become as old.

    ``daily: 30`` reaches further back than ``last: 3``, if there is one backup a day. But ``weekly``
    does not help the backups that ``daily`` keeps: it keeps only one in seven.
    """
    steps = steps_of(before.cron)

    def reach(policy: RetentionPolicy, step_max: float) -> float:
        rules = zip(astuple(policy.keep), steps_of(policy.cron), steps, strict=True)
        return float(sum(count * days for count, days, step in rules if step <= step_max))

    return any(reach(after, step) < reach(before, step) - _ROUNDING for step in steps)


@functools.cache
def steps_of(line: str) -> tuple[float, ...]:
    """Return for each rule how many days lie between the backups that it keeps, on average."""
    cron = parse_cron(line)
    if len(cron.days) == 31 and len(cron.months) == 12 and not cron.either_day:
        daily = _WEEK / len(cron.weekdays)
    else:
        days = (PAUSE_START + timedelta(days=number) for number in range(PAUSE_DAYS))
        daily = PAUSE_DAYS / max(sum(map(cron.is_due_on, days)), 1)
    hourly = daily / len(cron.hours)
    longer = (max(daily, period) for period in (_WEEK, _MONTH, _YEAR))
    return (hourly / len(cron.minutes), hourly, daily, *longer)


# Run two retentions into the future, and find the existing backups that one deletes sooner.
#
# Higher numbers are no proof. Weeks cross the ends of months: a weekly backup can take the place
# of the last backup of its month, which is then deleted.

RUNS_MAX = 20_000
"""The end of a forecast: 54 years of daily backups, or 2 years of hourly ones."""

_OTHER_SCHEDULE = timedelta(days=1)
"""Another schedule deletes at another time of the day. Less than this is not sooner."""


def deleted_sooner(
    times: Collection[datetime],
    before: RetentionPolicy,
    after: RetentionPolicy,
    zone: str,
    now: datetime,
) -> frozenset[datetime]:
    """Return the backups that ``after`` deletes sooner, or may delete sooner after the forecast."""
    listed, local = sorted(times, reverse=True), ZoneInfo(zone)
    # Guests whose backups are from the same hours share a forecast, until the next backup is due.
    backups = tuple(
        periods_of(-1 - place, at.astimezone(local)) for place, at in enumerate(listed)
    )
    old, new = (
        _deletions(backups, one, zone, schedule_times.next_due(one.schedule(zone), now))
        for one in (before, after)
    )
    margin = timedelta.resolution if before.cron == after.cron else _OTHER_SCHEDULE
    return frozenset(
        at
        for at, (_, latest), (earliest, _) in zip(listed, old, new, strict=True)
        if earliest is not None and (latest is None or latest - earliest >= margin)
    )


@functools.lru_cache(maxsize=1024)
def _deletions(
    backups: tuple[Periods, ...], policy: RetentionPolicy, zone: str, first: datetime | None
) -> tuple[tuple[datetime | None, datetime | None], ...]:
    """Return the earliest and the latest time at which each backup is deleted. None is never."""
    existing, waiting, local, at = list(backups), set(backups), ZoneInfo(zone), None
    deleted: dict[Periods, datetime] = {}
    for number, at in enumerate(_runs(policy, zone, first)):
        existing = kept_periods([periods_of(number, at.astimezone(local)), *existing], policy.keep)
        deleted |= dict.fromkeys(waiting.difference(existing), at)
        waiting.intersection_update(existing)
        if not waiting:
            break
    return tuple((deleted.get(one, at), deleted.get(one)) for one in backups)


def _runs(policy: RetentionPolicy, zone: str, first: datetime | None) -> Iterator[datetime]:
    if first is not None:
        yield first
        yield from islice(schedule_times.all_due(policy.schedule(zone), first), RUNS_MAX)
