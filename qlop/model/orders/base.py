"""The fields that orders share."""

from dataclasses import dataclass
from datetime import datetime

from qlop.model.ids import GuestName, OrderId, ReplicaId, ServiceName


@dataclass(frozen=True, slots=True, kw_only=True)
class BaseOrder:
    """Fields that all orders have. From ``until`` on, the order no longer applies."""

    id: OrderId
    at: datetime
    by: str
    reason: str
    until: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaOrder(BaseOrder):
    """Fields that all orders about a replica have."""

    service: ServiceName
    index: int
    name: GuestName | None = None
    """The name of the guest, for messages."""

    @property
    def replica(self) -> ReplicaId:
        """Return the service and the number of the guest."""
        return self.service, self.index
