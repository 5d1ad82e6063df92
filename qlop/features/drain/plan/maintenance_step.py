"""Check whether a node can be emptied and rebooted, with room for one more failure."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import combinations, islice, product

from qlop.features.drain.plan import plan_moves, progress, quorum, targets
from qlop.features.drain.plan.move import Move, how_to_end
from qlop.features.drain.plan.node_failures import (
    after_moves,
    node_failures,
    replicas_at_risk,
    unplaced_count,
)
from qlop.model.features.drain import MaintenanceStep
from qlop.model.guest.guest import MigrationMode
from qlop.model.ids import NodeName, VmId
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.verdict import Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import ways_to_move
from qlop.rules.placement import search
from qlop.rules.placement.search import Demand

SPARE_FROM_NODES = 4
"""Of three nodes, one would be left. It has no quorum, so its room could start no guest."""
NO_ROOM_ON_LAST_NODE = (
    "If another node fails meanwhile, the last one may have no room for all guests."
)


def step_of(inputs: PlanInput, plan: Plan, node: NodeName) -> MaintenanceStep:
    """Return the step of a node. ``inputs`` has the order to drain it, and ``plan`` is its plan."""
    (drain,) = (one for one in plan.drains if one.node == node)
    moves = [move for move in plan_moves.plan_moves(PlanBuilder(inputs)) if move.drain == node]
    stuck = (
        f"{guest.name} can't leave. {guest.message} "
        + ("Add --include-unmanaged." if guest.hold is Hold.NOT_OURS else guest.remedy)
        for guest in drain.guests
        if guest.remedy and guest.hold is not Hold.APPROVAL
    )
    obstacles = (*_cluster_obstacles(inputs, plan, node), *stuck) or tuple(
        _later_obstacles(inputs, moves)
    )
    if len(inputs.observed.nodes) == 1:
        obstacles = (_only_node(node),)
    planned = (
        {} if obstacles else best_targets(inputs, [move for move in moves if not move.in_flight])
    )
    at_risk = replicas_at_risk((move for move in moves if move.is_moved_by_ha), inputs)
    nodes = len(inputs.observed.nodes)
    is_checked = not obstacles and nodes > 2  # Two nodes never have a spare one.
    lacking = tuple(_without_spare(after_moves(inputs, planned), node)) if is_checked else ()
    needs_spare = nodes >= SPARE_FROM_NODES
    return MaintenanceStep(
        node=node,
        guests=drain.guests,
        expected_s=2 * progress.expected_s(inputs, ((one.copy_bytes, 0) for one in drain.guests)),
        runs_qlop=any(move.runs_qlop for move in moves),
        obstacles=obstacles,
        targets=planned,
        restarted_back=frozenset(move.guest.vmid for move in moves if move.is_restarted_back),
        warnings=(
            *(f"{one.message} {one.remedy}" for one in at_risk),
            *filter(None, [quorum.qdevice_note(node, inputs.observed)]),
            *([NO_ROOM_ON_LAST_NODE] if lacking and not needs_spare else []),
        ),
        without_spare=lacking if needs_spare else (),
    )


def _only_node(node: NodeName) -> str:
    return (
        f"{node} is the only node, so its guests can't move. Patch and reboot {node} yourself, at a"
        " time when its guests may be down. See docs/one-node.md#patch-the-node."
    )


def _cluster_obstacles(inputs: PlanInput, plan: Plan, node: NodeName) -> Iterator[str]:
    nodes, orders = inputs.observed.nodes, in_force(inputs.orders, inputs.now)
    drained = {drain.node for drain in plan.drains}
    for name, other in sorted(nodes.items()):
        if not other.online:
            yield f"Node {name} is offline. Bring it back."
        elif name != node and (other.maintenance or name in drained):
            yield f"Node {name} is in maintenance. End that first: {how_to_end(inputs, name)}."
    if all(one.online for one in nodes.values()) and (
        why := quorum.against_reboot(node, inputs.observed)
    ):
        yield f"A reboot of {node} may end the quorum. {why}"
    if node in inputs.desired.cluster.maintenance:
        yield f"Node {node} is in spec.maintenance, so its guests would not return. Remove it there."
    if orders.freezes or any(order.scope.name == node for order in orders.suspensions):
        yield f"A freeze or a suspension forbids changes of {node}. `qlop status` shows it."


def _later_obstacles(inputs: PlanInput, moves: Sequence[Move]) -> Iterator[str]:
    """Yield the obstacles that a drain meets only after an approval, or at its end."""
    budget = inputs.desired.cluster.policy.budget
    for move in moves:
        if move.is_moved_by_ha and not inputs.has_node_ssh:
            yield f"PVE HA manages {move.title}. Add the setting node_ssh, or use `qlop drain`."
        if move.want is None or move.mode is not MigrationMode.RESTART:
            continue
        if 0 in {
            inputs.desired.services[move.want.service].update.max_unavailable,
            budget.node,
            budget.cluster,
        }:
            yield (
                f"{move.title} needs a restart, but its budget is 0. Raise maxUnavailable, or"
                " policy.budget in the Cluster document."
            )


def _without_spare(inputs: PlanInput, node: NodeName) -> Iterator[str]:
    failures = node_failures(inputs)
    if not failures:
        yield "The room for another failure is unknown, because guests or nodes can't be read."
    for failure in failures:
        if failure.node == node:
            continue
        for guest in failure.lacking:
            yield f"If {failure.node} fails meanwhile, {guest.name} has no place. {guest.message} {guest.remedy}"


# Search targets for a drain that leave room for the failure of another node.
#
# A drain prefers the emptiest nodes. That can use up the only place of a large guest.

CHECKED_GUESTS_MAX = 10_000
"""Each candidate costs a check of all guests: 250 candidates in a cluster of 40 guests."""
CANDIDATES_MAX = 2_000
"""How many variants are tried for one improvement, including those that do not fit."""

Targets = Mapping[VmId, NodeName]


def best_targets(inputs: PlanInput, moves: Sequence[Move]) -> Targets:
    """Return the targets of ``moves``, or others with which fewer guests would have no place."""
    best: Targets = {move.guest.vmid: move.target for move in moves if move.target}
    builder = PlanBuilder(inputs)
    room = targets.free_capacity(builder)
    if len(room.memory) < 3:  # After a failure, one node must run all guests in any case.
        return best
    demands = [
        targets.demand_of(builder, move, _alternatives(builder, move, move.target, room.memory))
        for move in sorted(moves, key=lambda move: -move.guest.memory_bytes)
        if move.target
    ]
    fewest, checks = (
        unplaced_count(after_moves(inputs, best)),
        CHECKED_GUESTS_MAX // (1 + len(inputs.observed.guests)),
    )
    variants = islice(_variants(best, demands), CANDIDATES_MAX)
    while fewest and checks and (tried := next(variants, None)) is not None:
        fixed = [replace(one, nodes={tried[one.vmid]: 0}) for one in demands]
        if search.place(fixed, room, effort=0).nodes != tried:
            continue
        checks -= 1
        if (count := unplaced_count(after_moves(inputs, tried))) < fewest:
            best, fewest = tried, count
            variants = islice(_variants(best, demands), CANDIDATES_MAX)
    return best


def _alternatives(
    builder: PlanBuilder, move: Move, target: NodeName, nodes: Iterable[NodeName]
) -> list[NodeName]:
    """Return the nodes to which a guest moves as it does to ``target``."""
    if move.is_moved_by_ha:  # PVE HA chooses the node.
        return [target]
    processor_on = partial(ways_to_move.processor_on, builder, move.guest)
    return [node for node in nodes if processor_on(node) is processor_on(target)]


def _variants(first: Targets, demands: Sequence[Demand]) -> Iterator[Targets]:
    """Yield all other targets: first with one guest changed, then with two, and so on."""
    others = {
        one.vmid: nodes
        for one in demands
        if one.memory_bytes and (nodes := [node for node in one.nodes if node != first[one.vmid]])
    }
    for count in range(1, len(others) + 1):
        for changed in combinations(others, count):
            for chosen in product(*(others[vmid] for vmid in changed)):
                yield {**first, **dict(zip(changed, chosen, strict=True))}
