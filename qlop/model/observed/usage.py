"""Describe how much CPU, memory and space is in use.

These figures change in every cycle. A plan depends on them only if it lowers a limit.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from statistics import median

from qlop.model.ids import NodeName, StorageId, VmId

DAY_S = 86_400
FULL_SHARE = 0.9
"""Fuller storages and file systems need a person."""

PERIODS = ("hour", "day", "week", "month", "year")
"""The periods for which PVE keeps statistics."""

HISTORY_DAYS_MIN = 3
"""With a shorter history, one new disk would look like daily growth."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileSystem:
    """A file system of a guest or node. ``total_bytes`` is more than 0."""

    mountpoint: str
    used_bytes: int
    total_bytes: int

    @property
    def used_share(self) -> float:
        """Return how full the file system is, from 0 to 1."""
        return self.used_bytes / self.total_bytes


@dataclass(frozen=True, slots=True, kw_only=True)
class VmDetails:
    """The figures of a VM that are not in PVE's list of guests."""

    file_systems: tuple[FileSystem, ...] = ()
    agent_answers: bool | None = None
    """None if the guest agent was not asked."""
    page_faults_per_s: float | None = None
    """How often the VM reads memory pages back from its disks. None if this was not measured."""
    has_just_answered: bool = field(default=False, compare=False)
    """The agent is asked in each round, and has answered in the last one."""
    silent_since: datetime | None = field(default=None, compare=False)
    """When the agent first failed to answer, None after an answer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Load:
    """The usage of a running guest or of a node. ``cpu`` is from 0 to 1, for all cores together.

    The used memory of a VM includes its file cache. ``file_systems`` is empty if they are unknown.
    """

    cpu: float
    memory_used_bytes: int
    memory_bytes: int
    file_systems: tuple[FileSystem, ...] = ()

    @property
    def memory_share(self) -> float:
        """Return how much of the memory is used, from 0 to 1."""
        return min(1.0, self.memory_used_bytes / self.memory_bytes)

    @property
    def fullest(self) -> FileSystem | None:
        """Return the fullest file system, None if none is known."""
        return max(self.file_systems, key=lambda found: found.used_share, default=None)


@dataclass(frozen=True, slots=True, kw_only=True)
class StorageUsage:
    """The space of an active storage. ``node`` is None for a shared storage."""

    storage: StorageId
    node: NodeName | None
    used_bytes: int
    total_bytes: int
    growth_bytes_per_day: float | None = None
    """None if the history of the storage is unknown or too short."""
    has_reserve: bool = False
    """It is on a file system, which may keep 5 % of its size from those who write to it."""

    @property
    def days_until_full(self) -> float | None:
        """Return the days until the storage is full, None if it is not known to grow."""
        if self.growth_bytes_per_day is None or self.growth_bytes_per_day <= 0:
            return None
        return max(0, self.total_bytes - self.used_bytes) / self.growth_bytes_per_day


@dataclass(frozen=True, slots=True, kw_only=True)
class Usage:
    """The usage of the cluster. Stopped guests, offline nodes and unknown figures are missing."""

    guests: Mapping[VmId, Load] = field(default_factory=dict)
    details: Mapping[VmId, VmDetails] = field(default_factory=dict)
    nodes: Mapping[NodeName, Load] = field(default_factory=dict)
    storages: tuple[StorageUsage, ...] = ()
    inactive_storages: tuple[tuple[StorageId, NodeName], ...] = ()
    """Storages that an online node can't use."""


@dataclass(frozen=True, slots=True, kw_only=True)
class UsageSeries:
    """The usage of a guest at ``times``, in seconds since 1970. None means: not measured."""

    times: tuple[int, ...]
    cpu: tuple[float | None, ...]
    memory_bytes: tuple[int | None, ...]
    memory_bytes_max: int
    read_bytes_per_s: tuple[int | None, ...]
    written_bytes_per_s: tuple[int | None, ...]


def daily_growth(used_bytes: Mapping[int, int]) -> float | None:
    """Return the usual growth in a day, from the used space at times in seconds.

    Each figure is compared with that of the day before, so nightly backups that are pruned again
    do not count. The median ignores single jumps. None if the history is too short.
    """
    later = [at for at in used_bytes if at - DAY_S in used_bytes]
    if not later or max(later) - min(later) < (HISTORY_DAYS_MIN - 1) * DAY_S:
        return None
    return float(median(used_bytes[at] - used_bytes[at - DAY_S] for at in later))
