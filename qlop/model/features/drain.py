"""The values of drains: their progress, the homes of guests, and the check of node failures."""

from collections.abc import Mapping
from dataclasses import field
from datetime import datetime
from enum import Enum

from qlop.model.guest.guest import MigrationMode
from qlop.model.ids import GuestName, NodeName, ObjectId, ServiceName, VmId
from qlop.model.times.lifetime import Lifetime
from qlop.model.value_class import value_class
from qlop.model.verdict import Hold

# Remember the node to which each guest returns after a drain, and how fast migrations are.

NO_SERVICE = ServiceName("@unmanaged")
"""The service in actions on unmanaged guests. No manifest can have this name."""


@value_class
class Home:
    """The journal record of the ``node`` to which a guest returns after a drain.

    ``node`` is None if the guest is back, or stays where it is.
    """

    lifetime = Lifetime.IN_HISTORY
    at: datetime
    name: GuestName
    service: ServiceName
    vmid: VmId
    hardware_id: str
    node: NodeName | None = None
    may_move: bool = False
    """A person has allowed qlop to move this unmanaged guest."""
    awaits_ha: bool = False
    """The node has left the maintenance mode, so PVE HA can return the guest now."""


@value_class
class DrainHistory:
    """The result of all records about drains and migrations."""

    homes: Mapping[VmId, Home] = field(default_factory=dict)
    ha_modes: Mapping[ObjectId, datetime] = field(default_factory=dict)
    """The nodes whose maintenance mode qlop may have enabled and has not disabled, and when."""
    durations: tuple[tuple[int, float], ...] = ()
    """The bytes and seconds of the last migrations."""
    restarts: Mapping[str, datetime] = field(default_factory=dict)
    """When a migration last restarted each container."""


# Describe what would happen to the guests of a node if it failed.


@value_class
class UnplacedGuest:
    """A guest that no other node could run."""

    name: str
    vmid: VmId
    message: str
    remedy: str
    is_pinned: bool = False
    """Its manifest allows one node, and asks for no failover. That is a choice, and no problem."""


@value_class
class HaRecovery:
    """The nodes among which PVE HA would choose for a guest, and why it might not run there."""

    nodes: tuple[NodeName, ...]
    needs_copy: bool
    """The guest has local disks. Whether ``nodes`` have their copies is not checked."""
    reason: str = ""
    remedy: str = ""
    doubt: tuple[str, str] | None = None
    """What qlop could not check, and the remedy."""


@value_class
class NodeFailure:
    """The running guests of a node that would have no place, or no disks, on the other nodes."""

    node: NodeName
    unplaced: tuple[UnplacedGuest, ...] = ()
    with_local_disks: tuple[str, ...] = ()
    """Guests that would need a replica or a backup."""
    without_ha_rule: tuple[UnplacedGuest, ...] = ()
    """Replicated guests that PVE HA may send to a node without their disks."""
    is_proven: bool = True
    """False if the search has reached its limit, so fewer guests may be without a place."""
    recoveries: Mapping[VmId, HaRecovery] = field(default_factory=dict)
    """For each guest that PVE HA manages, also if it is stopped."""

    @property
    def lacking(self) -> tuple[UnplacedGuest, ...]:
        """Return the guests that lack a place, although they may leave their node."""
        return tuple(one for one in self.unplaced if not one.is_pinned)


# Describe the progress of a drain, and of the return of the guests afterwards.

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


@value_class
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
    """The id for ``qlop approve``, if the move waits for an approval. Never that of a forced stop."""
    pending: tuple[str, ...] = ()
    """The options whose pending changes the restart of this move applies."""
    pending_digest: str = ""
    """It changes with their values."""


@value_class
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
    risks_quorum: bool = False
    """A reboot of the node may end the quorum."""
    has_ceph: bool = False
    """A storage is on Ceph, so a reboot depends on its health."""
    has_left: bool = False
    """PVE lists neither the node nor a guest on it, as after ``pvecm delnode``."""

    @property
    def copy_bytes(self) -> int:
        """Return the memory and the local disks of the guests that have not arrived."""
        return sum(guest.copy_bytes for guest in self.guests)

    @property
    def is_blocked(self) -> bool:
        """Return whether guests have not arrived, and none of them can move now."""
        return {guest.state for guest in self.guests} == {MoveState.BLOCKED}

    def is_queued(self, name: str) -> bool:
        """Return whether a guest will move by itself, and another one is moving now."""
        states = {guest.name: guest.state for guest in self.guests}
        return states.get(name) is MoveState.WAITING and MoveState.MOVING in states.values()


@value_class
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
    restarted_back: frozenset[VmId] = frozenset()
    """The VMs that leave live, and return to a lesser processor with a restart."""

    def has_shown(self, move: GuestMove) -> bool:
        """Return whether a move is in this plan. Only the way out applies the changes in it."""
        if move.target == self.node and move.vmid in self.restarted_back:
            return not move.pending_digest
        return any(
            (one.vmid, one.mode) == (move.vmid, move.mode)
            and move.pending_digest in {"", one.pending_digest if move.target != self.node else ""}
            for one in self.guests
        )

    @property
    def restarted(self) -> frozenset[VmId]:
        """Return the guests that are restarted on each way."""
        return frozenset(one.vmid for one in self.guests if one.mode is MigrationMode.RESTART)
