"""Run two retentions into the future, and find the existing backups that one deletes sooner.

Higher numbers are no proof. Weeks cross the ends of months: a weekly backup can take the place of
the last backup of its month, which is then deleted.
"""

import functools
from collections.abc import Collection, Iterator
from datetime import datetime, timedelta
from itertools import islice
from zoneinfo import ZoneInfo

from qlop.guests.builder import schedule_times
from qlop.model.retention import Periods, RetentionPolicy, kept_periods, periods_of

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
