"""Describe what would happen to the guests of a node if it failed."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from qlop.model.ids import NodeName, VmId


@dataclass(frozen=True, slots=True, kw_only=True)
class UnplacedGuest:
    """A guest that no other node could run."""

    name: str
    vmid: VmId
    message: str
    remedy: str


@dataclass(frozen=True, slots=True, kw_only=True)
class HaRecovery:
    """The nodes among which PVE HA would choose for a guest, and why it might not run there."""

    nodes: tuple[NodeName, ...]
    needs_copy: bool
    """The guest has local disks. Whether ``nodes`` have their copies is not checked."""
    reason: str = ""
    remedy: str = ""
    doubt: tuple[str, str] | None = None
    """What qlop could not check, and the remedy."""


@dataclass(frozen=True, slots=True, kw_only=True)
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
    recoveries: Mapping[VmId, HaRecovery] = field(default_factory=dict, repr=False)
    """For each guest that PVE HA manages, also if it is stopped."""
