"""Remember the node to which each guest returns after a drain, and how fast migrations are."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from qlop.model.history.lifetime import Lifetime
from qlop.model.ids import GuestName, NodeName, ObjectId, ServiceName, VmId

NO_SERVICE = ServiceName("@unmanaged")
"""The service in actions on unmanaged guests. No manifest can have this name."""

EXPECTS_BYTES = "copy-bytes"
"""A key of ``Intended.expects``: how much data a migration copies."""

HA_MODE = "maintenance"
"""The option of a node for the maintenance mode of PVE HA: ``enable`` or ``disable``."""
ENABLE, DISABLE = "enable", "disable"


@dataclass(frozen=True, slots=True, kw_only=True)
class Home:
    """A guest returns to ``node`` after a drain. None: the guest is back, or stays where it is."""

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


@dataclass(frozen=True, slots=True, kw_only=True)
class DrainHistory:
    """The result of all records about drains and migrations."""

    homes: Mapping[VmId, Home] = field(default_factory=dict)
    ha_modes: Mapping[ObjectId, datetime] = field(default_factory=dict)
    """The nodes whose maintenance mode qlop may have enabled and has not disabled, and when."""
    durations: tuple[tuple[int, float], ...] = ()
    """The bytes and seconds of the last migrations."""
    restarts: Mapping[str, datetime] = field(default_factory=dict)
    """When a migration last restarted each container."""
