"""Check the migrations of a plan, and its changes of the maintenance mode of PVE HA.

This uses only the observation, the journal, the manifests and the orders.
"""

from collections import Counter
from collections.abc import Collection, Iterator

from qlop.model.action.action import Creation, MigrateGuest
from qlop.model.action.traits import destination
from qlop.model.action.verb import Verb
from qlop.model.cluster.cluster_object import ENABLE, HA_MODE
from qlop.model.guest.guest import GuestKind, MigrationMode, Power
from qlop.model.ids import NodeName
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import (
    Plan,
    PlanInput,
    PlannedAction,
    PlannedObject,
)
from qlop.model.subject import SubjectKind
from qlop.safety.changes.ha_guests import has_own_resource
from qlop.safety.consent.orders import is_approved
from qlop.safety.finding import refused
from qlop.safety.managed_guests import known_config, managed_guests


def check_drains(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that fill a drained node, overfill another one, or move a guest too early."""
    orders = in_force(source.orders, source.now)
    drained = {*source.desired.cluster.maintenance, *(order.node for order in orders.drains)}
    arriving: Counter[NodeName] = Counter()
    for planned in plan.on_guests:
        action = planned.action
        if isinstance(action, Creation | MigrateGuest) and destination(action) in drained:
            yield refused(planned, "drained", "puts a guest on a drained node")
        guest = source.observed.guests.get(action.vmid)
        if not isinstance(action, MigrateGuest) or guest is None:
            continue
        if guest.power is not Power.STOPPED:
            arriving[action.target] += guest.memory_bytes
            if arriving[action.target] > _free_memory(source, action.target):
                yield refused(planned, "overfull", f"needs more memory than {action.target} has")
        yield from _check_approval(source, planned, action)
        if (
            action.node in drained
            and _runs_qlop(source, guest)
            and _others_leave(source, plan, guest)
        ):
            yield refused(planned, "own-guest", "moves the guest in which qlop runs before others")
    for switch in plan.on_objects:
        if switch.action.about.kind is SubjectKind.NODE:
            for why in _switch_errors(source, switch, drained):
                yield refused(switch, "ha-mode", why)


def _check_approval(
    source: PlanInput, planned: PlannedAction, action: MigrateGuest
) -> Iterator[Finding]:
    guest, orders = source.observed.guests[action.vmid], in_force(source.orders, source.now)
    if _is_active_in_ha(guest) and not has_own_resource(source, guest):
        yield refused(planned, "ha-managed", "moves a guest whose node PVE HA chooses")
    is_asked = action.mode is MigrationMode.RESTART and not any(
        (want.service, want.index) == (planned.service, planned.index)
        for want in source.desired.guests.values()
    )
    if is_asked and not is_approved(source, orders, planned):
        yield refused(planned, "consent", "restarts a container without a manifest or an approval")


def moves_included_guest(source: PlanInput, planned: PlannedAction, config: GuestConfig) -> bool:
    """Return whether an action only moves an unmanaged guest that a person included in a drain."""
    action, expected = planned.action, planned.precondition
    return (
        isinstance(action, MigrateGuest)
        and expected is not None
        and (expected.mark, expected.hardware_id) == (config.mark, config.hardware_id)
        and _is_included(source, source.observed.guests[action.vmid], action.target)
    )


def _is_included(source: PlanInput, guest: ObservedGuest, target: NodeName | None) -> bool:
    config, home = known_config(guest), source.history.drains.homes.get(guest.vmid)
    if config is None:
        return False
    if (
        home is not None
        and home.may_move
        and (home.node, home.hardware_id) == (target, config.hardware_id)
    ):
        return True
    return any(
        (order.node, order.unmanaged.get(guest.vmid)) == (guest.node, config.hardware_id)
        for order in in_force(source.orders, source.now).drains
    )


def _free_memory(source: PlanInput, name: NodeName) -> float:
    node = source.observed.nodes.get(name)
    if node is None or not node.online or node.maintenance:
        return 0
    used = sum(
        guest.memory_bytes
        for guest in source.observed.guests.values()
        if guest.node == name and guest.power is Power.RUNNING and not guest.template
    )
    return max(0, node.memory_bytes * source.desired.cluster.policy.memory_overcommit - used)


def _is_active_in_ha(guest: ObservedGuest) -> bool:
    return guest.ha_state not in {"", "ignored", "stopped", "disabled"} and not guest.template


def _runs_qlop(source: PlanInput, guest: ObservedGuest) -> bool:
    return source.machine.is_guest(guest, source.history.last_known)


def _others_leave(source: PlanInput, plan: Plan, own: ObservedGuest) -> bool:
    vmids = {one.action.vmid for one in plan.on_guests if isinstance(one.action, MigrateGuest)}
    vmids |= {
        one.intended.vmid
        for one in source.history.inflight.values()
        if one.intended.verb is Verb.MIGRATE
    }
    guests = (source.observed.guests[vmid] for vmid in vmids & source.observed.guests.keys())
    return any(guest.node == own.node and not _runs_qlop(source, guest) for guest in guests)


def _switch_errors(
    source: PlanInput, planned: PlannedObject, drained: Collection[NodeName]
) -> Iterator[str]:
    node, is_enabled = (
        NodeName(planned.action.about.name),
        planned.action.options.get(HA_MODE) == ENABLE,
    )
    orders, history, managed = (
        in_force(source.orders, source.now),
        source.history.drains,
        managed_guests(source),
    )
    if is_enabled != (node in drained):
        yield "does not match the drain of the node"
    if not is_enabled and planned.action.subject not in history.ha_modes:
        yield "ends a maintenance mode that qlop did not enable"
    for vmid, guest in source.observed.guests.items():
        returns = vmid in history.homes and history.homes[vmid].node == node != guest.node
        if not _is_active_in_ha(guest) or not (guest.node == node if is_enabled else returns):
            continue
        if vmid not in managed and not _is_included(source, guest, None if is_enabled else node):
            yield f"moves the unmanaged guest {vmid}"
        is_restarted = guest.kind is GuestKind.CONTAINER and guest.power is not Power.STOPPED
        if is_restarted and (
            _runs_qlop(source, guest) or not is_approved(source, orders, planned)
        ):
            yield f"restarts container {vmid}, which is not allowed"
