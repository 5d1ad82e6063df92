"""Plan the migrations of guests that leave a drained node, or return to it."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import timedelta

from qlop.features.drain.plan import homes, in_turn, obstacles, targets
from qlop.features.drain.plan.move import Move, blocked, waiting
from qlop.model.action import expect
from qlop.model.action.action import MigrateGuest
from qlop.model.action.action_id import action_id
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import GuestKind, MigrationMode, Power
from qlop.model.guest.impact import Impact
from qlop.model.ids import NodeName
from qlop.model.plan.plan import ProposedAction
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import approvals
from qlop.rules.builder.approvals import approval_hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, in_sequence
from qlop.rules.changes import leftovers, migration
from qlop.rules.config import allowed_changes, can_start
from qlop.rules.gates import forced_stop, interruption
from qlop.rules.ownership.marks import config_of

SHUTDOWN_TIMEOUT = timedelta(seconds=180)
"""How long a container without a manifest may take to shut down: PVE's default."""


def plan_moves(builder: PlanBuilder) -> list[Move]:
    """Add the migrations to the plan, and return all guests that have not arrived yet."""
    if not (
        builder.capacity.drained or builder.inputs.history.drains.homes or builder.orders.returns
    ):
        return []
    moves = homes.open_moves(builder)
    for move in moves:
        if move.in_flight is not None and move.in_flight.verb is Verb.MIGRATE:
            move.target = move.in_flight.target
            if move.target != move.guest.node:
                targets.reserve(builder, move, move.target)
    obstacles.examine(builder, moves)
    held = obstacles.cluster_hold(builder)
    for move in moves:
        move.held = move.held or held
    _choose_targets(
        builder, [move for move in moves if move.held is None and _needs_target(builder, move)]
    )
    for move in moves:
        if move.held is None and move.target is not None:
            with builder.planning(move.name):
                _plan(builder, move, move.target)
    in_turn.hold_all_but_one(builder, moves)
    return moves


def _needs_target(builder: PlanBuilder, move: Move) -> bool:
    if move.is_return:
        return not (move.is_moved_by_ha or builder.capacity.node(move.drain).maintenance)
    return move.guest.node == move.drain


def _choose_targets(builder: PlanBuilder, moves: Sequence[Move]) -> None:
    """Give each guest a node. Guests that PVE HA or a person will move need room too."""
    room, demands = targets.free_capacity(builder), []
    for move in moves:
        with builder.planning(move.name):
            nodes = [node for node in room.memory if node == move.drain or not move.is_return]
            demand = targets.demand_of(builder, move, nodes)
            ordered = (one.targets.get(move.guest.vmid) for one in builder.orders.drains)
            kept = {node: -1 for node in ordered if node and node in demand.nodes}
            kept |= failed_ranks(builder, move, demand.nodes)
            kept |= {node: -2 for node in demand.nodes if _is_approved(builder, move, node)}
            ranks = {**demand.nodes, **kept}
            demands.append(replace(demand, nodes=targets.by_processor(builder, move, ranks)))
    placed = targets.place_live_first(demands, room)
    for move in moves:
        move.target = placed.nodes.get(move.guest.vmid)
        needs = targets.needs_of(builder, move)
        if move.target is not None and can_start.refusal(needs, move.target, builder.capacity):
            move.target = None  # Another guest of this plan gets the device.
        if move.target is not None:
            targets.reserve(builder, move, move.target)
            obstacles.examine_target(builder, move, move.target)
    for move in moves:
        if move.target is None:
            tried = (move.drain,) if move.is_return else builder.inputs.desired.cluster.nodes
            move.held = targets.no_place(builder, move, tried, placed.left)


def failed_ranks(
    builder: PlanBuilder, move: Move, nodes: Collection[NodeName]
) -> dict[NodeName, int]:
    """Return the ranks of the nodes to which a migration has failed or would. They come last."""
    failed = []
    if obstacles.has_failed(builder, move):
        action = migration_to(builder, move, move.guest.node, "").action
        failed = migration.failed_targets(builder, action, nodes)
    failed += leftovers.blocked_nodes(builder, move.guest, nodes)
    return {node: rank for rank, node in enumerate(failed, targets.FAILED)}


def _is_approved(builder: PlanBuilder, move: Move, node: NodeName) -> bool:
    """Return whether the move to ``node`` has an approval. It is for one target."""
    if not builder.orders.approvals:
        return False
    action = migration_to(builder, move, node, "").action
    inputs = builder.inputs
    return approvals.approval_of(builder.orders, inputs.history, action, inputs.now) is not None


def _plan(builder: PlanBuilder, move: Move, target: NodeName) -> None:
    reason = (
        f"it returns to {move.drain}, which is no longer drained for maintenance"
        if move.is_return
        else f"node {move.drain} is being drained"
    )
    if move.is_return and move.guest.vmid in builder.orders.returns:
        reason = f"it returns to {move.drain}, which works again"
    step = migration_to(builder, move, target, reason)
    if not move.may_move:
        move.held = _unmanaged_hold(step)
        return
    if move.is_moved_by_ha:
        return
    if held := leftovers.drive_hold(builder, move.guest, target):
        is_read = held.reason is not Hold.TASK_RUNNING
        move.held = blocked(held.message, held.remedy) if is_read else waiting(held.message)
        return
    proposal = _allowed(builder, move, step)
    if not proposal.steps:
        move.held = proposal.held or blocked(
            "The manifest does not allow qlop to move the guest (changes: report or ignore).",
            "Move it yourself in PVE, or change the policy in the manifest.",
        )
        return
    paused = builder.backoff_hold(action_id(proposal.steps[0].action))
    move.is_planned = True
    if (verdict := builder.verdicts.get(move.name)) is not None:
        proposal = replace(proposal, warnings=verdict.warnings)
    builder.add_actions(move.name, move.guest.vmid, move.replica, proposal)
    if paused and (failed := builder.backoff_hold(action_id(step.action))):
        builder.reword_hold(
            move.name, leftovers.with_move_advice(builder, move.guest, target, failed)
        )


def migration_to(
    builder: PlanBuilder, move: Move, target: NodeName, reason: str
) -> ProposedAction:
    """Return the migration of a guest.

    Without its tracked connections, the firewall of the target may drop them. An older target
    refuses them, so they are left out after a failure.
    """
    observed = builder.inputs.observed
    grace = move.want.shutdown_timeout if move.want is not None else SHUTDOWN_TIMEOUT
    guest = replace(move.guest, power=Power.STOPPED) if move.not_live else move.guest
    step = migration.migration_step(
        move.name, guest, grace, observed=observed, target=target, reason=reason
    )
    assert isinstance(step.action, MigrateGuest)
    has_firewall = any(
        nic.properties.get("firewall") == "1" for nic in config_of(move.guest).nics.values()
    )
    conntrack = (
        has_firewall and move.check.has_conntrack and not obstacles.has_failed(builder, move)
    )
    return replace(
        step,
        action=replace(step.action, with_conntrack=conntrack),
        expects=expect.BYTES.of(move.copy_bytes(observed, target)),
    )


def _allowed(builder: PlanBuilder, move: Move, step: ProposedAction) -> Proposal:
    """Return the next action if it is allowed now. Without a manifest, a restart needs an approval."""
    want = move.want
    shutdown = None
    if want is not None and move.not_live:
        shutdown = migration.shutdown_step(want, move.guest, step, move.not_live)
    if held := interruption.why_not(builder, move.replica, [shutdown or step]):
        return Proposal(held=held)
    if want is None:
        if step.impact is not Impact.DOWNTIME:
            return Proposal(steps=(step,))
        (planned,) = in_sequence([step], *move.replica)
        held = approval_hold(builder, planned, "to restart the container on another node")
        return Proposal(held=held) if held is not None else Proposal(steps=(step,))
    proposal = allowed_changes.apply_policy(
        builder, want, step, migration.policy_of(want, move.guest, step)
    )
    if shutdown is None or not proposal.steps:
        return proposal
    if forced := forced_stop.instead_of(builder, action_id(shutdown.action), move.guest):
        return forced
    return migration.ask_for_shutdown(builder, want, shutdown)


def _unmanaged_hold(step: ProposedAction) -> Held:
    action = step.action
    assert isinstance(action, MigrateGuest)
    flags = {
        MigrationMode.ONLINE: " --online"
        + (" --with-local-disks" if action.with_local_disks else ""),
        MigrationMode.RESTART: " --restart",
        MigrationMode.OFFLINE: "",
    }[action.mode]
    tool = "qm" if action.kind is GuestKind.VM else "pct"
    return Held(
        reason=Hold.NOT_OURS,
        message="qlop does not manage this guest.",
        remedy=f"Run on {action.node}: `{tool} migrate {action.vmid} {action.target}{flags}`."
        f" Or let qlop move it: `qlop drain {action.node} --include-unmanaged`.",
    )
