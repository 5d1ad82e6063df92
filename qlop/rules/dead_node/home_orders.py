"""Remember the home of a guest from the end of its relocation until it is back."""

from qlop.model.ids import OrderId
from qlop.model.orders.orders import NO_END, Head, ReturnHome
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.relocation import Relocation
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.dead_node import returning
from qlop.rules.dead_node.returning import Returning
from qlop.rules.ownership.marks import config_of


def order_for(entry: Returning, head: Head, *, is_confirmed: bool) -> ReturnHome:
    """Return the order for a guest that is away."""
    assert entry.guest is not None, "only a guest in use is away"
    return ReturnHome(
        **head,
        vmid=entry.guest.vmid,
        name=entry.name,
        hardware_id=config_of(entry.guest).hardware_id,
        node=entry.node,
        since=entry.since,
        is_confirmed=is_confirmed,
    )


def begun(source: PlanInput) -> list[ReturnHome]:
    """Return an order for each guest that is away when its relocation ends. It moves nothing."""
    orders = []
    for order in source.orders.relocations.values():
        relocation = Relocation(source, order)
        if not (relocation.is_node_back and relocation.is_over) or relocation.was_migrated:
            continue
        entry = returning.of_relocation(PlanBuilder(source), relocation)
        if entry.is_away and entry.is_open and entry.order is None:
            head = Head(
                id=OrderId(f"{order.id}-home"),
                at=source.now,
                by="qlop",
                reason="the node is back",
                until=NO_END,
            )
            orders.append(order_for(entry, head, is_confirmed=False))
    return orders


def ended(source: PlanInput) -> dict[OrderId, str]:
    """Return the orders that must never count again, each with the reason."""
    observed = source.observed
    if not (observed.complete and source.orders.returns):
        return {}
    builder = PlanBuilder(source)
    reasons = {}
    for order in source.orders.returns.values():
        guest = observed.guests.get(order.vmid)
        if guest is not None and not isinstance(guest.config, Known):
            continue
        if order.node not in observed.nodes:
            reasons[order.id] = "the node has left the cluster"
        elif not returning.of_order(builder, order).is_open:
            reasons[order.id] = "nothing is left to do for the guest"
    return reasons
