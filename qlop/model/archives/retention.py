"""Describe how long backups, snapshots and dumps are kept, and who has agreed to that."""

import functools
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import fields, replace
from datetime import datetime
from enum import Enum
from zoneinfo import ZoneInfo

from qlop.model.formats.stored_text import stored_fields
from qlop.model.ids import ActionId, ObjectId, ServiceName, VmId
from qlop.model.times.lifetime import Lifetime
from qlop.model.times.schedule import Schedule, parse_schedule
from qlop.model.value_class import value_class

# Choose which copies to keep, by the same rules as PVE's ``prune-backups``.
#
# Each rule keeps the newest copy of each of its periods, and looks only at periods in which no
# copy is kept already. Periods are those of the local time zone; weeks begin on Monday.


@value_class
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
        """Return the value of PVE's option ``prune-backups``. The ids of actions contain it."""
        rules = stored_fields(self).items()
        return ",".join(f"keep-{name}={count}" for name, count in rules if count) or "keep-all=1"

    def text(self) -> str:
        """Return the rules as a manifest has them: ``{daily: 7, monthly: 12}``."""
        rules = [(rule.name, getattr(self, rule.name)) for rule in fields(self)]
        listed = ", ".join(f"{name}: {count}" for name, count in rules if count)
        return f"{{{listed}}}" if listed else "all"

    def at_least(self, other: Retention) -> Retention:
        """Return the retention with the higher count for each rule."""
        if self.keeps_everything or other.keeps_everything:
            return Retention()
        names = (rule.name for rule in fields(self))
        return Retention(**{one: max(getattr(self, one), getattr(other, one)) for one in names})


def parse_retention(text: str) -> Retention:
    """Return the retention in PVE's option ``prune-backups``. Invalid rules are left out."""
    given = dict(part.removeprefix("keep-").partition("=")[::2] for part in text.split(","))
    names = (rule.name for rule in fields(Retention))
    valid = (one for one in names if re.fullmatch(r"\d{1,18}", given.get(one, "")))
    return Retention(**{one: int(given[one]) for one in valid})


@value_class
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
        return f"{noun}s continue with the retention {self.keep.text()}"


@functools.cache
def _schedule(line: str, zone: str) -> Schedule:
    return parse_schedule(line, zone)


Periods = tuple[int, int, int, int, int, int]
"""The number of a copy, and its hour, day, week, month and year: one for each rule."""


def periods_of(number: int, local: datetime) -> Periods:
    """Return the periods of a copy that was made at this local time."""
    day, year = local.toordinal(), local.year
    return (
        number,
        day * 24 + local.hour,
        day,
        day - local.weekday(),
        year * 12 + local.month,
        year,
    )


def kept(times: Collection[datetime], retention: Retention, zone: str) -> frozenset[datetime]:
    """Return the times of the copies to keep."""
    if retention.keeps_everything:
        return frozenset(times)
    listed, local = sorted(set(times), reverse=True), ZoneInfo(zone)
    copies = [periods_of(number, at.astimezone(local)) for number, at in enumerate(listed)]
    return frozenset(listed[copy[0]] for copy in kept_periods(copies, retention))


def kept_periods(copies: Sequence[Periods], keep: Retention) -> list[Periods]:
    """Return the copies that the rules keep. Both lists begin with the newest copy."""
    counts = (keep.last, keep.hourly, keep.daily, keep.weekly, keep.monthly, keep.yearly)
    found: list[Periods] = []
    is_kept: dict[int, bool] = {}
    for rule, count in enumerate(counts):
        if not count:
            continue
        covered = {copy[rule] for copy in found}
        chosen: set[int] = set()
        for copy in copies:
            period = copy[rule]
            if copy[0] in is_kept or period in covered:
                continue
            if period not in chosen:
                if len(chosen) >= count:
                    break
                found.append(copy)
            is_kept[copy[0]] = period not in chosen
            chosen.add(period)
    return [copy for copy in copies if is_kept.get(copy[0])]


# Remember which retention may delete the backups, snapshots and dumps that exist.
#
# Backups and snapshots are remembered by VMID. So a retention stays with a guest that is renamed,
# or that returns after it was replaced.


class Kept(Enum):
    """What a retention keeps."""

    BACKUP = "backup"
    SNAPSHOT = "snapshot"
    DUMP = "dump"

    def of(self, owner: VmId | str) -> str:
        """Return the key for those of one guest, or of one ``DatabaseDump``."""
        return f"{self.value}/{owner}"


OF_STORAGE = "storage/"


def storage_key(storage: str, node: str) -> str:
    """Return the key for the retention that PVE applies to the backups of a node on a storage."""
    return f"{OF_STORAGE}{storage}/{node}"


@value_class
class RetentionApproved:
    """The journal record of a new retention policy. ``policy`` applies to ``keys`` from now on.

    ``approval`` is what a person has approved. None: the policy deletes nothing sooner. The
    retention of a storage has no service and no schedule.
    """

    lifetime = Lifetime.IN_HISTORY
    at: datetime
    service: ServiceName
    name: ObjectId
    keys: tuple[str, ...]
    policy: RetentionPolicy
    approval: ActionId | None = None


def approved_policy(
    retentions: Mapping[str, RetentionApproved], key: str, wanted: RetentionPolicy
) -> RetentionPolicy:
    """Return the policy that applies at the place of ``wanted``. Without one, all is kept."""
    known = retentions.get(key)
    is_here = known is not None and known.policy.place == wanted.place
    return known.policy if known is not None and is_here else replace(wanted, keep=Retention())


_NAME = re.compile(r"qlop-auto-\d{8}-\d{4}")


def snapshot_name(due: datetime, zone: str) -> str:
    """Return the name of the snapshot for a scheduled time: ``qlop-auto-20261224-0230``."""
    return f"qlop-auto-{due.astimezone(ZoneInfo(zone)):%Y%m%d-%H%M}"


def is_scheduled(name: str) -> bool:
    """Return whether a snapshot has the name of a scheduled one."""
    return _NAME.fullmatch(name) is not None
