"""Decide the state of each guest and node on the page."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import Enum
from typing import TypeVar

from qlop.model.features.backups import BackupStatus
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.ids import GuestName
from qlop.model.needs import Need
from qlop.model.observed.usage import Load
from qlop.model.orders import Restore
from qlop.model.outage import CLUSTER, Cause, Outage, outages
from qlop.model.plan.plan import PlanInput
from qlop.model.status import BEFORE_FIRST_CYCLE, Status, SubjectStatus
from qlop.model.verdict import Act, Hold, held_in
from qlop.model.waits import need_in

ROWS_MAX = 10
"""Lists have only their first rows, so that an update is small in a cluster of any size."""

FULL_SHARE = 0.9
"""Fuller storages and file systems need attention."""

Fields = dict[str, object]
T = TypeVar("T")


class GuestState(Enum):
    """The state of a guest in one word, the most urgent first."""

    DOWN = "down"
    ATTENTION = "attention"
    UNKNOWN = "unknown"
    CHANGING = "changing"
    WAITING = "waiting"
    RUNNING = "running"
    STOPPED = "stopped"


PROBLEMS = frozenset({GuestState.DOWN, GuestState.ATTENTION, GuestState.UNKNOWN})


@dataclass(frozen=True, slots=True, kw_only=True)
class Situation:
    """A status, with the conclusions that all parts of the page share."""

    status: Status
    now: datetime
    is_current: bool
    """The status shows the cluster as it is now."""
    outages: Mapping[str, Outage]
    backups: Mapping[GuestName, BackupStatus]
    source: PlanInput | None

    def by_remedy(self, guests: Sequence[str]) -> dict[str, list[str]]:
        """Return guests that are down, grouped by what a person can do for them."""
        groups: dict[str, list[str]] = {}
        for name in guests:
            groups.setdefault(self.outages[name].remedy, []).append(name)
        return groups

    def state_of(self, guest: SubjectStatus) -> GuestState:
        """Return the state of a guest."""
        backup = self.backups.get(guest.name)
        if not self.is_current:
            return GuestState.UNKNOWN
        if guest.name in self.outages:
            return GuestState.DOWN
        need = need_in(self.status, guest)
        if guest.inflight is not None and need is not Need.PERSON:
            return GuestState.CHANGING
        if guest.power is Power.UNKNOWN:
            return GuestState.UNKNOWN
        if need is Need.PERSON or self.full_disk_of(guest):
            return GuestState.ATTENTION
        if guest.warnings or (backup is not None and need_in(self.status, backup) is Need.PERSON):
            return GuestState.ATTENTION
        if isinstance(guest.verdict, Act):
            return GuestState.CHANGING
        if need is not Need.INFO and not guest.is_kept:
            return GuestState.WAITING
        if guest.power is not Power.RUNNING:
            return GuestState.STOPPED
        is_healthy = guest.health is None or guest.health.condition is Condition.HEALTHY
        return GuestState.RUNNING if is_healthy else GuestState.UNKNOWN

    def may_restore(self, name: str) -> bool:
        """Return whether a guest is missing, and no order restores it yet."""
        outage = self.outages.get(name)
        guest = self.status.guest_named(name) if outage and outage.cause is Cause.MISSING else None
        return guest is not None and not any(
            isinstance(one, Restore) and one.replica == (guest.service, guest.index)
            for one in self.status.orders
        )

    def not_adopted(self) -> set[GuestName]:
        """Return the existing guests that have a manifest, and wait for their adoption."""
        unmanaged = {one.vmid for one in self.status.unmanaged}
        holds = (
            (one, held_in(one.verdict)) for one in self.status.subjects if one.vmid in unmanaged
        )
        return {one.name for one, held in holds if held and held.reason is Hold.ADOPTION}

    def load_of(self, guest: SubjectStatus) -> Load | None:
        """Return the usage of a guest, None if it is unknown."""
        return self.status.usage.guests.get(guest.vmid) if guest.vmid is not None else None

    def full_disk_of(self, guest: SubjectStatus) -> str:
        """Return which file system of a guest is almost full, empty if none is."""
        load = self.load_of(guest)
        disk = load.fullest if load is not None and load.file_systems else None
        if disk is None or disk.used_share <= FULL_SHARE:
            return ""
        return f"File system {disk.mountpoint} is {disk.used_share:.0%} full."


def situation_of(
    status: Status | None, source: PlanInput | None = None, *, now: datetime, is_old: bool
) -> Situation:
    """Return the situation. ``status`` is None before the first cycle."""
    found = {outage.subject: outage for outage in outages(status)} if status is not None else {}
    is_read = CLUSTER not in found or found[CLUSTER].cause is Cause.NO_GUEST_ANSWERS
    known = status or BEFORE_FIRST_CYCLE
    return Situation(
        status=known,
        now=now,
        is_current=status is not None and is_read and not is_old,
        outages=found,
        source=source,
        backups={backup.guest: backup for backup in known.backups},
    )


def first_rows(
    items: Sequence[T], row: Callable[[T], object] = lambda item: item, limit: int = ROWS_MAX
) -> Fields:
    """Return the rows of the first items, and the number of all items."""
    return {"rows": [row(item) for item in items[:limit]], "total": len(items)}
