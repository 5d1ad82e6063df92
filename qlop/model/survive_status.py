"""Describe what would happen to a guest with ``survive``, ``ha`` or ``replication`` if its node died."""

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.evidence import Fact
from qlop.model.ids import GuestName, NodeName, ServiceName


class SurviveState(Enum):
    """Whether a guest would survive as its manifest says, the worst first."""

    BROKEN = "broken"
    """The guest would not start on another node."""
    LATE = "late"
    """A copy is older than ``maxDataLoss``, or will be soon."""
    UNKNOWN = "unknown"
    PREPARING = "preparing"
    """The first copy is not complete, or PVE HA does not have the guest yet."""
    READY = "ready"


@dataclass(frozen=True, slots=True, kw_only=True)
class SurviveStatus:
    """The result for one guest. It has times and no ages, so it stays the same in most cycles."""

    guest: GuestName
    service: ServiceName
    node: NodeName
    state: SurviveState
    targets: tuple[NodeName, ...] = ()
    """The nodes among which PVE HA chooses. Without HA: the nodes with a copy."""
    has_ha: bool = True
    """False if the manifest only declares replication."""
    copied_at: datetime | None = None
    """The time of the oldest copy on ``targets``, by qlop's clock. None on shared storage."""
    data_loss_max: timedelta | None = None
    alert_at: datetime | None = None
    """When the state becomes ``LATE`` without a newer copy."""
    reason: str = ""
    remedy: str = ""
    needless: frozenset[Fact] = field(default=frozenset(), repr=False)
    """The facts of ``Word.READY`` that don't concern this guest."""
    is_certain: bool = field(default=True, repr=False)
    """False after a hold or a missing fact. ``targets`` are no promise then."""
    stays_stopped: bool = field(default=False, repr=False)
