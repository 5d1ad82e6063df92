"""The fields that orders share."""

from collections.abc import Iterable
from datetime import datetime
from typing import override

from qlop.model.ids import GuestName, OrderId, ReplicaId, ServiceName, VmId
from qlop.model.value_class import value_class


@value_class
class GuestIdentity:
    """The guest that had a VMID when an order was stored, or when its outage was sent."""

    vmid: VmId
    name: str
    hardware_id: str
    is_managed: bool


@value_class
class BaseOrder:
    """Fields that all orders have. From ``until`` on, the order no longer applies."""

    id: OrderId
    at: datetime
    by: str
    reason: str
    until: datetime | None
    """None if the order applies until somebody revokes it."""

    def has_ended(self, now: datetime) -> bool:
        """Return whether the time of the order is over."""
        return self.until is not None and self.until <= now

    def is_planned(self, now: datetime) -> bool:  # noqa: ARG002 - see PlannableOrder
        """Return whether the order has no effect yet, because its start is later."""
        return False


@value_class
class PlannableOrder(BaseOrder):
    """Fields of the orders that people can give ahead of their work."""

    since: datetime | None = None
    """None if the order begins at once."""

    @property
    def starts_at(self) -> datetime:
        """Return when the order begins."""
        return self.since or self.at

    @override
    def is_planned(self, now: datetime) -> bool:
        """Return whether the order has no effect yet, because its start is later."""
        return self.since is not None and now < self.since


@value_class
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


def last_to_end[AnyOrder: BaseOrder](orders: Iterable[AnyOrder]) -> AnyOrder | None:
    """Return the order that lasts longest, or None if there is no order."""
    return max(orders, key=lambda order: (order.until is None, order.until), default=None)
