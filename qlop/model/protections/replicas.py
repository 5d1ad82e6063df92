"""Remember the replicas of guests, and their starts from one. All times are those of the cluster."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from qlop.model.ids import NodeName, VmId


@dataclass(frozen=True, slots=True, kw_only=True)
class LastSeen:
    """A guest when it last ran on a node that was online."""

    node: NodeName
    at: datetime
    copies: Mapping[NodeName, datetime] | None
    """None if all its disks are shared. A copy stays here when its job is deleted."""
    offline_at: datetime | None = None
    """When qlop first saw the node offline."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LastBackup:
    """The newest backup of a guest."""

    taken_at: datetime
    storage: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Replicated:
    """A guest that has, or had, a replica."""

    hardware_id: str
    last: LastSeen
    backup: LastBackup | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaStart:
    """A guest has lost ``old_node``, and runs from its replica on ``node`` since ``at``."""

    vmid: VmId
    old_node: NodeName
    node: NodeName
    at: datetime
    failed_at: datetime
    """The guest has written nothing on its old node after this time."""
    copied_at: datetime | None
    """The last replication that qlop saw. The replica may be newer."""
    backup: LastBackup | None
    """The newest one from before the failure."""
    volumes: tuple[str, ...]
    by_ha: bool
    job: str = ""
    """The job that now copies to the old node."""
    is_job_enabled: bool = True
    has_old_disks: bool = True
    has_order: bool = False
    """``qlop restore --node`` has taken care of the old disks."""

    @property
    def lost(self) -> timedelta | None:
        """Return how much data the replica lacks at most."""
        if self.copied_at is None:
            return None
        return max(timedelta(), self.failed_at - self.copied_at)
