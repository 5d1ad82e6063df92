"""Let PVE HA move its running guests, with the maintenance mode of their node.

The mode moves all of them at once, and restarts containers. So it is switched only if that is
allowed for each of them. qlop ends only a mode that it has enabled itself.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta

from qlop.features.drain.plan import obstacles, targets
from qlop.features.drain.plan.move import Move, blocked, is_starting, mode_command, waiting
from qlop.model.action.action import EditObject
from qlop.model.action.action_id import action_id
from qlop.model.cluster.cluster_object import DISABLE, ENABLE, HA_MODE, ha_mode_options
from qlop.model.desired.change_policy import PLACEMENT, ChangeMode
from qlop.model.guest.guest import MigrationMode
from qlop.model.guest.impact import Impact
from qlop.model.ids import NodeName
from qlop.model.messages.remedy import Remedy
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan import newer_data
from qlop.model.plan.plan import PlanInput, PlannedObject, RestartedGuest
from qlop.model.subject import Subject, SubjectKind
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.approvals import approval_hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import replication_targets
from qlop.rules.changes.power import ha_id
from qlop.rules.gates import budgets, dependency
from qlop.rules.ownership.marks import config_of

TIMEOUT = timedelta(minutes=5)
"""PVE HA begins its migrations within a minute, unless something prevents them."""


def plan_mode(builder: PlanBuilder, node: NodeName, moves: Sequence[Move]) -> Held:
    """Plan the switch of the mode of a node, and return what its guests wait for.

    ``moves`` are the guests that PVE HA would move.
    """
    if refusal := _refuse(builder, node, moves):
        return refusal
    held = _plan(builder, node, moves)
    for move in moves:
        if move.held is None:
            refused = _replication_hold(builder, move)
            move.held, move.target, move.is_refused_again = refused or held, None, bool(refused)
    return held


def _refuse(builder: PlanBuilder, node: NodeName, moves: Sequence[Move]) -> Held | None:
    """Hold the moves if nobody may switch the mode, neither qlop nor a person, and return why."""
    enables = node in builder.capacity.drained
    if enables == builder.capacity.node(node).maintenance:
        return None
    of_processor = _forbid_lesser_processors(builder, moves, ENABLE if enables else DISABLE)
    of_data = _newer_data_hold(builder.inputs, node, enables=enables)
    refusal = of_data or of_processor
    if refusal is None:
        return None
    for move in moves:
        if move.held is None:
            # A guest that is moved alone does not return, so it waits for a VM that can go first.
            move.held = _moved_alone(builder.inputs, move, of_data) if of_data else refusal
            move.target = None
    return refusal


def _forbid_lesser_processors(
    builder: PlanBuilder, moves: Sequence[Move], mode: str
) -> Held | None:
    """Return that the switch could crash a VM. Each VM that can't move live gets this message."""
    refusal = None
    for move in moves:
        if why := obstacles.lesser_ha_choice(builder, move):
            refusal = blocked(
                f"Do not {mode} the maintenance mode of PVE HA. It may move {move.title} live,"
                f" but {why}.",
                f"First follow the steps for {move.title}. The mode is safe when that VM has moved,"
                " or is off.",
            )
            if move.held is not None and move.not_live:
                move.held = replace(move.held, message=refusal.message)
    return refusal


def _newer_data_hold(inputs: PlanInput, node: NodeName, *, enables: bool) -> Held | None:
    """Return that PVE HA could move a guest onto its old disks."""
    for guest, old_node in newer_data.endangered_by_mode(inputs, node, enables=enables):
        remedy = newer_data.way_to_give_up(inputs, guest)
        if not enables and (step := newer_data.no_failback(inputs.observed, guest)):
            remedy = Remedy("First run on any node: ", step, ".")
        return blocked(
            f"Do not {ENABLE if enables else DISABLE} the maintenance mode of PVE HA. It may move"
            f" {guest.name} to {old_node}, and overwrite the data that this guest lacks since its"
            " failover.",
            remedy,
        )
    return None


def _moved_alone(inputs: PlanInput, move: Move, refusal: Held) -> Held:
    """Return that hold with the command for a guest that has a safe node, and would stay there."""
    guest = move.guest
    if move.target is None or move.check.companions or move.is_return:
        return refusal
    if newer_data.has_ha_failback(inputs.observed, guest):
        if newer_data.is_outranked(inputs.observed, guest, move.target):
            return refusal
    # The advised HA rule has only the nodes of the jobs. From another, it may lead to the old disks.
    has_replica = move.target in replication_targets.jobs_of(guest, inputs.observed)
    if newer_data.nodes_of(inputs, guest) and not has_replica:
        return refusal
    migrate = f"ha-manager migrate {ha_id(move.guest)} {move.target}"
    return blocked(refusal.message, f"To move only this guest, run on any node: `{migrate}`.")


def _replication_hold(builder: PlanBuilder, move: Move) -> Held | None:
    """Return that PVE HA fails to move a replicated VM. It ignores the jobs when it chooses a node."""
    guest, observed = move.guest, builder.inputs.observed
    if move.target is None or not builder.capacity.node(guest.node).maintenance:
        return None
    tasks = (task for task in observed.tasks if (task.vmid, task.verb) == (guest.vmid, "qmigrate"))
    last = max(tasks, key=lambda task: task.started_at, default=None)
    others = sorted(observed.nodes.keys() - {guest.node})
    refused = [node for node in others if targets.job_refusal(builder, move, node)]
    if last is None or last.exit_status in {"", "OK"} or not refused:
        return None
    return blocked(
        "PVE HA has failed to move the guest. It may have chosen a node that is not a replication"
        f" target ({', '.join(refused)}).",
        f"Run on any node: `ha-manager migrate {ha_id(guest)} {move.target}`. If the guest stays,"
        " run it again.",
    )


def _plan(builder: PlanBuilder, node: NodeName, moves: Sequence[Move]) -> Held:
    inputs, about, seen = (
        builder.inputs,
        Subject(SubjectKind.NODE, node),
        builder.capacity.node(node),
    )
    mode = ENABLE if node in builder.capacity.drained else DISABLE
    is_own = about.object_id in inputs.history.drains.ha_modes
    purpose = "moves its guests away" if mode == ENABLE else "can use the node again"
    switching = waiting(
        f"qlop {mode}s the maintenance mode of PVE HA on {node}, so that PVE HA {purpose}."
    )
    if about.object_id in inputs.history.objects_in_flight:
        builder.set_object_verdict(about.object_id, switching)
        return switching
    if not seen.online:
        return blocked(f"Node {node} is offline.", "Bring the node back.")
    if mode == ENABLE:
        is_needed = not seen.maintenance and any(move.held is None for move in moves)
    else:
        is_needed = seen.maintenance or (is_own and inputs.has_node_ssh)
    if not is_needed:
        return _left_to_ha(builder, about)
    if not inputs.has_node_ssh or (mode == DISABLE and not is_own):
        why = "did not enable it" if inputs.has_node_ssh else "needs the setting node_ssh for that"
        return blocked(
            f"The maintenance mode of PVE HA must be {mode}d first, but qlop {why}.",
            f"Run on any node: {mode_command(node, mode)}.",
        )
    planned = _switch(about, mode, moves)
    held = _order_hold(builder, node, moves) or _guests_hold(builder, planned, moves)
    if held is None:
        builder.add_object_action(planned)
        return builder.backoff_hold(planned.id) or switching
    builder.set_object_verdict(about.object_id, held)
    return held


def _left_to_ha(builder: PlanBuilder, about: Subject) -> Held:
    history = builder.inputs.history.drains
    noted = [home.at for home in history.homes.values() if home.node == about.name]
    since = history.ha_modes.get(about.object_id) or max(noted, default=builder.inputs.now)
    if about.name not in builder.capacity.drained or builder.inputs.now < since + TIMEOUT:
        way = "away from" if about.name in builder.capacity.drained else "back to"
        return waiting(f"PVE HA moves the guest {way} {about.name}.")
    return blocked(
        "The node is in maintenance mode, but PVE HA has not moved the guest yet.",
        "Check the HA rules, the failed tasks in PVE, and `ha-manager status`.",
    )


def _switch(about: Subject, mode: str, moves: Sequence[Move]) -> PlannedObject:
    """Return the action. It names the guests and their pending changes, for its approval."""
    restarted = [
        f"{move.title} (with pending changes of {', '.join(move.pending)})"
        if move.pending
        else move.title
        for move in moves
        if move.mode is MigrationMode.RESTART
    ]
    pending = {move.guest.vmid: move.pending_digest for move in moves}
    action = EditObject(about=about, options=ha_mode_options(mode, pending))
    reason = (
        f"node {about.name} is being drained"
        if mode == ENABLE
        else f"the drain of {about.name} has ended"
    )
    return PlannedObject(
        id=action_id(action),
        action=action,
        reason=reason + (f"; PVE HA will restart {', '.join(restarted)}" if restarted else ""),
        found=None,
        impact=Impact.DOWNTIME if restarted else Impact.HOT,
        restarts=tuple(
            _as_read(one.guest)
            for one in moves
            if one.mode is MigrationMode.RESTART and one.held is None
        ),
    )


def _as_read(guest: ObservedGuest) -> RestartedGuest:
    digest = config_of(guest).digest
    return RestartedGuest(vmid=guest.vmid, kind=guest.kind, node=guest.node, digest=digest)


def _order_hold(builder: PlanBuilder, node: NodeName, moves: Sequence[Move]) -> Held | None:
    is_suspended = node in builder.capacity.suspended or any(
        order.scope.covers(move.name, move.replica[0], {move.guest.node})
        for order in builder.orders.suspensions
        for move in moves
    )
    if not (is_suspended or builder.orders.freezes or builder.fuses):
        return None
    return blocked(
        "The guests of PVE HA may not move, because of a freeze, a suspension or a fuse.",
        "`qlop status` shows which one, and how to end it.",
    )


def _guests_hold(
    builder: PlanBuilder, planned: PlannedObject, moves: Sequence[Move]
) -> Held | None:
    """Return why the guests can't all move now. A guest that is tied to its node does not count."""
    node, mode = NodeName(planned.action.about.name), planned.action.options[HA_MODE]
    by_hand = f"Or switch the mode yourself: {mode_command(node, mode)}."
    for move in moves:
        others = builder.inputs.observed.nodes.keys() - {move.guest.node}
        is_tied = move.check.rule is not None and not any(map(move.check.rule.allows, others))
        if not move.may_move or (move.held is not None and not is_tied):
            message = f"PVE HA moves all its guests together, and {move.title} may not move now."
            if move.held is not None and move.held.reason is Hold.TASK_RUNNING:
                return waiting(message)
            return blocked(message, f"Let {move.title} move first. {by_hand}")
    restarted = [move.want for move in moves if move.want and move.mode is MigrationMode.RESTART]
    if budgets.hold_together(builder, restarted) is not None:
        if any(is_starting(builder, want) for want in restarted):
            return waiting(
                "PVE HA moves its guests when the other guests of their services are ready."
            )
        return blocked(
            f"PVE HA would restart {', '.join(want.name for want in restarted)} at once. More"
            " guests would then be down than the manifests allow.",
            "Wait for guests that are down, or raise maxUnavailable or policy.budget in the Cluster"
            f" document. {by_hand}",
        )
    services = builder.inputs.desired.services
    for needed in sorted(
        {name for want in restarted for name in services[want.service].depends_on}
    ):
        if held := dependency.start_hold(builder, needed):
            return held
    modes = {move.want.change_policy.of(PLACEMENT, Impact.HOT) for move in moves if move.want}
    is_own_restarted = any(
        move.runs_qlop and move.mode is not MigrationMode.ONLINE for move in moves
    )
    if is_own_restarted:
        return blocked(
            "PVE HA would restart the guest in which qlop runs.", f"Move it first. {by_hand}"
        )
    if planned.impact is Impact.DOWNTIME or modes - {ChangeMode.DO}:
        return approval_hold(builder, planned, f"to {mode} the maintenance mode: {planned.reason}")
    return None
