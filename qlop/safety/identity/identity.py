"""Check that a plan creates no guest twice, and takes no guest that belongs to somebody else.

This uses only the observation, the journal and the orders.
"""

from collections.abc import Iterator
from dataclasses import replace

from qlop.model.action.action import ConfigureGuest, Creation
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.owner_mark import OwnerMark, parse_mark, strip_damaged_mark, strip_mark
from qlop.model.ids import ReplicaId, VmId
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import GuestConfig
from qlop.model.orders.active_orders import Orders, in_force
from qlop.model.orders.orders import Rename
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.safety.finding import refused
from qlop.safety.identity.restores import overwrites_nothing
from qlop.safety.managed_guests import known_config


def check_duplicates(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the creations of replicas that may already have a guest.

    A guest may belong to a replica if it has its name, one of its MACs, or an owner mark with
    its service and index. An owner mark of another replica, a VMID in a manifest and
    `qlop not-ours` exclude a guest.
    """
    created = {
        planned.action.subject: planned
        for planned in plan.on_guests
        if isinstance(planned.action, Creation)
    }
    wants = [source.desired.guests[name] for name in created if name in source.desired.guests]
    if not wants:
        return
    names = {_display_name(want): want for want in wants}
    replicas = {(want.service, want.index): want for want in wants}
    macs = {nic.mac.lower(): want for want in wants for nic in want.nics if nic.mac}
    orders = in_force(source.orders, source.now)
    owned = _owned_replicas(source, orders)
    identified = {want.vmid for want in source.desired.guests.values()} | owned.keys()
    identified |= {one.action.vmid for one in created.values() if overwrites_nothing(source, one)}
    for guest in source.observed.guests.values():
        config, excluded = known_config(guest), orders.not_ours.get(guest.vmid)
        if config is None or guest.template or guest.vmid in identified:
            continue
        if excluded is not None and excluded.hardware_id == config.hardware_id:
            continue
        mark = config.mark
        by_mark = replicas.get((mark.service, mark.index)) if mark is not None else None
        by_mac = (macs.get(nic.mac.lower()) for nic in config.nics.values())
        want = by_mark or names.get(guest.name.lower()) or next(filter(None, by_mac), None)
        if want is not None and (want.service, want.index) not in owned.values():
            why = f"may create a second guest: guest {guest.vmid} could be the same"
            yield refused(created[want.name], "duplicate", why)


def only_marks(source: PlanInput, planned: PlannedAction, config: GuestConfig) -> bool:
    """Return whether an action only writes the owner mark that a claim or a rename requires."""
    action, precondition = planned.action, planned.precondition
    if not isinstance(action, ConfigureGuest) or action.delete or precondition is None:
        return False
    if action.set.keys() != {"description"}:
        return False
    written, text = action.set["description"], str(config.options.get("description", ""))
    mark = parse_mark(written)
    if mark is None or precondition.hardware_id != config.hardware_id:
        return False
    if precondition.mark != config.mark:
        return False
    if strip_mark(written) != strip_damaged_mark(strip_mark(text)):
        return False
    replica = (planned.service, planned.index)
    identity = (source.desired.cluster.name, *replica, action.vmid, config.hardware_id)
    if identity != (mark.cluster, mark.service, mark.index, mark.vmid, mark.hardware_id):
        return False
    orders = in_force(source.orders, source.now)
    claim = orders.claims.get(action.vmid)
    if claim is not None and claim.hardware_id == config.hardware_id:
        return (claim.service, claim.index) == replica
    return config.mark is not None and _renamed(orders, config.mark) == mark


def _renamed(orders: Orders, mark: OwnerMark) -> OwnerMark:
    """Return a mark with the new names of its service and cluster, if they were renamed."""
    for order in orders.renames:
        if order.guests.get(mark.vmid) != mark.hardware_id:
            continue
        if isinstance(order, Rename):
            mark = replace(mark, service=order.new) if order.old == mark.service else mark
        elif order.old == mark.cluster:
            mark = replace(mark, cluster=order.new)
    return mark


def _owned_replicas(source: PlanInput, orders: Orders) -> dict[VmId, ReplicaId]:
    """Return the replica of each guest with a valid owner mark of this cluster."""
    found: dict[VmId, ReplicaId] = {}
    for guest in source.observed.guests.values():
        config = known_config(guest)
        if config is None or config.mark is None or config.mark.vmid != guest.vmid:
            continue
        mark = _renamed(orders, config.mark)
        replica = (mark.service, mark.index)
        reserved = source.history.reservations.get(replica)
        is_new = reserved is not None and reserved.hardware_id == mark.hardware_id
        if mark.cluster == source.desired.cluster.name and (
            mark.hardware_id == config.hardware_id or is_new
        ):
            found[guest.vmid] = replica
    return found


def _display_name(want: DesiredGuest) -> str:
    key = "name" if want.kind is GuestKind.VM else "hostname"
    return str(want.options.get(key, want.name)).lower()
