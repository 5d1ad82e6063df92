"""Keep each order with its guest. PVE offers the VMID of a deleted guest for the next one."""

from dataclasses import replace

from qlop.model.action.action import ObjectAction
from qlop.model.action.action_id import action_name, approval_key
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.ids import OrderId, VmId
from qlop.model.observed.state import Observed
from qlop.model.orders import orders as kind
from qlop.model.orders.active_orders import Orders, orders_of
from qlop.model.orders.base import OrderedGuest
from qlop.model.orders.orders import Order
from qlop.model.reading import Known
from qlop.model.status.status import Status


def with_guest(order: Order, status: Status) -> Order:
    """Return a new order with the guest that has its VMID now."""
    vmid = _vmid_of(order, status)
    guest = status.guests.get(vmid) if vmid else None
    if guest is None:
        return order
    config = guest.config.value if isinstance(guest.config, Known) else None
    mark = config.mark if config else None
    ordered = OrderedGuest(
        vmid=guest.vmid,
        name=guest.name,
        hardware_id=config.hardware_id if config else "",
        is_managed=mark is not None and mark.vmid == guest.vmid,
    )
    return replace(order, guest=ordered)


def _vmid_of(order: Order, status: Status) -> VmId | None:
    """Return the VMID of an order that has no hardware id of its own."""
    match order:
        case kind.Silence(vmid=None, scope=kind.Scope(kind=kind.ScopeKind.GUEST, name=name)):
            named = status.guest_named(name)
            return named.vmid if named else None
        case kind.Silence() | kind.Adopt() | kind.Release() | kind.Restart() | kind.BackUp():
            return order.vmid
        case kind.Accept(other_names=(_, vmid, *_)) if vmid.isdecimal():
            return VmId(int(vmid))
        case kind.Approve(action=key):
            subject = action_name(key).subject
            for action in (request.action for request in status.awaiting_approval):
                is_for_guest = action.subject == subject and not isinstance(action, ObjectAction)
                if is_for_guest and approval_key(action) == key:
                    return action.vmid
    return None


def for_present_guests(orders: Orders, observed: Observed) -> Orders:
    """Return the orders without those whose VMID another guest has now."""
    if not any(_is_vmid_reused(order, observed) for order in orders):
        return orders
    kept = []
    for order in orders:
        if not _is_vmid_reused(order, observed):
            kept.append(order)
        elif by_name := _by_name_only(order):
            kept.append(by_name)
    return orders_of(kept)


def ended(orders: Orders, observed: Observed) -> dict[OrderId, str]:
    """Return the orders that ``for_present_guests`` leaves out, each with the reason."""
    return {
        order.id: "the guest was deleted, and another guest has its VMID"
        for order in orders
        if _is_vmid_reused(order, observed)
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


def _is_vmid_reused(order: Order, observed: Observed) -> bool:
    """Return whether another guest has the VMID of an order. A restored guest is the same one."""
    ordered = order.guest
    guest = observed.guests.get(ordered.vmid) if ordered else None
    if ordered is None or guest is None or not isinstance(guest.config, Known):
        return False
    hardware_id = guest.config.value.hardware_id
    has_other_id = ordered.hardware_id not in {"", hardware_id}
    if ordered.hardware_id.startswith("uuid:"):
        return has_other_id

    # The id of a container is its MAC address, which an edit can change. So one sign is too few.
    has_other_name = guest.name != ordered.name
    if has_other_id == has_other_name:
        return has_other_id
    deletions = (task for task in observed.tasks if task.verb in TRAITS[Verb.DESTROY].tasks)
    return any(task.vmid == guest.vmid and task.started_at > order.at for task in deletions)
