"""Check whether a node can be emptied and rebooted, with room for one more failure."""

from collections.abc import Iterator, Sequence

from qlop.features.drain.plan import ha_replicas, plan_moves, progress
from qlop.features.drain.plan.move import Move, how_to_end
from qlop.features.drain.plan.node_failures import after_moves, node_failures
from qlop.features.drain.plan.spare_targets import best_targets
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.active_orders import in_force
from qlop.model.features.drain import MaintenanceStep
from qlop.model.guest.guest import MigrationMode
from qlop.model.ids import NodeName
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.verdict import Hold


def step_of(source: PlanInput, plan: Plan, node: NodeName) -> MaintenanceStep:
    """Return the step of a node. ``source`` has the order to drain it, and ``plan`` is its plan."""
    (drain,) = (one for one in plan.drains if one.node == node)
    moves = [move for move in plan_moves.plan_moves(PlanBuilder(source)) if move.drain == node]
    stuck = (
        f"{guest.name} can't leave. {guest.message} "
        + ("Add --include-unmanaged." if guest.hold is Hold.NOT_OURS else guest.remedy)
        for guest in drain.guests
        if guest.remedy and guest.hold is not Hold.APPROVAL
    )
    obstacles = (*_cluster_obstacles(source, plan, node), *stuck) or tuple(
        _later_obstacles(source, moves)
    )
    planned = (
        {} if obstacles else best_targets(source, [move for move in moves if not move.in_flight])
    )
    return MaintenanceStep(
        node=node,
        guests=drain.guests,
        expected_s=2 * progress.expected_s(source, ((one.copy_bytes, 0) for one in drain.guests)),
        runs_qlop=any(move.runs_qlop for move in moves),
        obstacles=obstacles,
        targets=planned,
        warnings=tuple(
            f"{one.message} {one.remedy}"
            for one in ha_replicas.replicas_at_risk(
                (move for move in moves if move.is_moved_by_ha), source.observed
            )
        ),
        without_spare=()
        if obstacles
        else tuple(_without_spare(after_moves(source, planned), node)),
    )


def _cluster_obstacles(source: PlanInput, plan: Plan, node: NodeName) -> Iterator[str]:
    nodes, orders = source.observed.nodes, in_force(source.orders, source.now)
    drained = {drain.node for drain in plan.drains}
    for name, other in sorted(nodes.items()):
        if not other.online:
            yield f"Node {name} is offline. Bring it back."
        elif name != node and (other.maintenance or name in drained):
            yield f"Node {name} is in maintenance. End that first: {how_to_end(source, name)}."
    if len(nodes) < 3:
        yield "A reboot could end the quorum of so few nodes. Check `pvecm status`, and use `qlop drain`."
    if node in source.desired.cluster.maintenance:
        yield f"Node {node} is in spec.maintenance, so its guests would not return. Remove it there."
    if orders.freezes or any(order.scope.name == node for order in orders.suspensions):
        yield f"A freeze or a suspension forbids changes of {node}. `qlop status` shows it."


def _later_obstacles(source: PlanInput, moves: Sequence[Move]) -> Iterator[str]:
    """Yield the obstacles that a drain meets only after an approval, or at its end."""
    budget = source.desired.cluster.policy.budget
    for move in moves:
        if move.is_moved_by_ha and not source.has_node_ssh:
            yield f"PVE HA manages {move.title}. Add the setting node_ssh, or use `qlop drain`."
        if move.want is None or move.mode is not MigrationMode.RESTART:
            continue
        if 0 in {
            source.desired.services[move.want.service].update.max_unavailable,
            budget.node,
            budget.cluster,
        }:
            yield f"{move.title} needs a restart, but its budget is 0. Raise maxUnavailable or policy.budget."


def _without_spare(source: PlanInput, node: NodeName) -> Iterator[str]:
    failures = node_failures(source)
    if not failures:
        yield "The room for another failure is unknown, because guests or nodes can't be read."
    for failure in failures:
        for guest in failure.unplaced if failure.node != node else ():
            yield f"If {failure.node} fails meanwhile, {guest.name} has no place. {guest.message} {guest.remedy}"
