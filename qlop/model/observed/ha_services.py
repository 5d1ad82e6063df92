"""Describe what each failover needs from the cluster: the services of PVE HA, and a quorum."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from qlop.model.ids import NodeName

CONNECTED = "Connected"


@dataclass(frozen=True, slots=True, kw_only=True)
class HaServices:
    """The manager of PVE HA, and the nodes whose local manager works."""

    is_armed: bool
    has_manager: bool
    working: frozenset[NodeName]


@dataclass(frozen=True, slots=True, kw_only=True)
class Votes:
    """The votes of the nodes, one by default. ``qdevice`` is its state, empty without one."""

    of_nodes: Mapping[NodeName, int] = field(default_factory=dict)
    qdevice: str = ""

    def are_enough(self, left: Collection[NodeName], nodes: Collection[NodeName]) -> bool:
        """Return whether some nodes have the quorum. A dead QDevice still raises the total."""
        given, total = (sum(self.of_nodes.get(one, 1) for one in some) for some in (left, nodes))
        third = 0 if not self.qdevice else total - 1 if len(nodes) % 2 else 1  # PVE/CLI/pvecm.pm
        return 2 * (given + third * (self.qdevice == CONNECTED)) > total + third
