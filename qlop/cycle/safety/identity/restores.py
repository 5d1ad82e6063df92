"""Check restores from backups against the orders and the journal."""

from qlop.cycle.safety.managed_guests import known_config, managed_guests
from qlop.model.action.action import MarkForReplacement, RestoreGuest
from qlop.model.action.verb import Verb
from qlop.model.desired.source_name import guest_name
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.means import Means
from qlop.model.orders.orders import Restore, UndoRestore
from qlop.model.plan.plan import PlanInput, PlannedAction
from qlop.model.plan.relocation import relocation_of, valid_orders


def is_ordered(inputs: PlanInput, planned: PlannedAction) -> bool:
    """Return whether a person ordered this restore, of this guest from this backup."""
    action = planned.action
    replica = (planned.service, planned.index)
    order = valid_orders(inputs).restores.get(replica)
    if not isinstance(action, RestoreGuest) or not isinstance(order, Restore):
        return False
    if order.volume != action.volume:
        return False
    if order.replaces is not None:
        old = managed_guests(inputs).get(order.replaces)
        return old is not None and (old.mark.service, old.mark.index) == replica
    missing = inputs.history.vanished.get(replica)
    if missing is None:
        return False
    if missing.since != order.missing_since:
        return False  # An order for an earlier loss would bring back old data.
    # It gets a new VMID only if another guest has the old one.
    return missing.guest.vmid == action.vmid or missing.guest.vmid in inputs.observed.guests


def is_just_restored(inputs: PlanInput, planned: PlannedAction) -> bool:
    """Return whether an action is for a missing guest that an order in force has brought back."""
    replica = (planned.service, planned.index)
    order = valid_orders(inputs).restores.get(replica)
    if not isinstance(order, Restore) or order.replaces is not None:
        return False
    reserved = inputs.history.reservations.get(replica)
    if reserved is None:
        return False
    return reserved.vmid == planned.action.vmid and reserved.by is Verb.RESTORE


def is_ordered_swap(inputs: PlanInput, planned: PlannedAction) -> bool:
    """Return whether a person ordered to replace this guest by its backup, or by the old guest.

    A guest of a dead node may also be replaced by a new one from its manifest.
    """
    action = planned.action
    relocation = relocation_of(inputs, action.vmid)
    if relocation is not None:
        if relocation.order.means is Means.MANIFEST and relocation.may_be_replaced:
            return True

    order = valid_orders(inputs).restores.get((planned.service, planned.index))
    guest = managed_guests(inputs).get(action.vmid)
    if order is None or guest is None:
        return False
    if isinstance(action, MarkForReplacement):
        next_build = action.build
    else:
        next_build = guest.mark.next_build
    if isinstance(order, UndoRestore):
        return order.vmid == action.vmid and next_build == guest_name(order.previous)
    if order.hardware_id != guest.config.hardware_id:
        return False  # The order must not replace another guest that has got the VMID.
    return order.replaces == action.vmid and next_build == f"backup:{order.volume}"


def overwrites_nothing(inputs: PlanInput, planned: PlannedAction) -> bool:
    """Return whether the VMID only has the empty VM of a restore that failed."""
    action = planned.action
    if not isinstance(action, RestoreGuest) or not action.over_remains:
        return False
    guest = inputs.observed.guests.get(action.vmid)
    config = known_config(guest)
    if guest is None or config is None:
        return False
    if guest.kind is not GuestKind.VM or guest.power is not Power.STOPPED:
        return False
    if config.disks or config.unused:
        return False
    if config.nics or config.mark is not None:
        return False
    # An empty VM that qlop did not leave behind belongs to somebody else.
    return action.vmid in inputs.history.interrupted_creations
