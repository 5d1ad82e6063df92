"""Answer which nodes have data that a guest lacks since a failover, and what would overwrite it.

The fact is the ``Relocate`` order of the guest. ``qlop restore --node`` gives it, or the daemon
when PVE HA or a person has started a replica. Each move, and each advice to move, asks here.
"""

from collections.abc import Collection, Iterator

from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName, VmId
from qlop.model.messages.remedy import Command, Remedy, chained, command
from qlop.model.observed.ha_objects import IGNORED, sid_of
from qlop.model.observed.replication import ReplicationJob, by_target
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.relocation import relocation_of


def nodes_of(inputs: PlanInput, guest: ObservedGuest) -> frozenset[NodeName]:
    """Return the nodes that may have newer data of a guest. A migration would overwrite it."""
    nodes = {*resting_jobs(inputs.observed, guest)}
    moved = relocation_of(inputs, guest.vmid)
    if moved is not None and moved.is_moved:
        nodes.add(moved.order.node)
        nodes.update(moved.order.earlier_nodes or ())
    return frozenset(nodes - {guest.node})


def resting_jobs(observed: Observed, guest: ObservedGuest) -> dict[NodeName, ReplicationJob]:
    """Return the jobs that were disabled before their first copy from the guest's present node.

    Their targets keep the data from before a failover, also if qlop has missed that failover.
    """
    resting = {}
    for node, job in by_target(observed.replication, guest.vmid, guest.node).items():
        is_disabled = not (job.is_enabled or job.is_being_removed)
        if is_disabled and job.synced_at is None and node in observed.nodes:
            resting[node] = job
    return resting


def move_refusal(inputs: PlanInput, guest: ObservedGuest, node: NodeName) -> str:
    """Return why a guest must not migrate to a node, as a text after the node's name."""
    if node not in forbidden_nodes(inputs, guest):
        return ""
    if node not in nodes_of(inputs, guest):
        return "has the old disks of a guest that an HA rule would move along"
    moved = relocation_of(inputs, guest.vmid)
    if moved is None or node != moved.order.node:
        return "may have newer data of the guest, because the replication to it is disabled"
    return f"has an old copy of the guest, which the move would overwrite (see `qlop failback {node}`)"


def way_to_give_up(inputs: PlanInput, guest: ObservedGuest) -> Remedy:
    """Return how a person ends the protection of that data."""
    if moved := relocation_of(inputs, guest.vmid):
        failback = command("qlop", "failback", moved.order.node)
        return Remedy(f"When {moved.order.node} is online, run ", failback, ". It asks first.")
    jobs = resting_jobs(inputs.observed, guest).values()
    enable = chained([command("pvesr", "enable", job.id) for job in jobs])
    return Remedy("To overwrite that data, and to replicate again, run on a node: ", enable, ".")


def open_to_ha(inputs: PlanInput, guest: ObservedGuest) -> list[NodeName]:
    """Return those nodes that PVE HA may choose. An offline one counts, because it may boot."""
    return _allowed_by_ha(inputs.observed, guest, nodes_of(inputs, guest))


def _allowed_by_ha(
    observed: Observed, guest: ObservedGuest, nodes: Collection[NodeName]
) -> list[NodeName]:
    if guest.ha_state in {"", IGNORED}:
        return []
    rule = observed.node_limits.strict.get(guest.vmid)
    return sorted(node for node in nodes if rule is None or rule.allows(node))


def protection(
    observed: Observed, guest: ObservedGuest, nodes: Collection[NodeName]
) -> list[Command]:
    """Return what root must run, so that PVE does not overwrite the data on these nodes by itself."""
    commands = []
    for node, job in sorted(by_target(observed.replication, guest.vmid, guest.node).items()):
        if node in nodes and job.removes_copy:
            commands.append(command("pvesr", "delete", job.id, "--force"))  # Only its entry goes.
        elif node in nodes and job.is_enabled:
            commands.append(command("pvesr", "disable", job.id))
    return [*commands, *protection_from_ha(observed, guest, nodes)]


def protection_from_ha(
    observed: Observed, guest: ObservedGuest, nodes: Collection[NodeName]
) -> list[Command]:
    """Return the part of it that keeps PVE HA from moving the guest to these nodes."""
    if not _allowed_by_ha(observed, guest, nodes):
        return []
    commands = []
    for member in (guest, *partners(observed, guest)):
        if step := no_failback(observed, member):
            commands.append(step)
    keeps_failback = has_ha_failback(observed, guest) and no_failback(observed, guest) is None
    old_nodes = [observed.nodes[node] for node in observed.nodes.keys() & nodes]
    may_return = any(node.maintenance or node.died_in_maintenance for node in old_nodes)
    if observed.node_limits.moves_unasked or (keeps_failback and may_return):
        # PVE HA would not start an ignored guest. It starts this one before people read the advice.
        is_started = guest.power is Power.RUNNING or guest.ha_state == "started"
        if is_started and guest.node not in nodes:
            commands.append(command("ha-manager", "set", sid_of(guest), "--state", IGNORED))
    return commands


def partners(observed: Observed, guest: ObservedGuest) -> list[ObservedGuest]:
    """Return the guests that PVE HA moves together with this one."""
    vmids: set[VmId] = set()
    for group in observed.node_limits.together.values():
        if guest.vmid in group:
            vmids |= group - {guest.vmid}
    return [observed.guests[vmid] for vmid in sorted(vmids & observed.guests.keys())]


def forbidden_nodes(inputs: PlanInput, guest: ObservedGuest) -> frozenset[NodeName]:
    """Return the nodes with newer data of a guest, or of one that moves with it."""
    others = (nodes_of(inputs, partner) for partner in partners(inputs.observed, guest))
    return nodes_of(inputs, guest).union(*others)


def endangered_by_mode(
    inputs: PlanInput, node: NodeName, *, enables: bool
) -> Iterator[tuple[ObservedGuest, NodeName]]:
    """Yield each guest, with its old node, that a switch of HA's maintenance mode could move there.

    The end of the mode brings back the guests that had to leave, unless their failback is off.
    """
    for guest in inputs.observed.guests.values():
        for old_node in open_to_ha(inputs, guest):
            if enables and guest.node == node:
                yield guest, old_node
            if not enables and old_node == node and has_ha_failback(inputs.observed, guest):
                yield guest, old_node


def is_outranked(observed: Observed, guest: ObservedGuest, node: NodeName) -> bool:
    """Return whether the failback of PVE HA would take a guest away from a node."""
    priorities = observed.node_limits.priorities.get(guest.vmid, {})
    return max(priorities.values(), default=-1) > priorities.get(node, -1)


def no_failback(observed: Observed, guest: ObservedGuest) -> Command | None:
    """Return the command that turns the failback off, None if it is off or does not exist.

    Equal priorities are no protection. PVE HA also returns a guest after a maintenance, and gives
    it the rule of its partners (``select_service_node`` in PVE/HA/Manager.pm).
    """
    limits = observed.node_limits
    if not has_ha_failback(observed, guest) or guest.ha_state == "error":
        return None  # In that state, PVE refuses the command, and moves nothing.
    if limits.has_only_groups and guest.vmid not in limits.groups:
        return None
    return ha_failback(observed, guest, is_on=False)


def has_ha_failback(observed: Observed, guest: ObservedGuest) -> bool:
    """Return whether PVE HA manages a guest, and may move it to a node with a higher priority."""
    is_managed = guest.ha_state not in {"", IGNORED}
    return is_managed and guest.vmid not in observed.node_limits.without_failback


def ha_failback(observed: Observed, guest: ObservedGuest, *, is_on: bool) -> Command:
    """Return the command that allows or forbids that move. PVE 8 has it only for a whole group."""
    if group := observed.node_limits.groups.get(guest.vmid):
        return command("ha-manager", "groupset", group, "--nofailback", int(not is_on))
    return command("ha-manager", "set", sid_of(guest), "--failback", int(is_on))
