"""The values of ``survive``: the declared protection, its status, and past failovers."""

from datetime import datetime, timedelta
from enum import Enum

from qlop.model.evidence import Fact
from qlop.model.ids import GuestName, NodeName, ServiceName, VmId
from qlop.model.times.intervals import INTERVALS, event_of
from qlop.model.value_class import value_class

# Describe how the guests of a service survive the failure of their node.

MINUTE = timedelta(minutes=1)

DEFAULT_INTERVAL = 15 * MINUTE

WARNING_TIME = 2 * MINUTE
"""qlop reads the age of a copy each minute. It must warn in time, also if one read fails."""


@value_class
class Replication:
    """The copies of local disks. ``nodes`` have the disks; None: qlop chooses them."""

    every: timedelta
    nodes: frozenset[NodeName] | None = None
    rate: int | None = None
    """The limit in MB/s."""

    @property
    def schedule(self) -> str:
        """Return the interval as a calendar event of PVE."""
        return event_of(self.every)


@value_class
class Ha:
    """The HA resource of each guest. PVE's defaults are 1."""

    max_restart: int = 1
    max_relocate: int = 1


@value_class
class Survival:
    """The result of ``survive``, ``ha`` and ``replication``.

    Only ``survive`` has ``data_loss_max``, and then also both other parts. Guests on shared storage
    get no replication jobs.
    """

    data_loss_max: timedelta | None = None
    ha: Ha | None = None
    replication: Replication | None = None


def least_data_loss(every: timedelta) -> timedelta:
    """Return the smallest ``maxDataLoss`` that an interval keeps, if a run takes as long."""
    return 2 * every + WARNING_TIME


def interval_for(data_loss_max: timedelta) -> timedelta:
    """Return the longest interval that keeps ``maxDataLoss``, or else the shortest one."""
    return max((one for one in INTERVALS if least_data_loss(one) <= data_loss_max), default=MINUTE)


# Describe a failover: PVE HA has started a guest of a dead node on another node.


@value_class
class Failover:
    """A failover that has ended. Both durations are upper bounds.

    The journal has it as a field of ``GuestsSeen``.
    """

    at: datetime
    name: GuestName
    service: ServiceName
    vmid: VmId
    node: NodeName
    target: NodeName
    away_s: int
    lost_s: int | None
    """0 on shared storage. None if qlop has seen no copy on ``target``."""


# Describe what would happen to a guest with ``survive``, ``ha`` or ``replication`` if its node
# died.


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


@value_class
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
    needless: frozenset[Fact] = frozenset()
    """The facts of ``Word.READY`` that don't concern this guest."""
    is_certain: bool = True
    """False after a hold or a missing fact. ``targets`` are no promise then."""
    stays_stopped: bool = False
    has_broken_job: bool = False
    """It is ``BROKEN``, because its replication fails or is disabled."""
    told_by: tuple[str, ...] = ()
    """The keys or codes of the problems that name the cause of its state."""

    @property
    def is_ready(self) -> bool:
        """Return whether the guest has its declared protection."""
        return self.state is SurviveState.READY
