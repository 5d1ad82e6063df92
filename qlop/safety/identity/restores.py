"""Check restores from backups against the orders and the journal."""

from qlop.model.action.action import MarkForReplacement, RestoreGuest
from qlop.model.action.verb import Verb
from qlop.model.desired.source_name import guest_name
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.means import Means
from qlop.model.orders.orders import Restore, UndoRestore
from qlop.model.plan.plan import PlanInput, PlannedAction
from qlop.model.plan.relocation import relocation_of, valid_orders
from qlop.safety.managed_guests import known_config, managed_guests


def is_ordered(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether a person ordered this restore, of this guest from this backup."""
    action, replica = planned.action, (planned.service, planned.index)
    order = valid_orders(source).restores.get(replica)
    if not isinstance(action, RestoreGuest) or not isinstance(order, Restore):
        return False
    if order.volume != action.volume:
        return False
    if order.replaces is not None:
        old = managed_guests(source).get(order.replaces)
        return old is not None and (old.mark.service, old.mark.index) == replica
    gone = source.history.vanished.get(replica)
    return (
        gone is not None and gone.since == order.missing_since and gone.guest.vmid == action.vmid
    )


def is_just_restored(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether an action is for a missing guest that an order in force has brought back."""
    replica = (planned.service, planned.index)
    order = valid_orders(source).restores.get(replica)
    made = source.history.reservations.get(replica)
    is_made = made is not None and (made.vmid, made.by) == (planned.action.vmid, Verb.RESTORE)
    return is_made and isinstance(order, Restore) and order.replaces is None


def is_ordered_swap(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether a person ordered to replace this guest by its backup, or by the old guest.

    A guest of a dead node may also be replaced by a new one from its manifest.
    """
    moved = relocation_of(source, planned.action.vmid)
    if moved is not None and moved.order.means is Means.MANIFEST and moved.may_be_replaced:
        return True
    order = valid_orders(source).restores.get((planned.service, planned.index))
    guest = managed_guests(source).get(planned.action.vmid)
    if order is None or guest is None:
        return False
    action, vmid = planned.action, planned.action.vmid
    build = action.build if isinstance(action, MarkForReplacement) else guest.mark.next_build
    if isinstance(order, UndoRestore):
        return (order.vmid, guest_name(order.previous)) == (vmid, build)
    is_same = order.hardware_id == guest.config.hardware_id
    return is_same and (order.replaces, f"backup:{order.volume}") == (vmid, build)


def overwrites_nothing(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether the VMID only has the empty VM of a restore that failed."""
    action = planned.action
    if not isinstance(action, RestoreGuest) or not action.over_remains:
        return False
    guest = source.observed.guests.get(action.vmid)
    config = known_config(guest)
    return (
        guest is not None
        and config is not None
        and (guest.kind, guest.power) == (GuestKind.VM, Power.STOPPED)
        and not (config.disks or config.nics or config.unused or config.mark)
        and action.vmid in source.history.interrupted_creations
    )
