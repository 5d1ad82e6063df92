"""Describe a guest as a server of a load balancer."""

from dataclasses import dataclass

from qlop.model.ids import ReplicaId, ServiceName

REPLICA, RESERVE = "replica-", "reserve-"
"""Each guest has two slots in HAProxy. The reserve gets requests only if no replica works."""
STATE_FILE = "/etc/haproxy/qlop-servers.state"
"""The servers. HAProxy reads them at each start and reload, so a drained server stays drained."""
SLOT_HOST = "unused.invalid"
"""HAProxy takes an address from the state file only for a server with a host name."""


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class Server:
    """A guest in a load balancer. If it is drained, it gets requests only if no other one works."""

    service: ServiceName
    index: int
    address: str
    port: int
    is_drained: bool = False

    @property
    def replica(self) -> ReplicaId:
        """Return the service and index of the guest."""
        return self.service, self.index
