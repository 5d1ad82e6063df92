"""Remember the home of a guest from the end of its relocation until it is back."""

from collections.abc import Iterator
from dataclasses import replace

from qlop.model.guest.guest import Power
from qlop.model.ids import OrderId, VmId
from qlop.model.orders.orders import Head, Order, ReturnHome, Revoke
from qlop.model.plan import newer_data
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.relocation import Relocation
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.failback import returning
from qlop.rules.failback.returning import Returning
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
        awaits_ha=entry.awaits_ha or None,
        is_noticed=entry.is_noticed or None,
        had_ha_failback=entry.had_ha_failback or None,
    )


def begun(inputs: PlanInput) -> list[Order]:
    """Return an order for each guest whose home nothing else remembers. It moves nothing."""
    if not inputs.observed.complete:
        return []
    orders: list[Order] = []
    for entry in (*_after_relocation(inputs), *_recovered_by_ha(inputs)):
        if entry.guest is None or not entry.is_open:
            continue
        if entry.guest.node == entry.node and not entry.lacks_ha_failback:
            continue
        head = _head(inputs, entry.guest.vmid)
        # After a second failure, the first home stays.
        earlier = inputs.orders.returns.get(entry.guest.vmid)
        if earlier is None:
            orders.append(order_for(entry, head, is_confirmed=False))
        elif earlier.is_noticed and earlier.node == entry.node and not earlier.is_confirmed:
            # That order is from the first look at the failover, and knows less than the relocation.
            end = replace(Revoke(**head, order=earlier.id), id=OrderId(f"end-{earlier.id}"))
            orders += [end, order_for(entry, head, is_confirmed=False)]
    for order in _outdated(inputs):
        head = _head(inputs, order.vmid)
        orders.append(replace(order, **head, is_confirmed=False))
    return orders


def _head(inputs: PlanInput, vmid: VmId) -> Head:
    return Head(
        id=OrderId(f"home-{vmid}-{int(inputs.now.timestamp())}"),
        at=inputs.now,
        by="qlop",
        reason="its node has failed",
        until=None,
    )


def _outdated(inputs: PlanInput) -> Iterator[ReturnHome]:
    """Yield the moves that were confirmed before their node failed again."""
    for order in inputs.orders.returns.values():
        if order.is_confirmed and not returning.is_confirmed(inputs, order):
            yield order


def _after_relocation(inputs: PlanInput) -> Iterator[Returning]:
    for order in inputs.orders.relocations.values():
        relocation = Relocation(inputs, order)
        # The order also ends while the node is down, if a new guest gets the old VMID.
        has_home = order.node in inputs.observed.nodes
        if has_home and relocation.is_over and not relocation.was_migrated:
            yield returning.of_relocation(PlanBuilder(inputs), relocation)


def _recovered_by_ha(inputs: PlanInput) -> Iterator[Returning]:
    """Yield the guests that run elsewhere since their node failed, and needed no order for that."""
    ordered = {*inputs.orders.relocations, *inputs.orders.returns}
    confirmed_at = {off.node: off.at for off in inputs.orders.nodes_off}
    for vmid, known in inputs.history.last_known.items():
        node = known.taken_from
        if node is None or vmid in ordered:
            continue
        guest = inputs.observed.guests.get(vmid)
        if guest and guest.power is Power.RUNNING and isinstance(guest.config, Known):
            is_partner = bool(newer_data.partners(inputs.observed, guest))
            yield Returning(
                builder=PlanBuilder(inputs),
                name=known.name,
                node=node,
                since=confirmed_at.get(node, inputs.now),
                guest=guest,
                is_noticed=node not in confirmed_at,
                had_ha_failback=is_partner and newer_data.has_ha_failback(inputs.observed, guest),
            )


def ended(inputs: PlanInput) -> dict[OrderId, str]:
    """Return the orders that must never count again, each with the reason."""
    observed = inputs.observed
    if not (observed.complete and inputs.orders.returns):
        return {}
    builder = PlanBuilder(inputs)
    reasons = {order.id: "the node has failed again" for order in _outdated(inputs)}
    for order in inputs.orders.returns.values():
        guest = observed.guests.get(order.vmid)
        if guest is not None and not isinstance(guest.config, Known):
            continue
        if order.node not in observed.nodes:
            reasons[order.id] = "the node has left the cluster"
        elif not returning.of_order(builder, order).is_open:
            reasons[order.id] = "nothing is left to do for the guest"
    return reasons
