"""Remember where each guest of PVE HA last ran, and how old its copies were.

The state of replication dies with its node. So qlop keeps the last one in a file, which the
journal would repeat every minute. An old file, after qlop was off or failed over itself, still
gives upper bounds.
"""

from collections.abc import Mapping
from datetime import datetime, timedelta
from pathlib import Path

import structlog
from pydantic import TypeAdapter, ValidationError

from qlop.features.survive.plan.failovers import followed
from qlop.model.features.protections.replicas import LastSeen
from qlop.model.features.survive import Failover, SurviveStatus
from qlop.model.ids import VmId
from qlop.model.plan.plan import Plan, PlanInput
from qlop.system import atomic_file

log = structlog.get_logger()

WRITE_EVERY = timedelta(minutes=1)

_FILE = TypeAdapter(dict[VmId, LastSeen])


class FailoverWatch:
    """Follows the guests that PVE HA manages. Without a ``file``, it forgets them at a restart."""

    def __init__(self, file: Path | None = None) -> None:
        self._file = file
        self._seen: dict[VmId, LastSeen] | None = None
        self._written_at: datetime | None = None

    def ended(
        self, source: PlanInput, plan: Plan, watched: tuple[SurviveStatus, ...]
    ) -> list[Failover]:
        """Return the failovers that have ended since the last call."""
        if not source.observed.complete:
            return []
        before = self._read() if self._seen is None else self._seen
        after, found = followed(before, source, plan, watched)
        self._seen = after
        if after != before:
            self._write(source.now, at_once=_places(after) != _places(before))
        return found

    def _read(self) -> dict[VmId, LastSeen]:
        try:
            seen = _FILE.validate_json(self._file.read_bytes()) if self._file else {}
        except (OSError, ValidationError):
            return {}
        return seen if all(map(_has_zones, seen.values())) else {}

    def _write(self, now: datetime, *, at_once: bool) -> None:
        is_due = at_once or self._written_at is None or abs(now - self._written_at) >= WRITE_EVERY
        if self._file is None or not is_due:
            return
        self._written_at = now
        try:
            atomic_file.write(self._file, _FILE.dump_json(self._seen or {}))
        except OSError as error:
            log.warning("the times of copies were not saved", error=str(error))


def _places(seen: Mapping[VmId, LastSeen]) -> object:
    return {vmid: (one.node, one.offline_at) for vmid, one in seen.items()}


def _has_zones(last: LastSeen) -> bool:
    times = (last.at, last.offline_at, *(last.copies or {}).values())
    return all(at is None or at.tzinfo for at in times)
