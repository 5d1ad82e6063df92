"""Say which nodes are in maintenance while a bug keeps qlop from planning."""

from qlop.model.features.drain import DrainState, NodeDrain
from qlop.model.orders.orders import Drain
from qlop.model.status.status import Status


def unplanned_drains(status: Status, last: Status | None) -> tuple[NodeDrain, ...]:
    """Return these nodes. Only one that is off can be called drained, so that it is no outage."""
    declared = set(status.desired.cluster.maintenance) if status.desired is not None else set()
    ordered = {order.node for order in status.orders if isinstance(order, Drain)}
    in_use = {guest.node for guest in status.subjects if guest.is_in_service}
    if last is not None:
        in_use -= {drain.node for drain in last.drains if drain.state is DrainState.DRAINED}
    online = {node.name for node in status.nodes if node.online}
    return tuple(
        NodeDrain(
            node=node,
            state=DrainState.UNKNOWN if node in online | in_use else DrainState.DRAINED,
            is_declared=node in declared,
        )
        for node in sorted(declared | ordered)
    )
