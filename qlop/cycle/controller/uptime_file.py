"""Count the uptime of services after each cycle, and keep it in a file beside the journal."""

import asyncio
from collections.abc import Mapping
from datetime import date, timedelta
from zoneinfo import ZoneInfo

from qlop.adapters.state import table
from qlop.adapters.state.store import StateFile, StateStore
from qlop.adapters.system import progress
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.action.verb import verb_of
from qlop.model.ids import ServiceName
from qlop.model.status.late_downtime import Counted, RecentCounts, count_blackouts
from qlop.model.status.node_outage import with_proven_outages
from qlop.model.status.service_uptime import (
    ServiceState,
    ServiceUptime,
    interrupts,
    service_states,
)

SAVED_EVERY = timedelta(minutes=5)
"""After a crash, at most this much of the watched time is unknown."""


class UptimeFile:
    """The uptime of all services. The state after a cycle counts until the next cycle."""

    def __init__(self, store: StateStore) -> None:
        self._file = StateFile(store, table.UPTIME, ServiceUptime)
        self._recent = RecentCounts()
        self.counted = self._file.with_earlier(self._file.load(ServiceUptime()), _joined)
        self._is_changed = False
        self._last: CycleResult | None = None
        self._today = date.min
        self._not_up: Mapping[ServiceState, list[ServiceName]] | None = None
        """The services that were not up in the last cycle. None if the cluster was unknown."""

    def note(self, result: CycleResult, *, gap_max: timedelta) -> None:
        """Count the time since the last cycle, unless it is longer than ``gap_max``."""
        status, last = with_proven_outages(result.status), self._last
        today = status.at.astimezone(ZoneInfo(status.zone)).date()
        gap = status.at - last.status.at if last is not None else timedelta()
        is_known = status.is_read
        if is_known and last and self._not_up is not None and timedelta() < gap <= gap_max:
            seconds = int(status.at.timestamp()) - int(last.status.at.timestamp())
            self.counted.count(today, seconds, self._not_up)
            self._recent.add(
                Counted(
                    day=today,
                    began_at=last.status.at,
                    ended_at=status.at,
                    seconds=seconds,
                    not_up=self._not_up,
                )
            )
            self._is_changed = True
        self._last = result
        if not is_known or result.inputs is None:
            self._not_up = None
            return
        desired = result.inputs.desired
        if today != self._today:
            self._today = today
            self.counted.forget(desired.services)
        elif last is not None and self._not_up is not None and _has_same_states(last, result):
            return
        actions = result.plan.on_guests if result.plan is not None else ()
        stopping = {
            one.action.subject
            for one in actions
            if one.id in result.started and interrupts(verb_of(one.action), one.impact)
        }
        self.counted.forget_deleted(result.inputs.observed.guests)
        count_blackouts(self.counted, status, desired)
        self._recent.correct(self.counted, status, desired)
        states = service_states(status, desired, stopping)
        self._not_up = None if states is None else self.counted.follow(states, today)

    async def run(self) -> None:
        """Save regularly, and when the daemon stops."""
        try:
            while True:
                await progress.rest(asyncio.sleep(SAVED_EVERY.total_seconds()))
                self.save()
        finally:
            self.save()

    def save(self) -> None:
        """Write the file if something was counted."""
        if self._is_changed:
            self._file.save(self.counted)
            self._is_changed = False


def _joined(newer: ServiceUptime, earlier: ServiceUptime) -> ServiceUptime:
    """Return the days of both machines. Of two counts of one day, the longer one stays."""
    joined = ServiceUptime(first_days={**newer.first_days})
    for name, first in earlier.first_days.items():
        joined.first_days[name] = min(first, newer.first_days.get(name, first))
    for uptime in (newer, earlier):
        for day, watched in uptime.days.items():
            if day in joined.days and joined.days[day].seconds >= watched.seconds:
                continue
            # A service without a count would seem to have been up.
            for name, first in joined.first_days.items():
                if first <= day < uptime.first_days.get(name, date.max):
                    watched.add(ServiceState.UNKNOWN, [name], watched.seconds)
            joined.days[day] = watched
    return joined


def _has_same_states(last: CycleResult, result: CycleResult) -> bool:
    """Return whether a cycle has found nothing new. This takes no time in a large cluster."""
    return (
        result.plan is last.plan
        and result.started == last.started
        and result.status.unhealthy == last.status.unhealthy
        and result.status.other_unhealthy == last.status.other_unhealthy
        and result.status.incidents == last.status.incidents
        and result.status.other_health == last.status.other_health
        and result.status.watched is last.status.watched
        and result.status.orders == last.status.orders
        and result.status.nodes == last.status.nodes
        and result.status.unmanaged is last.status.unmanaged
    )
