"""Keep each order with its guest, when another guest gets its VMID."""

from collections.abc import Iterable
from dataclasses import replace

from qlop.model.action.action_id import action_name
from qlop.model.ids import OrderId, VmId
from qlop.model.observed.state import Observed
from qlop.model.orders import orders as kind
from qlop.model.orders.active_orders import Orders, orders_of
from qlop.model.orders.orders import Order
from qlop.model.status.guest_record import awaits_adoption
from qlop.model.status.status import Status
from qlop.model.status.vmid_reuse import identity_of, is_reused


def with_guests(orders: Iterable[Order], status: Status) -> tuple[Order, ...]:
    """Return new orders, each with the guest that has its VMID now."""
    managed = {guest.vmid for guest in status.subjects if not awaits_adoption(guest)}
    managed -= {guest.vmid for guest in status.unmanaged}

    def with_guest(order: Order) -> Order:
        vmid = _vmid_of(order, status)
        if vmid is None or vmid not in status.guests:
            return order
        return replace(order, guest=identity_of(status.guests[vmid], is_managed=vmid in managed))

    return tuple(map(with_guest, orders))


def _vmid_of(order: Order, status: Status) -> VmId | None:
    """Return the VMID of an order that has no hardware id of its own."""
    match order:
        case kind.Silence(vmid=None, scope=kind.Scope(kind=kind.ScopeKind.GUEST, name=name)):
            guest = status.guest_named(name)
        case kind.Approve(action=action):
            guest = status.guest_named(action_name(action).subject)
        case kind.Silence() | kind.Adopt() | kind.Release() | kind.Restart() | kind.BackUp():
            return order.vmid
        case kind.Accept(other_names=(_, vmid, *_)) if vmid.isdecimal():
            return VmId(int(vmid))
        case _:
            return None
    return guest.vmid if guest else None


def for_present_guests(orders: Orders, observed: Observed) -> Orders:
    """Return the orders without those whose VMID another guest has now."""
    if not any(is_reused(order.guest, observed, order.at) for order in orders):
        return orders
    kept = []
    for order in orders:
        if not is_reused(order.guest, observed, order.at):
            kept.append(order)
        elif by_name := _by_name_only(order):
            kept.append(by_name)
    return orders_of(kept)


def ended(orders: Orders, observed: Observed) -> dict[OrderId, str]:
    """Return the orders that ``for_present_guests`` leaves out, each with the reason."""
    return {
        order.id: "the guest was deleted, and another guest has its VMID"
        for order in orders
        if is_reused(order.guest, observed, order.at)
        and not (order.has_ended(observed.taken_at) or _by_name_only(order))
    }


def _by_name_only(order: Order) -> Order | None:
    """Return an order that follows its managed guest to another VMID, None for other orders."""
    if order.guest is None or not order.guest.is_managed:
        return None
    if isinstance(order, kind.Silence):
        return replace(order, is_vmid_reused=True)
    if isinstance(order, kind.Accept):
        return replace(order, other_names=())
    return None
