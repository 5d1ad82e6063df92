"""Plan the changes of one existing guest."""

from dataclasses import replace

from qlop.features.backups.plan import ordered_backups
from qlop.features.software.plan import run_trial
from qlop.model.action import expect
from qlop.model.action.action import AssignPool, RegenerateCloudInit, ShutdownGuest
from qlop.model.action.action_id import action_id
from qlop.model.desired.change_policy import POOL, POWER, UNUSED_GUEST_POLICY, ChangeMode
from qlop.model.desired.state import BackupSource, CloneSource, DesiredGuest, ExistingSource
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.ids import VmId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.orders.orders import Restore
from qlop.model.plan import change_text
from qlop.model.plan.plan import ProposedAction
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold, merged
from qlop.planner import stopped_guest
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.by_hand import question
from qlop.rules.changes import (
    migration,
    missing_cds,
    pending_changes,
    plain_start,
    power,
    reboot,
    refused_values,
    snapshots,
    snippets,
    unconfirmed_values,
)
from qlop.rules.config import (
    allowed_changes,
    cloud_init_drive,
    config_actions,
    config_diff,
    device_check,
    environment,
    existing_volumes,
    password,
    root_only,
    select_fields,
    shifted_lists,
    waiting_changes,
)
from qlop.rules.creation import choose_vmid, first_boot, swapped_guest
from qlop.rules.data.disk_data import DiskData
from qlop.rules.dead_node import moved_guest
from qlop.rules.existence import converted_guest, interrupted_creation
from qlop.rules.ownership import left_vmid
from qlop.rules.ownership.marks import config_of, is_pending, mark_of
from qlop.rules.ownership.ownership import generations, previous
from qlop.rules.placement import choose_node, find_template
from qlop.rules.preconditions import availability
from qlop.rules.replacement import handover, other_changes, predecessor, replace_guest
from qlop.rules.restore import missing, old_tag, swap, undo
from qlop.rules.reverts import kept_values, recording, removed_keys
from qlop.rules.rollback import (
    bad_revision,
    interrupted_watch,
    late_rollback,
    lost_volumes,
    rollback_snapshot,
    trial,
)


def plan_guest(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> None:
    """Plan the changes of an existing managed guest, or hold it with the reason."""
    first_boot.ask_for_cds(builder, want)
    kept = question.protected(builder, want, guest)
    proposal = first_boot.with_cd(builder, kept, needs(builder, kept, guest))
    proposal = question.without_start(builder, want, proposal)
    is_new = interrupted_creation.never_started(builder, want, guest) or is_pending(
        config_of(guest)
    )
    if not is_new:
        plain_start.note(
            builder, want, guest, late_rollback.with_start(builder, kept, guest, proposal.steps)
        )
    proposal = ordered_backups.first(builder, want, guest, proposal)
    builder.add_actions(want.name, guest.vmid, want.replica, proposal)
    missing.offer_earlier(builder, want)


def needs(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Proposal:
    """Return the actions that a managed guest needs to match its manifest, or why it is held."""
    want = swap.with_ordered_backup(builder, old_tag.with_question(want, guest), guest)
    held = (
        converted_guest.hold(builder, want, guest)
        or lost_volumes.hold(builder, want, guest)
        or availability.why_unwritable(builder, want.name, guest)
        or interrupted_creation.incomplete_hold(builder, guest)
        or predecessor.missing_disk_hold(builder, want, guest)
    )
    if held is not None:
        return Proposal(held=held)
    have = config_of(guest)
    step = handover.update_active(builder, want, guest)
    if step is not None:
        return Proposal(steps=(step,))
    want = missing_cds.left_out(builder, want, guest)
    if (proposal := _after_dead_node(builder, want, guest)) is not None:
        return proposal
    proposal = undo.plan_undo(builder, want, guest, have)
    if proposal is not None:
        return _until_replaced(builder, want, guest, have, proposal)
    if not (swapped_guest.is_ordered(want) or interrupted_watch.is_paused(builder, want, guest)):
        proposal = run_trial.plan_trial(builder, want, guest) or trial.plan_trial(
            builder,
            removed_keys.with_earlier(want, guest, have, builder.source.history),
            guest,
            have,
        )
    if proposal is not None:
        return proposal
    if swapped_guest.is_ordered(want) or not interrupted_creation.never_started(
        builder, want, guest
    ):
        proposal = replace_guest.continue_replacement(
            builder, want, guest, have
        ) or question.before_replacement(
            builder, want, replace_guest.begin_replacement(builder, want, guest, have)
        )
        if proposal is not None:
            proposal = first_boot.with_cd(builder, want, proposal)
            return _until_replaced(builder, want, guest, have, proposal)
    held = _unsupported_hold(builder, want, guest)
    if held is not None:
        return _with_start(builder, want, guest, Proposal(held=held))
    return _changes(builder, want, guest, have)


def _after_dead_node(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Proposal | None:
    """Return what comes before the start of a guest from a dead node, None if it can start."""
    if held := moved_guest.start_hold(builder, guest):
        return _without_disks(builder, want, guest, held)
    if ejection := missing_cds.ejection(builder, want, guest):
        return Proposal(steps=(ejection,))
    return None


def _without_disks(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, held: Held
) -> Proposal:
    """Return the ordered replacement of a guest from a dead node. The guest itself stays off."""
    if moved_guest.twin_hold(builder, guest) or moved_guest.awaits_root(builder, guest):
        return Proposal(held=held)
    have, new = config_of(guest), moved_guest.successor_of(builder, want, guest)
    if swapped_guest.is_ordered(want) or moved_guest.is_rebuilt(builder, guest):
        found = replace_guest.continue_replacement(
            builder, new, guest, have
        ) or replace_guest.begin_replacement(builder, new, guest, have)
        return first_boot.with_cd(builder, new, found) if found else Proposal(held=held)
    return undo.plan_undo(builder, want, guest, have) or Proposal(held=held)


def _with_start(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, proposal: Proposal
) -> Proposal:
    """Return the hold of a guest that can't get its manifest, with its start as it is.

    If another guest has the VMID of the manifest, that may be the one which people use.
    """
    is_taken = want.vmid != guest.vmid and want.vmid in builder.source.observed.guests
    has_rival = is_taken and not left_vmid.has_left(
        builder.ownership, builder.source.history, want
    )
    is_new = interrupted_creation.never_started(builder, want, guest)
    if proposal.steps or has_rival or is_new or want.power is not Power.RUNNING:
        return proposal
    start = _start_before(builder, replace(want, kind=guest.kind), guest, config_of(guest))
    return replace(proposal, steps=start.steps) if start is not None else proposal


def _until_replaced(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    replacement: Proposal,
) -> Proposal:
    """Return the replacement of a guest or, while it waits, the other changes of the guest."""
    waiting = replace_guest.waiting_reason(builder, replacement)
    if guest.kind is not want.kind:
        return _with_start(builder, want, guest, replacement)
    if replacement.steps and waiting is None:
        return _start_before(builder, want, guest, have) or replacement
    if waiting is not None and mark_of(guest).next_build:
        return replace_guest.with_old_guest_running(builder, want, guest, waiting)
    rest = replace_guest.until_replaced(builder, want, guest, have)
    changes = _changes(builder, rest, guest, have)
    warnings = (*changes.warnings, *replacement.warnings)
    return replace(changes, held=merged(waiting, changes.held), warnings=warnings)


def _start_before(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal | None:
    """Return the start of a stopped guest whose successor does not exist yet.

    Gates may hold its replacement for a long time. They don't hold a restore that a person has
    ordered, and the guest may be stopped for the same reason.
    """
    order = builder.orders.restores.get(want.replica)
    is_unused = order is not None and order.generation == mark_of(guest).generation
    is_swap = is_unused and (not isinstance(order, Restore) or order.replaces == guest.vmid)
    is_ordered = is_swap and not builder.source.cluster_ahead
    has_successor = want.replica in builder.ownership.successors
    if guest.power is not Power.STOPPED or is_ordered or has_successor:
        return None
    if DiskData(builder, want).lost(guest):
        return None
    start = _power(builder, want, guest, have)
    can_start = start.steps and builder.backoff_hold(action_id(start.steps[0].action)) is None
    return start if can_start else None


def _changes(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return configuration, migration, power and snapshots, in this order.

    A stopped guest is configured before it starts. A guest is migrated before a reboot, because
    the reboot may then be its start on the new node. Declared snapshots come last, so that they contain all
    changes.
    """
    if guest.power is Power.SUSPENDED:
        return _hibernated(builder, want, guest, have)
    if (booting := first_boot.plan_end(builder, want, guest)) is not None:
        return booting
    declared, start_hold = builder.wanted.get(want.replica, want), None
    want = removed_keys.with_earlier(want, guest, have, builder.source.history, declared)
    want = unconfirmed_values.without_waiting(builder, want, declared, guest)
    if is_new := interrupted_creation.never_started(builder, want, guest):
        start_hold = root_only.start_hold(want, have)
        want = _before_first_start(builder, want, guest, have)
    other_image = old_tag.warning(want, guest)
    want = environment.left_out(want) if other_image else want
    has_stopped = guest.power is Power.STOPPED and want.change_policy is not UNUSED_GUEST_POLICY
    plan_writes = stopped_guest.plan_writes if has_stopped else allowed_changes.plan_writes
    parts = plan_writes(builder, want, guest, have)
    parts.warnings += kept_values.warnings(declared, guest, builder.source.history)
    parts.add(unconfirmed_values.plan_question(builder, declared, guest))
    stray = pending_changes.warning(want, guest, have)
    builder.stray_changes |= {want.name: stray} if stray else {}
    parts.warnings += filter(None, [other_image, stray])
    for step in _cloud_init(builder, want, guest, have, parts.steps):
        parts.add(allowed_changes.apply_policy(builder, want, step, want.change_policy.hot))
    parts.add(migration.plan_migration(builder, want, guest, have))
    if any(held.reason is Hold.DENIED for held in parts.holds):
        builder.reread.add(guest.vmid)  # No log shows that root has changed a container.
        start_hold = start_hold and root_only.NOT_STARTED
    has_taken_over = (
        guest.power is Power.STOPPED and want.replica in builder.ownership.predecessors
    )
    if start_hold is None and (is_new or has_taken_over):
        start_hold = existing_volumes.start_hold(want, have, parts.steps)
    start_hold = start_hold or (
        environment.start_hold(want, have, parts.steps) if is_new else None
    )
    start_hold = start_hold or _lost_disk_hold(builder, want, guest, parts)
    parts.add(Proposal(held=start_hold) if start_hold else _power(builder, want, guest, have))
    parts.add(_reboot(builder, want, guest, have, parts))
    steps, held = trial.as_trial(builder, want, guest, have, parts.steps)
    held = bad_revision.withdraw_requests(builder, want, guest, parts) or held
    holds = parts.holds if held is None else [held, *parts.holds]
    if not steps:
        steps += rollback_snapshot.cleanup(builder, want, guest, have)
    steps[:0] = _record_update(builder, declared, guest, parts, steps)
    if not steps and not holds:
        taken = snapshots.plan_snapshots(builder, want, guest, have)
        steps += taken.steps
        holds += [taken.held] if taken.held is not None else []
    if not steps and not holds:
        checked = snippets.check(builder, want, guest, have, is_new=is_new)
        steps += checked.steps
        holds += [checked.held] if checked.held is not None else []
    whole = merged(*holds)
    return Proposal(
        steps=tuple(steps),
        held=whole and replace(whole, is_complete=True),
        note=_note(builder, want, guest, have) if not steps else "",
        warnings=tuple(parts.warnings),
    )


def _before_first_start(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> DesiredGuest:
    """Return the desired state of a new guest. It has no users yet, unless it replaces another one."""
    want = predecessor.with_onboot(builder, want)
    old = previous(builder.ownership, want.replica)
    takes_over = old is not None and any(one.vmid == guest.vmid for one in mark_of(old).line[-1:])
    if takes_over and other_changes.is_revised(builder, want):
        return replace_guest.until_replaced(builder, want, guest, have)
    if by_hand := builder.undecided.get(want.name):
        want = select_fields.without_fields(want, have, by_hand)
    return replace(want, change_policy=UNUSED_GUEST_POLICY)


def _reboot(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    parts: allowed_changes.AllowedWrites,
) -> Proposal:
    """Return the reboot with its writes. If it waits, keep the writes for load tests and restarts."""
    proposal = reboot.plan_reboot(builder, want, guest, have, parts)
    held = proposal.held if proposal.waiting else None
    if held is not None and held.is_refused and not parts.steps:
        return replace(proposal, steps=refused_values.discard(builder, want, guest, have))
    if held is None or held.is_refused or bad_revision.why_not_applied(builder, want):
        return proposal
    if parts.rebooting & waiting_changes.refused(builder, want, guest):
        return proposal
    builder.waiting_writes[want.name] = tuple(parts.with_reboot)
    writes = reboot.with_restart(parts.with_reboot)
    changes = tuple(
        change_text.changes_text(want.kind, [one]) for write in writes for one in write.changes
    )
    is_new = bool(changes) and not builder.has_seen_revision(want, guest)
    return replace(proposal, held=replace(held, with_restart=changes, is_new_change=is_new))


def _record_update(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    parts: allowed_changes.AllowedWrites,
    steps: list[ProposedAction],
) -> tuple[ProposedAction, ...]:
    """Return the write of the value record. It delays no step, except the change of a pool."""
    restores = want.change_policy.restores_removed
    is_pool = bool(steps) and isinstance(steps[0].action, AssignPool)
    is_denied = any(held.reason is Hold.DENIED for held in parts.holds)
    is_needed = restores or ((is_pool or is_denied) and mark_of(guest).record)
    is_due = is_needed and (is_pool or not steps)
    if not is_due or want.replica not in builder.ownership.owned:
        return ()
    if (watched := builder.trial(want, guest)) and watched.applied_at:
        return ()  # A rollback may still need the entry of a restored value.
    by_root = root_only.missing(want, config_of(guest)) if is_denied else ()
    shifted = shifted_lists.of_guest(want, config_of(guest)) if parts.holds else ()
    ahead = (*by_root, POOL) if is_pool else by_root
    return recording.plan_update(builder, want, guest, ahead, shifted)


def _lost_disk_hold(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    parts: allowed_changes.AllowedWrites,
) -> Held | None:
    """Return the hold of a guest without a disk that had data, unless its policy ignores it."""
    data, written = (
        DiskData(builder, want),
        {one.field for step in parts.steps for one in step.changes},
    )
    lost = [slot for slot in data.needed(guest) if slot not in written]
    if not lost or want.power is not Power.RUNNING or not parts.holds:
        return None
    return Held(
        reason=Hold.DATA_LOSS,
        message=f"qlop does not start the guest without {', '.join(lost)}.",
        remedy=" ".join(data.way_back(guest, slot) for slot in lost),
    )


def _power(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return the start or shutdown of a guest, if the manifest allows it now."""
    proposal = power.plan_power(builder, want, guest, have)
    if proposal.steps:
        if held := device_check.start_hold(want, guest, builder.source.observed, builder.capacity):
            return Proposal(held=held)
        proposal = predecessor.guarded_start(builder, want, proposal.steps[0])
    if not proposal.steps:
        return proposal
    (step,) = proposal.steps
    mode = want.change_policy.of_field(POWER)
    if mode is None:
        # A shutdown is downtime, unless qlop has stopped the guest and a person started it again.
        is_downtime = isinstance(step.action, ShutdownGuest) and not builder.was_stopped(want.name)
        mode = want.change_policy.of_impact(step.impact) if is_downtime else ChangeMode.DO
    return allowed_changes.apply_policy(builder, want, step, mode)


def _hibernated(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return the start of a hibernated VM. PVE refuses all other changes before."""
    if want.power is Power.RUNNING:
        return _power(builder, want, guest, have)
    want = allowed_changes.without_ignored(want, have)
    found = config_diff.config_diff(want, guest, have)
    is_misplaced = not choose_node.is_allowed(want, guest.node)
    pool_step = config_actions.pool_step(want, guest, have)
    if not (is_misplaced or found.holds or found.changes or found.grow or pool_step):
        return Proposal(note="hibernated")
    held = Held(
        reason=Hold.LOCKED,
        message="The guest is hibernated and differs from its manifest. PVE refuses"
        " changes until it has been started.",
        remedy="Start it in PVE and shut it down, or write power: running in the manifest.",
        is_stuck=True,
    )
    return Proposal(held=held)


def _cloud_init(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    steps: list[ProposedAction],
) -> tuple[ProposedAction, ...]:
    """Return the update of the cloud-init drive of a running VM whose options have changed.

    PVE updates the drive itself when a VM starts (``PVE::QemuServer::vm_start_nolock``).
    """
    if guest.power is not Power.RUNNING or want.kind is not GuestKind.VM:
        return ()
    if any(key.startswith("ipconfig") for key in have.pending):
        return ()  # A reboot from inside would apply the address, and qlop would not know.
    is_stale = want.name in builder.source.history.stale_cloud_init
    changes = any(expect.CLOUD_INIT.is_in(step) for step in steps)
    has_drive = any("cloudinit" in disk.volume for disk in have.disks.values())
    if not has_drive or not (is_stale or changes):
        return ()
    action = RegenerateCloudInit(**on_guest(want.name, guest))
    return (
        ProposedAction(
            action=action,
            reason="the cloud-init options changed",
            impact=Impact.HOT,
            precondition=precondition_of(have),
        ),
    )


def _unsupported_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Held | None:
    """Return the hold if the manifest has another type of guest or another VMID, else None."""
    if guest.kind is not want.kind:
        return Held(
            reason=Hold.UNSUPPORTED_CHANGE,
            message=f"The guest is a {guest.kind.name.lower()}, should be a"
            f" {want.kind.name.lower()}. PVE can't convert it.",
            remedy="Give the service another name. qlop then creates a new guest beside this one.",
        )
    line = generations(builder.ownership, want.replica, guest).lineage
    is_whole = line[0].generation == 0
    if want.vmid is not None and is_whole and all(turn.vmid != want.vmid for turn in line):
        return Held(
            reason=Hold.UNSUPPORTED_CHANGE,
            message=f"The guest has VMID {guest.vmid}, should have {want.vmid}. PVE can't"
            f" change a VMID.{_user_text(builder, want.vmid)}",
            remedy=f"Write vmid: {guest.vmid} in the manifest. Or back up the guest and"
            " restore it with the new VMID.",
        )
    return None


def _user_text(builder: PlanBuilder, vmid: VmId) -> str:
    other = builder.source.observed.guests.get(vmid)
    return (
        ""
        if other is None
        else f" VMID {vmid} is used by {choose_vmid.owner_text(builder, other)}."
    )


def _note(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> str:
    """Return a note about undeclared disks, detached volumes and snapshots; empty if none."""
    known = {disk.slot for disk in want.disks} | _slots_of_source(builder, want, have)
    undeclared = sorted(
        slot for slot, disk in have.disks.items() if slot not in known and not disk.is_cdrom
    )
    notes = [_undeclared_text(guest, undeclared)] if undeclared else []
    if have.unused:
        notes.append(f"detached volumes: {', '.join(sorted(have.unused.values()))}")
    notes.append(rollback_snapshot.note(builder, want, guest, have))
    notes.append(snippets.note(builder, want, guest, have))
    notes += (
        first_boot.note(guest),
        cloud_init_drive.note(want, have),
        password.note(want, have),
        *kept_values.notes(builder.wanted.get(want.replica, want), guest, have),
    )
    return "; ".join(note for note in notes if note)


def _undeclared_text(guest: ObservedGuest, slots: list[str]) -> str:
    text = f"disks that are not in the manifest: {', '.join(slots)}"
    tool = "qm" if guest.kind is GuestKind.VM else "pct"
    if extra := ",".join(slot for slot in slots if slot != "rootfs"):
        return (
            f"{text}; to detach, run on {guest.node}: `{tool} set {guest.vmid} --delete {extra}`"
        )
    return text


def _slots_of_source(
    builder: PlanBuilder, want: DesiredGuest, have: GuestConfig
) -> frozenset[str]:
    """Return the slots of the disks that a guest got from its source.

    The manifest does not have to name these disks. If the template does not exist any more, all
    disks may be from it. The manifest of an adopted guest names all its disks, or none.
    """
    if isinstance(want.source, ExistingSource) and any(not disk.volume for disk in want.disks):
        return frozenset()
    if isinstance(want.source, CloneSource):
        for template in builder.templates:
            if want.source.means(template.vmid, template.name) and isinstance(
                template.config, Known
            ):
                return find_template.slots(template)
    has_disks = isinstance(want.source, BackupSource | CloneSource | ExistingSource)
    return frozenset(have.disks) if has_disks else frozenset()
