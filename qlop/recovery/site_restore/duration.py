"""Predict how long the restore of a site takes, from the sizes of the backups and a rate."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from qlop.model.plan.site_restore import Comeback, Way
from qlop.model.units import MIB
from qlop.reporting.render.site_progress import SiteProgress

ASSUMED_RATE: Final = 100.0 * MIB
"""Bytes of backup a second, until a restore was measured: a network with 1 Gbit/s."""
START: Final = timedelta(minutes=1)
"""From the last restore until the guests are healthy."""
BUILD: Final = timedelta(minutes=10)
"""For a template and the guests that are built from it, beside the restores."""


def predicted(guests: Sequence[Comeback], rate: float = ASSUMED_RATE) -> timedelta:
    """Return the time until all guests work. Each storage takes one restore at a time.

    The size of a VM on a Proxmox Backup Server is unknown, so its disks are assumed to be full.
    """
    busy: dict[str, float] = {}
    for row in guests:
        end_s = max((busy.get(queue, 0.0) for queue in row.queues), default=0.0)
        busy |= dict.fromkeys(row.queues, end_s + row.size_bytes / rate)
    restores = timedelta(seconds=max(busy.values())) + START if busy else timedelta()
    is_building = any(row.way in {Way.BUILD, Way.EMPTY} and not row.hold for row in guests)
    return max(restores, BUILD if is_building else timedelta())


@dataclass(slots=True)
class RateMeter:
    """Measures the rate of the restores that have ended."""

    guests: Sequence[Comeback]
    _running: dict[str, datetime] = field(default_factory=dict)
    _bytes: int = 0
    _seconds: float = 0.0

    @property
    def rate(self) -> float | None:
        """Return the bytes of backup a second, None until a restore has ended."""
        return self._bytes / self._seconds if self._bytes and self._seconds > 0 else None

    def note(self, found: SiteProgress) -> None:
        """Note which restores run, and which have ended."""
        for row in self.guests:
            guest = found.guests.get(row.name)
            if guest is None or not row.size_bytes:
                continue
            if guest.restoring_since is not None:
                self._running[row.name] = guest.restoring_since
            elif (since := self._running.pop(row.name, None)) and guest.exists:
                self._bytes += row.size_bytes
                self._seconds += (found.at - since).total_seconds()
