"""Describe the time between the end of the journal and a start of qlop.

Normally qlop has done nothing in this time. If it has, the journal is an old copy, and so may be the
orders and the manifests: somebody has restored qlop's VM, or PVE HA has started its replica.
"""

import hashlib
from dataclasses import dataclass
from datetime import datetime

from qlop.model.ids import VmId

EDIT = "edit"
"""Stands for a line of the cluster log, beside the types of PVE's tasks."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Absence:
    """A time without records. Heartbeats keep it until it is checked, or until a person confirms."""

    since: datetime
    until: datetime
    last_task_at: datetime | None = None
    """When the last task in the journal began, by the clock of the cluster."""
    expected: tuple[tuple[VmId, str, datetime], ...] = ()
    """The types of task that the last actions may still have caused on a guest, and until when."""
    signs: tuple[str, ...] = ()
    """What shows that qlop has worked in this time. Empty while the cluster is not read yet."""
    worked_until: datetime | None = None
    """The time of the last sign, if it has one."""

    @property
    def orders_since(self) -> datetime:
        """Return the time from which on orders are new, and not part of the old copy."""
        return min(self.worked_until or self.until, self.until) if self.signs else self.since

    @property
    def fingerprint(self) -> str:
        """Return the id with which a person confirms the present manifests."""
        times = f"{self.since.timestamp()} {self.until.timestamp()}"
        return hashlib.sha256(times.encode()).hexdigest()[:8]
