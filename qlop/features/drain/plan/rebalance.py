"""Move one VM at a time from a full node to an emptier one, after an order or in a window.

The load of a node is its share of assigned memory, which does not change by itself. Each move
lowers the higher load of its two nodes. So the moves end, and no VM goes back and forth.
"""

from collections.abc import Iterable
from dataclasses import replace

from qlop.features.drain.plan import obstacles, plan_moves, targets
from qlop.features.drain.plan.move import Move, moves_of
from qlop.features.drain.plan.node_failures import after_moves, unplaced_count
from qlop.model.desired.change_policy import PLACEMENT, ChangeMode
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import Condition
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, NodeName
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.units import GIB
from qlop.model.value_class import value_class
from qlop.model.verdict import Converged, Hold
from qlop.rules.builder.capacity import promised_bytes
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal
from qlop.rules.changes import replication_targets, ways_to_move
from qlop.rules.placement import search
from qlop.rules.placement.search import FreeCapacity
from qlop.rules.preconditions.readiness import condition_of

COST_UNIT = 100 * GIB
CANDIDATES_MAX = 10
"""Each candidate costs a call to PVE, and a check of all nodes."""
NOTHING_TO_MOVE = "Nothing to move: no allowed live migration gains enough (policy.rebalance)."
BUSY = "Waiting for running tasks and changes."
_WAITS = {
    Hold.HA_MANAGED: "qlop moves nothing, because the balancer of PVE is enabled (ha-auto-rebalance).",
    Hold.OBSERVATION_INCOMPLETE: "Waiting, because it is unknown whether the balancer of PVE is enabled.",
    Hold.FUSE: "Waiting, because a fuse holds all changes.",
    Hold.FROZEN: "Waiting, because all changes are frozen.",
    Hold.NODE_OFFLINE: "Waiting, because a node is offline.",
    Hold.SUSPENDED: "Waiting, because a node is in maintenance.",
    Hold.CONFIG_UNREAD: "Waiting, because a node or a guest can't be read.",
    Hold.IN_FLIGHT: BUSY,
}


@value_class
class Balance:
    """What the rebalancing does. ``text`` is empty if nobody asks for it."""

    text: str = ""
    hold: Hold | None = None
    moved: GuestName | None = None


def plan_move(builder: PlanBuilder) -> Balance:
    """Add the best move to the plan, and return what happens."""
    inputs, policy = builder.inputs, builder.inputs.desired.cluster.policy
    windows = tuple(
        one for one in policy.windows if one.name and one.name == policy.rebalance.window
    )
    if not (builder.orders.rebalances or (windows and builder.window(windows)[0])):
        return Balance()
    builder.ask(Questions(balancer=True))
    if why := _reason_to_wait(builder):
        return Balance(text=_WAITS[why], hold=why)
    moves = _best_first(builder, moves_of(builder, builder.ownership.owned.values()))
    moves = moves[:CANDIDATES_MAX]
    obstacles.examine(builder, moves)
    # The answers of PVE may exclude the first target.
    moves = _best_first(builder, (one for one in moves if not (one.held or one.not_live)))
    before = unplaced_count(inputs) if moves else 0
    for move in moves:
        node, target = move.guest.node, move.target
        assert target is not None
        if unplaced_count(after_moves(inputs, {move.guest.vmid: target})) > before:
            continue
        reason = f"{node} has {_load(builder, node):.0%} of its memory assigned, {target} has {_load(builder, target):.0%}"
        step = plan_moves.migration_to(builder, move, target, reason)
        builder.add_actions(move.name, move.guest.vmid, move.replica, Proposal(steps=(step,)))
        text = f"Next move: {move.name} to {target}, because {reason}."
        return Balance(text=text, moved=move.name)
    return Balance(text=NOTHING_TO_MOVE)


def _reason_to_wait(builder: PlanBuilder) -> Hold | None:
    observed, history = builder.inputs.observed, builder.inputs.history
    nodes = observed.nodes.values()
    in_maintenance = builder.capacity.drained or any(one.maintenance for one in nodes)
    found = {
        Hold.HA_MANAGED: observed.has_balancer == Known(True),
        Hold.OBSERVATION_INCOMPLETE: observed.has_balancer != Known(False),
        Hold.FUSE: builder.fuses,
        Hold.FROZEN: builder.orders.freezes,
        Hold.SUSPENDED: in_maintenance or history.drains.homes,
        Hold.NODE_OFFLINE: not all(one.online for one in nodes),
        Hold.CONFIG_UNREAD: builder.ownership.unread or not all(n.memory_bytes for n in nodes),
        Hold.IN_FLIGHT: builder.actions or history.inflight or builder.tasks,
    }
    return next((hold for hold, applies in found.items() if applies), None)


def _best_first(builder: PlanBuilder, moves: Iterable[Move]) -> list[Move]:
    """Return the moves that gain enough, each with its best target. Failed moves come last."""
    room, found = targets.free_capacity(builder), []
    for move in moves:
        if best := _best_target(builder, move, room):
            rank, move.target = best
            found.append((rank, move.name, move))
    return [move for *_, move in sorted(found, key=lambda one: one[:2])]


def _best_target(
    builder: PlanBuilder, move: Move, room: FreeCapacity
) -> tuple[tuple[int, float], NodeName] | None:
    """Return a rank and the node with the highest gain minus the cost. None if none is enough."""
    policy, observed = builder.inputs.desired.cluster.policy.rebalance, builder.inputs.observed
    node, size = move.guest.node, promised_bytes(move.guest, move.want)
    high, rest = _load(builder, node), _load(builder, node, -size)
    if high - rest < policy.min_gain or not _may_move(builder, move):
        return None
    if replication_targets.unread_hold(builder, move.guest):
        return None
    gains = {
        name: high
        - max(rest, _load(builder, name, size))
        - policy.move_cost * move.copy_bytes(observed, name) / COST_UNIT
        for name in room.memory
    }
    enough = [name for name, gain in gains.items() if gain > 0 and gain >= policy.min_gain]
    demand = targets.demand_of(
        builder, move, [name for name in enough if _is_as_good(builder, move, name)]
    )
    failed = plan_moves.failed_ranks(builder, move, demand.nodes)
    ranks = {name: (failed.get(name, 0), -gains[name]) for name in demand.nodes}
    for name in sorted(ranks, key=lambda name: (ranks[name], _load(builder, name), name)):
        if search.place([replace(demand, nodes={name: 0})], room).nodes:
            return ranks[name], name
    return None


def _may_move(builder: PlanBuilder, move: Move) -> bool:
    want, guest = move.want, move.guest
    return (
        want is not None
        and guest.kind is GuestKind.VM
        and isinstance(builder.verdicts[want.name].verdict, Converged)
        and condition_of(builder, want)[0] is Condition.HEALTHY
        and want.change_policy.of(PLACEMENT, Impact.HOT) is ChangeMode.DO
        and not (move.runs_qlop or guest.is_ha_managed)
        and not any(
            order.scope.covers(want.name, want.service, {guest.node})
            for order in builder.orders.suspensions
        )
    )


def _is_as_good(builder: PlanBuilder, move: Move, target: NodeName) -> bool:
    """Return whether a move is live, and keeps a preferred node, spread replicas and neighbours."""
    assert move.want is not None
    if ways_to_move.why_not_live_to(builder, move.guest, target):
        return False
    placement, service, node = move.want.placement, move.want.service, move.guest.node
    here, there = builder.capacity.services(node), builder.capacity.services(target)
    desired = builder.inputs.desired
    followers = (
        name
        for name in here.keys() & desired.services.keys()
        for guest in desired.services[name].guests[:1]
        if service in desired.guests[guest].placement.together_with
    )
    return not (
        (node in placement.preferred and target not in placement.preferred)
        or (placement.spread and there.get(service, 0) >= here[service])
        or any(map(here.get, (*placement.together_with, *followers)))
    )


def _load(builder: PlanBuilder, node: NodeName, more: int = 0) -> float:
    return (builder.capacity.memory_reserved(node) + more) / max(
        1, builder.capacity.node(node).memory_bytes
    )
