"""Describe a failover: PVE HA has started a guest of a dead node on another node."""

from dataclasses import dataclass
from datetime import datetime

from qlop.model.ids import GuestName, NodeName, ServiceName, VmId


@dataclass(frozen=True, slots=True, kw_only=True)
class Failover:
    """A failover that has ended. Both durations are upper bounds.

    The journal has it as a field of ``GuestsSeen``, which older versions of qlop ignore.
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
