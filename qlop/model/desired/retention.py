"""Choose which copies to keep, by the same rules as PVE's ``prune-backups``.

Each rule keeps the newest copy of each of its periods, and looks only at periods in which no copy
is kept already. Periods are those of the local time zone; weeks begin on Monday.
"""

import functools
from collections.abc import Callable, Collection, Hashable, Mapping
from dataclasses import dataclass, fields
from datetime import datetime
from zoneinfo import ZoneInfo

from qlop.model.desired.schedule import Schedule, parse_schedule


@dataclass(frozen=True, slots=True, kw_only=True)
class Retention:
    """How many copies to keep. The rules apply in the order of these fields."""

    last: int = 0
    hourly: int = 0
    daily: int = 0
    weekly: int = 0
    monthly: int = 0
    yearly: int = 0

    @property
    def keeps_everything(self) -> bool:
        """Return whether no rule is set: then nothing is ever removed."""
        return not any(getattr(self, rule.name) for rule in fields(self))

    def pve_text(self) -> str:
        """Return the value of PVE's option ``prune-backups``."""
        rules = [(rule.name, getattr(self, rule.name)) for rule in fields(self)]
        return ",".join(f"keep-{name}={count}" for name, count in rules if count) or "keep-all=1"

    def at_least(self, other: "Retention") -> "Retention":
        """Return the retention with the higher count for each rule."""
        if self.keeps_everything or other.keeps_everything:
            return Retention()
        names = (rule.name for rule in fields(self))
        return Retention(**{one: max(getattr(self, one), getattr(other, one)) for one in names})


def parse_retention(text: str) -> Retention:
    """Return the retention in PVE's option ``prune-backups``. Invalid rules are left out."""
    given = dict(part.removeprefix("keep-").partition("=")[::2] for part in text.split(","))
    names = (rule.name for rule in fields(Retention))
    return Retention(**{one: int(given[one]) for one in names if given.get(one, "").isdecimal()})


@dataclass(frozen=True, slots=True, kw_only=True)
class RetentionPolicy:
    """All that decides how long a copy lives: the rules, the schedule, and where they apply."""

    keep: Retention
    cron: str
    place: str = ""

    def schedule(self, zone: str) -> Schedule:
        """Return when new copies are made."""
        return _schedule(self.cron, zone)

    def follow(self, wanted: Schedule) -> Schedule:
        """Return the schedule of this policy: ``wanted`` with its text, if that is the same."""
        return wanted if wanted.cron.text == self.cron else self.schedule(wanted.zone)

    def effect(self, noun: str) -> str:
        """Return for a message what the policy does."""
        if self.keep.keeps_everything:
            return f"all {noun}s are kept"
        return f"{noun}s continue with {self.keep.pve_text()}"


@functools.cache
def _schedule(line: str, zone: str) -> Schedule:
    return parse_schedule(line, zone)


_PERIODS: Mapping[str, Callable[[datetime], Hashable]] = {
    "last": lambda at: at,
    "hourly": lambda at: (at.date(), at.hour),
    "daily": lambda at: at.date(),
    "weekly": lambda at: at.isocalendar()[:2],
    "monthly": lambda at: (at.year, at.month),
    "yearly": lambda at: at.year,
}


def kept(times: Collection[datetime], retention: Retention, zone: str) -> frozenset[datetime]:
    """Return the times of the copies to keep."""
    if retention.keeps_everything:
        return frozenset(times)
    local = {at: at.astimezone(ZoneInfo(zone)) for at in sorted(times, reverse=True)}
    keep: set[datetime] = set()
    removed: set[datetime] = set()
    for name, period_of in _PERIODS.items():
        covered = {period_of(local[at]) for at in keep}
        chosen: set[Hashable] = set()
        for at, local_time in local.items():
            period = period_of(local_time)
            if at in keep or at in removed or period in covered:
                continue
            if period in chosen:
                removed.add(at)
                continue
            if len(chosen) >= getattr(retention, name):
                break
            chosen.add(period)
            keep.add(at)
    return frozenset(keep)
