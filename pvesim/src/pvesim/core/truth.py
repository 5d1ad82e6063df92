"""Record what really happened to guests, which no call of the API shows. Tests read it."""

from collections import Counter
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True, kw_only=True)
class Failover:
    """The HA manager or root has moved a guest's configuration, without a migration."""

    vmid: int
    source: str
    target: str
    at: float
    written_until: float
    """The time of the guest's last write."""
    lost_s: float
    """The seconds of writes that the oldest copy on the target lacks. 0 on shared storage."""
    missing: tuple[str, ...]
    """The volumes that the target lacks, or where it has another disk of that name."""


@dataclass(slots=True, kw_only=True)
class Truth:
    """The events since the start of the cluster."""

    failovers: list[Failover] = field(default_factory=list)
    ran_twice: list[tuple[float, int]] = field(default_factory=list)
    """When a guest was started while it ran on another node, and its VMID."""
    connections: Counter[tuple[int, int]] = field(default_factory=Counter)
    """The attempts to connect to a guest from outside the cluster, by VMID and port."""
    other_connections: Counter[tuple[str, int]] = field(default_factory=Counter)
    """The attempts at addresses that no running guest has, by address and port."""
    blocked: set[tuple[int, str]] = field(default_factory=set)
    """The VMID of each MariaDB that has blocked a client, and the address of that client."""
