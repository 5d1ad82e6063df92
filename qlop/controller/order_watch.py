"""Read the orders of people in every cycle, and request a cycle when there is a new one.

An unreadable order could be a freeze. So while the orders can't be read, the last known ones
stay active and nothing is changed.
"""

from collections.abc import Callable
from datetime import timedelta

from qlop.model.active_orders import Orders
from qlop.model.ids import OrderId, VmId
from qlop.model.renames import Renamings
from qlop.ports import Clock, PortError

POLL = timedelta(seconds=1)
"""How often to look for a new order. This takes one query by a primary key."""


class OrderWatch:
    """The orders of people, as far as they could be read."""

    def __init__(
        self,
        read_orders: Callable[[], Orders] = Orders,
        follow: Callable[[Renamings], None] = lambda _: None,
    ) -> None:
        """Read the orders with ``read_orders``. ``follow`` lets the history follow their renames.

        Both raise ``PortError`` if they fail.
        """
        self.read_orders = read_orders
        self._follow = follow
        self._known = Orders()
        self._named: set[tuple[OrderId, VmId]] = set()
        self.error = ""
        """Why the orders can't be read, empty if they can."""

    def read(self) -> Orders:
        """Return the orders. While they can't be read, return the last known ones."""
        try:
            orders = self.read_orders()
            self._follow(orders.renames)
            self._known, self.error = orders, ""
        except PortError as error:
            self.error = str(error)
        return self._known

    def newly_named(self) -> set[VmId]:
        """Return the guests whose owner was named since the last call. Their notes may be new."""
        orders, before = self.read(), self._named
        self._named = {
            (order.id, vmid)
            for kind in (orders.claims, orders.adoptions, orders.releases)
            for vmid, order in kind.items()
        }
        return {vmid for _, vmid in self._named - before}

    async def watch(self, request_cycle: Callable[[], None], clock: Clock) -> None:
        """Request a cycle whenever the orders change, or can no longer be read. Never returns."""
        while True:
            await clock.sleep(POLL)
            before = self._known, self.error
            if (self.read(), self.error) != before:
                request_cycle()
