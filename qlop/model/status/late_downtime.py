"""Count the part of an outage that had passed before qlop knew of it.

A hang is certain only after minutes, and a crash may begin and end between two cycles.
"""

from collections import deque
from collections.abc import Collection, Iterator, Mapping
from dataclasses import field
from datetime import UTC, date, datetime, time, timedelta
from itertools import pairwise
from zoneinfo import ZoneInfo

from qlop.model.desired.state import Desired
from qlop.model.history.incident import Incident, IncidentKind
from qlop.model.ids import ServiceName
from qlop.model.orders.endless import written_end
from qlop.model.status.guest_record import GuestRecord, GuestRecords, State
from qlop.model.status.service_uptime import ServiceState, ServiceUptime, uptime_name
from qlop.model.status.silences import Silences
from qlop.model.status.status import Status
from qlop.model.value_class import value_class

CORRECTED_FOR = timedelta(minutes=40)
"""No task hides an outage for longer."""


@value_class
class Counted:
    """The time between two cycles, as it was counted."""

    day: date
    began_at: datetime
    ended_at: datetime
    seconds: int
    not_up: Mapping[ServiceState, Collection[ServiceName]]
    corrected: set[ServiceName] = field(default_factory=set)


class RecentCounts:
    """The last counts, which may still turn out as downtime."""

    def __init__(self) -> None:
        self._counts: deque[Counted] = deque()

    def add(self, counted: Counted) -> None:
        """Keep a count, and forget the old ones."""
        self._counts.append(counted)
        while abs(counted.ended_at - self._counts[0].ended_at) > CORRECTED_FOR:
            self._counts.popleft()

    def correct(self, uptime: ServiceUptime, status: Status, desired: Desired) -> None:
        """Count each known outage from its beginning. A second call changes nothing."""
        silences = Silences(status)
        for guest, since, until in _outages(status):
            name = _counted_as(guest, desired)
            if name is None or name not in uptime.first_days:
                continue
            for counted in self._counts:
                if since < counted.ended_at and counted.began_at < until:
                    _recount(uptime, counted, name, _state_at(counted.ended_at, guest, silences))
        for boot in status.incidents:
            if boot.kind is IncidentKind.UNCLEAN_BOOT and status.at - boot.at <= CORRECTED_FOR:
                self._count_boot(uptime, boot, status, desired)

    def _count_boot(
        self, uptime: ServiceUptime, boot: Incident, status: Status, desired: Desired
    ) -> None:
        """Count a reset that was over before qlop had judged the node. Its guests were unknown."""
        own = (guest for guest in GuestRecords(status) if guest.node == boot.node)
        guests = {_counted_as(guest, desired): guest for guest in own}
        silences = Silences(status)
        for counted in self._counts:
            if boot.at < counted.ended_at and counted.began_at < (boot.ended_at or boot.at):
                for name in counted.not_up.get(ServiceState.UNKNOWN, ()):
                    if name in guests:
                        state = _state_at(counted.ended_at, guests[name], silences)
                        _recount(uptime, counted, name, state)


def count_blackouts(uptime: ServiceUptime, status: Status, desired: Desired) -> None:
    """Count the time of each new blackout. No cycle has counted it, so all others stay unknown."""
    records = GuestRecords(status)
    silences = Silences(status)
    edges = {at for order in status.silences for at in (order.starts_at, written_end(order.until))}
    for blackout in status.seen.blackouts:
        found = filter(None, map(records.with_vmid, blackout.vmids))
        guests = {_counted_as(guest, desired): guest for guest in found}
        inside = sorted(at for at in edges if blackout.at < at < blackout.ended_at)
        for since, until in pairwise([blackout.at, *inside, blackout.ended_at]):
            not_up: dict[ServiceState, list[ServiceName]] = {}
            for name in uptime.first_days:
                state = ServiceState.UNKNOWN
                if name in guests:
                    state = _state_at(since, guests[name], silences)
                not_up.setdefault(state, []).append(name)
            for day, seconds in _by_day(since, until, ZoneInfo(status.zone)):
                uptime.count(day, seconds, not_up)


def _state_at(at: datetime, guest: GuestRecord, silences: Silences) -> ServiceState:
    """Return how the outage of a guest is counted at a time."""
    return ServiceState.PLANNED if silences.of_guest(guest, at) else ServiceState.DOWN


def _by_day(since: datetime, until: datetime, zone: ZoneInfo) -> Iterator[tuple[date, int]]:
    while since < until:
        day = since.astimezone(zone).date()
        midnight = datetime.combine(day + timedelta(days=1), time(), zone).astimezone(UTC)
        yield day, int((min(until, midnight) - since).total_seconds())
        since = midnight


def _outages(status: Status) -> Iterator[tuple[GuestRecord, datetime, datetime]]:
    records = GuestRecords(status)
    for troubled in status.seen.guests:
        guest = records.with_vmid(troubled.vmid)
        if guest is not None and guest.state is State.DOWN:
            yield guest, troubled.since, status.at
    for guest in records.unusual:
        if guest.state is State.DOWN and guest.health is not None:
            starts = (state.failing_since for state in guest.health.failed)
            yield from ((guest, since, status.at) for since in starts if since)
    for crash in status.seen.crashes:
        until = crash.ended_at or status.at
        if status.at - until <= CORRECTED_FOR and (guest := records.with_vmid(crash.vmid)):
            yield guest, crash.at, until


def _counted_as(guest: GuestRecord, desired: Desired) -> ServiceName | None:
    """Return what is down with a guest. A service with further guests is not."""
    if guest.declared is None:
        return uptime_name(guest.vmid) if guest.vmid else None
    service = desired.services.get(guest.declared.service)
    if service is not None and [*service.guests] == [guest.name]:
        return guest.declared.service
    return None


def _recount(
    uptime: ServiceUptime, counted: Counted, name: ServiceName, state: ServiceState
) -> None:
    if name in counted.corrected or counted.day not in uptime.days:
        return
    counted.corrected.add(name)
    day = uptime.days[counted.day]
    for before, names in counted.not_up.items():
        if name in names:
            day.add(before, [name], -counted.seconds)
    day.add(state, [name], counted.seconds)
