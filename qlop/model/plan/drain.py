"""Describe the progress of a drain, and of the return of the guests afterwards."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from qlop.model.action.action import MigrationMode
from qlop.model.ids import NodeName, VmId
from qlop.model.plan.verdict import Hold

BY_MANIFEST = "spec.maintenance of the Cluster document"
"""The cause of a drain without an order."""
MAINTENANCE_INTERRUPTED = "maintenance-interrupted"


class DrainState(Enum):
    """The state of a node in maintenance. Only ``DRAINED`` means that no guest is left."""

    DRAINING = "draining"
    BLOCKED = "blocked"
    """Guests are left, and none of them can move now."""
    DRAINED = "drained"
    RETURNING = "returning"
    """The drain has ended, and some guests are not back yet."""
    UNKNOWN = "unknown"


class MoveState(Enum):
    """The state of a guest that has to leave a node, or return to it."""

    MOVING = "moving"
    WAITING = "waiting"
    """The guest will move without the help of a person."""
    BLOCKED = "blocked"


@dataclass(frozen=True, slots=True, kw_only=True)
class GuestMove:
    """A guest that has not arrived yet. ``target`` is None if it has none, or PVE HA chooses it."""

    name: str
    vmid: VmId
    is_managed: bool
    state: MoveState
    mode: MigrationMode
    target: NodeName | None = None
    copy_bytes: int = 0
    message: str = ""
    remedy: str = ""
    hold: Hold | None = None
    approval: str = ""
    """The id for ``qlop approve``, if the move waits for an approval."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeDrain:
    """A node in maintenance. ``moved`` guests have arrived, ``guests`` have not."""

    node: NodeName
    state: DrainState
    cause: str = ""
    """Who ordered the drain, and why."""
    is_declared: bool = False
    """The Cluster document lists the node, so no order can end the drain."""
    moved: int = 0
    guests: tuple[GuestMove, ...] = ()
    expected_s: int = 0
    """The expected time for the guests that are not blocked."""
    warning: str = ""

    @property
    def copy_bytes(self) -> int:
        """Return the memory and the local disks of the guests that have not arrived."""
        return sum(guest.copy_bytes for guest in self.guests)

    @property
    def is_blocked(self) -> bool:
        """Return whether guests have not arrived, and none of them can move now."""
        return {guest.state for guest in self.guests} == {MoveState.BLOCKED}


@dataclass(frozen=True, slots=True, kw_only=True)
class MaintenanceStep:
    """The expected drain of a node, before anything moves. ``expected_s`` is for both ways."""

    node: NodeName
    guests: tuple[GuestMove, ...]
    expected_s: int
    runs_qlop: bool
    obstacles: tuple[str, ...]
    """Why the node can't be emptied and rebooted, each with the way around it."""
    without_spare: tuple[str, ...]
    """Guests that would have no place if another node failed meanwhile."""
    targets: Mapping[VmId, NodeName] = field(default_factory=dict)
    """The nodes for which ``without_spare`` is true."""
    warnings: tuple[str, ...] = ()
    """What may go wrong, each with the way to prevent it."""

    @property
    def restarted(self) -> frozenset[VmId]:
        """Return the guests that are restarted on each way."""
        return frozenset(one.vmid for one in self.guests if one.mode is MigrationMode.RESTART)
