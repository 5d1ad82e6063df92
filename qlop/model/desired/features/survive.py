"""Describe how the guests of a service survive the failure of their node."""

from dataclasses import dataclass
from datetime import timedelta

from qlop.model.ids import NodeName

MINUTE = timedelta(minutes=1)

INTERVALS = tuple(
    MINUTE * minutes
    for minutes in (1, 2, 3, 4, 5, 6, 10, 12, 15, 20, 30, 60, 120, 180, 240, 360, 480, 720, 1440)
)
"""The intervals that divide an hour or a day. Only for these does PVE have an even schedule."""

DEFAULT_INTERVAL = 15 * MINUTE

WARNING_TIME = 2 * MINUTE
"""qlop reads the age of a copy each minute. It must warn in time, also if one read fails."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Replication:
    """The copies of local disks. ``nodes`` have the disks; None: qlop chooses them."""

    every: timedelta
    nodes: frozenset[NodeName] | None = None
    rate: int | None = None
    """The limit in MB/s."""

    @property
    def schedule(self) -> str:
        """Return the interval as a calendar event of PVE."""
        hours, minutes = divmod(self.every // MINUTE, 60)
        return f"*/{minutes}" if not hours else f"*/{hours}:00" if hours < 24 else "00:00"


@dataclass(frozen=True, slots=True, kw_only=True)
class Ha:
    """The HA resource of each guest. PVE's defaults are 1."""

    max_restart: int = 1
    max_relocate: int = 1


@dataclass(frozen=True, slots=True, kw_only=True)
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
