"""Count the uptime of services after each cycle, and keep it in a file beside the journal."""

import asyncio
from collections.abc import Mapping
from datetime import date, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import structlog
from pydantic import TypeAdapter, ValidationError

from qlop.controller.cycle import CycleResult
from qlop.model.action.verb import verb_of
from qlop.model.ids import ServiceName
from qlop.model.messages.finding import Finding
from qlop.model.reading import Known, Unknown
from qlop.model.status.late_downtime import Counted, RecentCounts, count_blackouts
from qlop.model.status.service_uptime import (
    ServiceState,
    ServiceUptime,
    interrupts,
    service_states,
)
from qlop.system import atomic_file

NAME = "uptime.json"
SAVED_EVERY = timedelta(minutes=5)
"""After a crash, at most this much of the watched time is unknown."""

log = structlog.get_logger(__name__)


class UptimeFile:
    """The uptime of all services. The state after a cycle counts until the next cycle."""

    def __init__(self, path: Path, *, saves: bool, earlier: Path | None = None) -> None:
        """Until ``path`` exists, ``earlier`` is read: a daemon goes on where its watcher has ended."""
        self._earlier = earlier or path
        self._recent = RecentCounts()
        self.counted = ServiceUptime()
        self._path = path
        self._saves = saves
        self._format = TypeAdapter(ServiceUptime)
        self._is_read = self._is_changed = False
        self._error = ""
        self._last: CycleResult | None = None
        self._today = date.min
        self._not_up: Mapping[ServiceState, list[ServiceName]] | None = None
        """The services that were not up in the last cycle. None if the cluster was unknown."""

    def note(self, result: CycleResult, *, gap_max: timedelta) -> None:
        """Count the time since the last cycle, unless it is longer than ``gap_max``."""
        if not self._is_read:  # Only now, because another daemon may have written it meanwhile.
            self._is_read, self.counted = True, self._read()
        status, last = result.status, self._last
        today = status.at.astimezone(ZoneInfo(status.zone)).date()
        gap = status.at - last.status.at if last is not None else timedelta()
        is_known = status.quorate and status.reconciled_at == status.at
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
        if not is_known or result.source is None:
            self._not_up = None
            return
        desired = result.source.desired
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
        self.counted.forget_deleted(result.source.observed.guests)
        count_blackouts(self.counted, status, desired)
        self._recent.correct(self.counted, status, desired)
        states = service_states(status, desired, stopping)
        self._not_up = None if states is None else self.counted.follow(states, today)

    def findings(self) -> tuple[Finding, ...]:
        """Return a warning if the file can't be written."""
        finding = Finding.warning(
            "uptime-not-saved",
            f"The uptime of the services can't be saved in {self._path}: {self._error}",
            hint="Check the free space and the owner of this directory. qlop tries again.",
        )
        return (finding,) if self._error else ()

    async def run(self) -> None:
        """Save regularly, and when the daemon stops."""
        try:
            while True:
                await asyncio.sleep(SAVED_EVERY.total_seconds())
                self.save()
        finally:
            self.save()

    def save(self) -> None:
        """Write the file if something was counted."""
        if self._saves and self._is_changed:
            try:
                atomic_file.write(self._path, self._format.dump_json(self.counted))
            except OSError as error:
                self._error = error.strerror or str(error)
            else:
                self._error, self._is_changed = "", False

    def _read(self) -> ServiceUptime:
        path = self._path if self._path.exists() else self._earlier
        if isinstance(saved := read(path), Known):
            return saved.value
        log.warning("earlier uptime is unknown: its file can't be read", file=str(self._path))
        return ServiceUptime()


def read(path: Path) -> Known[ServiceUptime] | Unknown:
    """Return the saved uptime. It has no days if the file does not exist."""
    try:
        return Known(TypeAdapter(ServiceUptime).validate_json(path.read_bytes()))
    except FileNotFoundError:
        return Known(ServiceUptime())
    except OSError as error:
        return Unknown(f"{path.name} can't be read: {error.strerror}")
    except ValidationError:
        return Unknown(f"{path.name} is damaged")


def _has_same_states(last: CycleResult, result: CycleResult) -> bool:
    """Return whether a cycle has found nothing new. This takes no time in a large cluster."""
    return (
        result.plan is last.plan
        and result.started == last.started
        and result.status.unhealthy == last.status.unhealthy
        and result.status.watched is last.status.watched
        and result.status.nodes == last.status.nodes
        and result.status.unmanaged is last.status.unmanaged
    )
