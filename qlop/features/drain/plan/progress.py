"""Report the state of each node in maintenance, with the expected time."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from qlop.features.drain.plan import homes, quorum
from qlop.features.drain.plan.move import Move, is_starting, waiting
from qlop.model.features.drain import BY_MANIFEST, DrainState, GuestMove, MoveState, NodeDrain
from qlop.model.guest.guest import Power
from qlop.model.hold_table import Waiter, is_awaited_by
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.ceph import PLUGINS
from qlop.model.plan.plan import (
    PlanInput,
)
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.units import MIB
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.decisions import REPLAN_AFTER
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import ways_to_move

SETUP_S = 10
BYTES_PER_S = 50 * MIB
"""The speed of a migration until qlop has measured some: two of them share 1 Gbit/s."""


def drains(builder: PlanBuilder, moves: Sequence[Move]) -> tuple[NodeDrain, ...]:
    """Return the nodes that are drained, or whose guests return."""
    if moves:
        builder.replan_at(builder.inputs.now + REPLAN_AFTER)
    builder.ask(Questions(votes=bool(builder.capacity.drained)))
    nodes = sorted(builder.capacity.drained | {move.drain for move in moves})
    return tuple(
        _drain(builder, node, [move for move in moves if move.drain == node]) for node in nodes
    )


def unknown(builder: PlanBuilder, held: Held) -> tuple[NodeDrain, ...]:
    """Return the nodes in maintenance while nothing can be planned."""
    away = {home.node for home in builder.inputs.history.drains.homes.values() if home.node}
    return tuple(
        NodeDrain(
            node=node,
            state=DrainState.UNKNOWN,
            cause=_cause(builder, node),
            is_declared=node in builder.inputs.desired.cluster.maintenance,
            warning=held.message,
        )
        for node in sorted(builder.capacity.drained | away)
    )


def expected_s(inputs: PlanInput, migrations: Iterable[tuple[int, float]]) -> int:
    """Return how long migrations will take. Each has its bytes, and the seconds that it has run."""
    measured = inputs.history.drains.durations
    assumed = sum(SETUP_S + size / BYTES_PER_S for size, _ in measured)
    factor = sum(seconds for _, seconds in measured) / assumed if measured else 1.0
    left = [max(1.0, factor * (SETUP_S + size / BYTES_PER_S) - ran) for size, ran in migrations]
    return round(max([*left, sum(left) / inputs.desired.cluster.policy.limits.node_migrations]))


def has_ceph_storage(inputs: PlanInput) -> bool:
    """Return whether a storage is on Ceph, which may run on the nodes or elsewhere."""
    return any(one.plugin in PLUGINS for one in inputs.observed.storages.values())


def _drain(builder: PlanBuilder, node: NodeName, moves: Sequence[Move]) -> NodeDrain:
    inputs = builder.inputs
    guests = tuple(_guest(builder, move) for move in moves)
    if all(
        guest.state is MoveState.BLOCKED or move.is_last
        for move, guest in zip(moves, guests, strict=True)
    ):
        guests = tuple(replace(guest, state=MoveState.BLOCKED) for guest in guests)
    active = [
        (
            guest.copy_bytes,
            (inputs.now - move.in_flight.at).total_seconds() if move.in_flight else 0,
        )
        for move, guest in zip(moves, guests, strict=True)
        if guest.state is not MoveState.BLOCKED
    ]
    own = {vmid for vmid, home in inputs.history.drains.homes.items() if home.node == node}
    state, warning = DrainState.RETURNING, ""
    risks_quorum = False
    if node in builder.capacity.drained:
        state, warning = _state(builder, node, moves, guests)
        if inputs.observed.is_online(node):
            risks_quorum = bool(quorum.against_reboot(node, inputs.observed))
    if state is DrainState.DRAINED:
        notes = [homes.runner_note(builder, node), warning, *_restarts_back(builder, node, own)]
        if has_ceph_storage(inputs):
            notes.append("Ceph must be healthy before a reboot: `ceph status`.")
        warning = " ".join(note for note in notes if note)
    return NodeDrain(
        node=node,
        state=state,
        cause=_cause(builder, node),
        is_declared=node in builder.inputs.desired.cluster.maintenance,
        moved=len(own - {guest.vmid for guest in guests}),
        guests=guests,
        expected_s=expected_s(inputs, active),
        warning=warning,
        risks_quorum=risks_quorum,
        has_ceph=has_ceph_storage(inputs),
        has_left=not (guests or node in inputs.observed.nodes or inputs.observed.skipped),
    )


def _restarts_back(builder: PlanBuilder, node: NodeName, away: Iterable[VmId]) -> Iterator[str]:
    """Yield a sentence for each VM that has left, and can't return live."""
    for guest in filter(None, map(builder.inputs.observed.guests.get, sorted(away))):
        if not isinstance(guest.config, Known):
            continue
        if why := ways_to_move.why_not_live_to(builder, guest, node):
            yield f"{guest.name} can return only with a restart, because {why}."


def _state(
    builder: PlanBuilder, node: NodeName, moves: Sequence[Move], guests: Sequence[GuestMove]
) -> tuple[DrainState, str]:
    observed = builder.inputs.observed
    if any(guest.state is not MoveState.BLOCKED for guest in guests):
        return DrainState.DRAINING, ""
    if guests:
        are_stopped = all(move.guest.power is Power.STOPPED for move in moves)
        return DrainState.BLOCKED, "All its guests are stopped." if are_stopped else ""
    if observed.skipped:
        return DrainState.UNKNOWN, "PVE's list has unreadable entries."
    if node not in observed.nodes:
        return DrainState.UNKNOWN, "If it will not return, remove it from the Cluster document."
    is_used = any(
        node in {one.intended.node, one.intended.target}
        for one in builder.inputs.history.inflight.values()
    )
    if is_used or (
        observed.is_online(node) and any(task.node == node for task in builder.tasks.values())
    ):
        return DrainState.DRAINING, "A task is still running on the node."
    if not observed.is_online(node):
        return DrainState.DRAINED, ""
    if why := quorum.against_reboot(node, observed):
        return DrainState.DRAINED, f"WARNING: a reboot of {node} may end the quorum. {why}"
    return DrainState.DRAINED, quorum.qdevice_note(node, observed)


def _cause(builder: PlanBuilder, node: NodeName) -> str:
    if node in builder.inputs.desired.cluster.maintenance:
        return BY_MANIFEST
    order = next((order for order in builder.orders.drains if order.node == node), None)
    return (
        "" if order is None else f"by {order.by}" + (f": {order.reason}" if order.reason else "")
    )


def _guest(builder: PlanBuilder, move: Move) -> GuestMove:
    held, state = move.held, MoveState.BLOCKED
    is_moving = homes.is_migrating(builder, move) and not move.is_refused_again
    is_cut = held is not None and held.reason is Hold.NODE_OFFLINE and move.in_flight is not None
    if is_moving and not is_cut and builder.inputs.observed.is_online(move.guest.node):
        state, held = (
            MoveState.MOVING,
            None if move.in_flight else waiting("PVE is migrating the guest."),
        )
    elif held is None or _ends_by_itself(builder, move, held):
        state = MoveState.WAITING
    message = held.message if held is not None else ""
    if move.is_restarted_back:
        message += f" Its way back needs a restart, because {move.drain} has a lesser processor."
    return GuestMove(
        name=move.title,
        vmid=move.guest.vmid,
        is_managed=move.is_managed,
        state=state,
        mode=move.mode,
        target=move.target if move.in_flight or not move.is_moved_by_ha else None,
        copy_bytes=move.copy_bytes(builder.inputs.observed),
        message=message.strip(),
        remedy=held.remedy if held is not None and state is MoveState.BLOCKED else "",
        hold=held.reason if held is not None else None,
        approval=held.approval if held is not None and not held.needs_force else "",
        pending=move.pending,
        pending_digest=move.pending_digest,
    )


def _ends_by_itself(builder: PlanBuilder, move: Move, held: Held) -> bool:
    """Return whether a hold only waits for a task, or for a guest that is starting."""
    if held.reason is Hold.BACKOFF:
        return held.is_routine  # The first attempt was not sent, as after an edit in PVE.
    if held.reason is Hold.CONFIG_UNREAD and builder.ownership.unread:
        return not builder.ownership.unreadable
    if held.reason is Hold.LOCKED:
        return move.guest.vmid in builder.tasks
    if held.reason not in {Hold.BUDGET, Hold.DEPENDENCY} or move.want is None:
        return is_awaited_by(Waiter.PROGRESS, held.reason)
    limit = builder.inputs.desired.services[move.want.service].update.max_unavailable
    return limit > 0 and (
        bool(builder.actions or builder.in_flight) or is_starting(builder, move.want)
    )
