"""Find out why a guest can't move to any node, and what would let it move."""

from collections.abc import Sequence
from dataclasses import replace

from qlop.features.drain.plan import downtime
from qlop.features.drain.plan.move import Move, blocked, waiting
from qlop.model.action.action_id import does
from qlop.model.action.traits import kept_running
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import MigrationMode, Power
from qlop.model.guest.owner_mark import is_ours
from qlop.model.ids import NodeName
from qlop.model.messages.text import sentence
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Held, Hold, held_in
from qlop.rules import stranded_actions
from qlop.rules.builder import power_tasks
from qlop.rules.builder.guest_errors import GUEST_HOLD
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import migration, power, replication_targets, ways_to_move
from qlop.rules.changes.ways_to_move import Processor
from qlop.rules.config import device_check
from qlop.rules.ownership import marks, ownership
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions import availability

_UNCERTAIN = frozenset(
    {
        Hold.VERIFYING,
        Hold.HALF_MADE,
        Hold.MISSING,
        Hold.IDENTITY_MISMATCH,
        Hold.JOURNAL_INCOMPLETE,
        Hold.BUG,
    }
)
"""Holds of guests whose identity or last change is not certain."""

_ONLY_WHILE_RUNNING = frozenset({"virtiofs", "clipboard=vnc", "amd-sev", "intel-tdx"})
"""PVE lists these as devices of the node, but only for a running VM."""


def examine(builder: PlanBuilder, moves: Sequence[Move]) -> None:
    """Hold the moves that are not possible now, and ask PVE about the others."""
    asked = []
    for move in moves:
        if move.name in builder.unplanned:
            move.held = GUEST_HOLD
            continue
        with builder.planning(move.name):
            move.start = downtime.replaceable_start(builder, move)
            move.held = _state_hold(builder, move) or _plan_hold(builder, move)
            if move.held is not None:
                continue
            guest = move.guest
            asked.append(ways_to_move.question(builder, guest))
            check = builder.inputs.observed.migrations.get(guest.vmid)
            if isinstance(check, Unknown):
                move.held = Held(
                    reason=Hold.CONFIG_UNREAD,
                    message=sentence(
                        f"PVE did not say whether the guest can move: {check.reason}"
                    ),
                    remedy="Check that the node answers, and that the API token has VM.Migrate.",
                )
                continue
            if isinstance(check, Known):
                move.check = check.value
            if held := replication_targets.unread_hold(builder, guest):
                move.held = held
                continue
            move.not_live = _not_live(builder, move)
            move.held = _hardware_hold(builder, move) or _interruption_hold(builder, move)
            move.held = move.held or _first_copy_hold(builder, move)
    builder.ask(Questions(migrations=frozenset(asked)))


def examine_target(builder: PlanBuilder, move: Move, target: NodeName) -> None:
    """Make a restart of a live move to a lesser processor, or hold the move."""
    move.not_live = move.not_live or ways_to_move.why_not_live_to(builder, move.guest, target)
    if move.mode is MigrationMode.ONLINE and not move.is_return:
        processor = ways_to_move.processor_on(builder, move.guest, target)
        move.is_restarted_back = processor is Processor.GREATER
    move.held = _interruption_hold(builder, move)
    if move.held is None and move.is_moved_by_ha and (why := lesser_ha_choice(builder, move)):
        move.held = blocked(
            f"PVE HA may move the guest live, but {why}.",
            f"Run on any node: `ha-manager migrate {power.ha_id(move.guest)} {target}`.",
        )


def lesser_ha_choice(builder: PlanBuilder, move: Move) -> str:
    """Return which flags a VM lacks on a node that PVE HA may choose. It compares no processors."""
    guest = move.guest
    observed = builder.inputs.observed
    if not isinstance(guest.config, Known):
        return ""
    rule = move.check.rule or observed.node_limits.strict.get(guest.vmid)
    priorities = observed.node_limits.priorities.get(guest.vmid, {})
    lowest = priorities.get(move.target, -1) if move.target else -1
    nodes = sorted(observed.nodes)
    if move.is_return:
        nodes = [move.drain]
    for node in nodes:
        if not observed.is_online(node) or (rule and not rule.allows(node)):
            continue
        why = ways_to_move.why_not_live_to(builder, guest, node)
        if why and priorities.get(node, -1) >= lowest:
            return why
    return ""


def cluster_hold(builder: PlanBuilder) -> Held | None:
    """Return why no guest moves now: it is not known how much room the nodes have."""
    observed = builder.inputs.observed
    failed = sorted(
        guest.node
        for guest in observed.guests.values()
        if power.ha_recovery(guest) and not observed.is_online(guest.node)
    )
    if failed:
        return Held(
            reason=Hold.NODE_OFFLINE,
            message=f"Node {failed[0]} is offline. PVE HA needs the other nodes for its guests first.",
            remedy="The guest moves when PVE HA has recovered them: `ha-manager status`.",
        )
    return ownership.unread_hold(
        builder.ownership, "No guest is moved until all configurations are read."
    )


def _state_hold(builder: PlanBuilder, move: Move) -> Held | None:
    guest = move.guest
    if move.in_flight is not None:
        action = builder.inputs.history.inflight[move.in_flight.subject]
        held = stranded_actions.hold(action, builder.inputs.observed)
        if held or builder.inputs.observed.is_online(guest.node):
            return held or waiting(sentence(f"Running: {move.in_flight.summary}"))
    if _ignores_ha(builder, guest):
        move.is_refused_again = True
        message = "PVE HA can't move the container, because it does not shut down."
        return blocked(message, power.ha_force_remedy(guest))
    if held := availability.why_unavailable(builder, move.name, guest):
        return held
    if not isinstance(guest.config, Known):
        return ownership.unread_hold(
            builder.ownership, "The guest is not moved until its configuration is read."
        )
    if guest.power is Power.UNKNOWN:
        return waiting(f"Node {guest.node} does not report yet whether the guest is running.")
    if guest.power is Power.SUSPENDED:
        return blocked(
            "The guest is hibernated, so PVE can't move it.",
            builder.start_remedy(guest, "Start it in PVE."),
        )
    if guest.ha_state in {"error", "freeze"}:
        return availability.stuck_hold(builder, guest) or blocked(
            f"PVE HA does not move a guest in the state {guest.ha_state}.",
            power.ha_error_remedy_with_start(builder, guest)
            if guest.ha_state == "error"
            else "Find the cause with `ha-manager status`.",
        )
    if any(vm.guest.vmid == guest.vmid for vms in builder.built.values() for vm in vms):
        return waiting("The VM belongs to a template. qlop finishes or deletes it.")
    if any(copy is guest for copy in builder.ownership.copies.values()):
        return blocked(
            "The guest is a copy on the test network, which must stay on this node.",
            "Wait until qlop deletes it. To delete a test copy now: `qlop test-copy NAME --delete`.",
        )
    return None


def _ignores_ha(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether a container has ignored the maintenance mode. PVE HA repeats it for ever."""
    if guest.ha_state not in {"started", "relocate"} or not power.ha_force_remedy(guest):
        return False
    is_ignored = power_tasks.slow_shutdown(builder, guest) is not None
    return is_ignored and builder.capacity.node(guest.node).maintenance


def _plan_hold(builder: PlanBuilder, move: Move) -> Held | None:
    """Return what qlop has to finish with a guest before it moves."""
    guest, have = move.guest, config_of(move.guest)
    is_changed = any(chain[0].action.vmid == guest.vmid for chain in builder.actions.values())
    if is_changed and move.start is None:
        return waiting("qlop makes other changes to the guest first.")
    if not move.is_managed:
        return None
    verdict = builder.verdicts.get(move.name)
    held = held_in(verdict.verdict) if verdict is not None else None
    if held is not None and held.reason in _UNCERTAIN:
        return held
    if marks.cd_slot(have):
        return blocked(
            "The VM has not finished its user data, whose CD is on this node.",
            f"The guest moves afterwards. For details: `qlop explain {move.name}`.",
        )
    if (
        move.replica in builder.ownership.successors
        or ownership.needs_hardware_id(have)
        or not is_ours(have.mark, builder.inputs.desired.cluster.name, guest.vmid)
        or guest.vmid in builder.orders.releases
    ):
        return blocked(
            "The guest is being created, replaced, renamed or released.",
            f"The guest moves afterwards. For details: `qlop explain {move.name}`.",
        )
    return None


def _hardware_hold(builder: PlanBuilder, move: Move) -> Held | None:
    """Return what ties a guest to its node (``scan_local_volumes`` in PVE/QemuMigrate.pm)."""
    guest, have, observed = move.guest, config_of(move.guest), builder.inputs.observed
    if held := migration.local_device_hold(guest, have, observed):
        return replace(held, reason=Hold.DRAIN)
    if devices := [one for one in move.check.devices if one not in _ONLY_WHILE_RUNNING]:
        return blocked(
            f"The guest uses devices of {guest.node}: {', '.join(devices)}.",
            "Remove them from the guest, or use resource mappings that other nodes have too.",
        )
    if held := device_check.tie_hold(move.want, guest, have):
        return replace(held, reason=Hold.DRAIN)
    if held := migration.unmovable_disks_hold(builder, guest, move.check.in_snapshots):
        return replace(held, reason=Hold.DRAIN)
    if move.check.companions and not move.is_moved_by_ha:
        return blocked(
            f"An HA rule would move {', '.join(move.check.companions)} together with the guest.",
            f"Move them yourself: `ha-manager migrate {guest.vmid} NODE`.",
        )
    return None


def _first_copy_hold(builder: PlanBuilder, move: Move) -> Held | None:
    """Wait for a new replication job. For hours, it may hold the lock that a migration needs."""
    guest, observed = move.guest, builder.inputs.observed
    if guest.is_ha_managed:
        return None  # PVE HA chooses the time, or ``ha_move`` waits for the copy.
    for target, job in replication_targets.jobs_of(guest, observed).items():
        if job.has_state and job.awaits_first_copy and observed.is_online(target):
            return waiting(
                f"The guest moves after its first replication to {target}."
                f" `pvesr status` on {guest.node} shows the job."
            )
    return None


def _not_live(builder: PlanBuilder, move: Move) -> str:
    """Return why a guest can't move while it runs. On ZFS it can, if its disks are replicated."""
    mode = migration.mode_of(move.guest)
    if mode is MigrationMode.RESTART and any(map(kept_running, _errors(builder, move))):
        return "it has ignored the shutdown for its migration"
    if mode is not MigrationMode.ONLINE:
        return ""
    if move.check.mapped_devices:
        return f"it uses the mapped device {move.check.mapped_devices[0]}"
    if devices := _ONLY_WHILE_RUNNING.intersection(move.check.devices):
        return f"it uses {min(devices)}"
    if move.is_return and (why := ways_to_move.why_not_live_to(builder, move.guest, move.drain)):
        return why
    return ways_to_move.why_not_live(move.guest, builder.inputs.observed, move.check.in_snapshots)


def has_failed(builder: PlanBuilder, move: Move) -> bool:
    """Return whether a migration of a guest has failed since the last one that succeeded."""
    return bool(_errors(builder, move))


def _errors(builder: PlanBuilder, move: Move) -> list[str]:
    failures = builder.inputs.history.failures.items()
    return [one.message for action, one in failures if does(action, Verb.MIGRATE, move.name)]


def _interruption_hold(builder: PlanBuilder, move: Move) -> Held | None:
    if move.runs_qlop and move.mode is not MigrationMode.ONLINE:
        return Held(
            reason=Hold.RUNS_QLOP,
            message="qlop runs in this guest, and the guest can't move live.",
            remedy="Move it yourself in PVE, after the other guests. qlop continues after its start.",
        )
    may_stop = (
        move.want is not None and move.guest.power is Power.RUNNING and not move.is_moved_by_ha
    )
    if move.not_live and not may_stop:
        return blocked(
            f"The guest can't move live, because {move.not_live}.",
            migration.remedy_if_not_live(builder, move.guest),
        )
    return None
