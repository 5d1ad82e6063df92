"""Plan the changes of a guest that is not replaced: configuration, node, power and snapshots."""

from dataclasses import replace

from qlop.cycle.planner import guest_note, stopped_guest
from qlop.model.action import expect
from qlop.model.action.action import AssignPool, RegenerateCloudInit, ShutdownGuest
from qlop.model.desired.change_policy import POOL, POWER, UNUSED_GUEST_POLICY, ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.verdict import Held, Hold, merged
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.changes import (
    migration,
    pending_changes,
    power,
    reboot,
    refused_values,
    snapshots,
    snippets,
    unconfirmed_values,
)
from qlop.rules.config import (
    allowed_changes,
    config_actions,
    config_diff,
    device_check,
    environment,
    existing_volumes,
    root_only,
    select_fields,
    shifted_lists,
    waiting_changes,
)
from qlop.rules.config.allowed_changes import AllowedWrites
from qlop.rules.creation import arrival, first_boot, inherited_notes
from qlop.rules.data import sources
from qlop.rules.data.disk_data import DiskData
from qlop.rules.disk_moves import damaged_copy, freeing, plan_moves, wanted
from qlop.rules.existence import interrupted_creation
from qlop.rules.gates import start_gate
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.ownership.ownership import previous
from qlop.rules.placement import choose_node
from qlop.rules.replacement import other_changes, predecessor, replace_guest
from qlop.rules.restore import old_tag
from qlop.rules.reverts import baseline, kept_values, recording, removed_keys
from qlop.rules.rollback import (
    bad_revision,
    rollback_snapshot,
    trial,
)


def plan_changes(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return configuration, migration, power and snapshots, in this order.

    A stopped guest is configured before it starts. A guest is migrated before a reboot, because
    the reboot may then be its start on the new node.
    """
    if guest.power is Power.SUSPENDED:
        return _hibernated(builder, want, guest, have)
    if way_to_node := arrival.plan_move(builder, want, guest):
        return way_to_node
    # A new VM that runs its user data gets no other change until that has ended.
    if end_of_first_boot := first_boot.plan_end(builder, want, guest):
        return end_of_first_boot

    # `declared` stays as the manifest has it. `want` becomes what qlop aims at in this plan: a key
    # that has left the manifest may get its earlier value back. An option is left out if its write
    # would drop an earlier value that a person still has to confirm.
    declared = builder.wanted.get(want.replica, want)
    want = removed_keys.with_earlier(want, guest, have, builder.inputs.history, declared)
    want = unconfirmed_values.without_waiting(builder, want, declared, guest)
    want = inherited_notes.added_to(builder, want, guest)
    is_new = interrupted_creation.never_started(builder, want, guest)
    root_hold = None
    if is_new:
        # A new guest does not start without the options that only root@pam may write.
        root_hold = root_only.start_hold(want, have)
        want = _before_first_start(builder, want, guest, have)
    image_warning = old_tag.warning(want, guest)
    if image_warning:
        # The variables and the entry point in the manifest may not fit the container's image.
        want = environment.left_out(want)

    # A disk gets its other settings while its move waits, but grows only on its new storage.
    moves = wanted.moves_of(builder, want, guest, have)
    want = wanted.without_storages(want, moves)
    doubtful = damaged_copy.find(builder, want, guest, have)

    # `parts` collects the steps, holds and warnings of all the following rules.
    parts = _configuration(builder, want, declared, guest, have, image_warning=image_warning)
    parts.add(migration.plan_migration(builder, want, guest, have))
    if _is_denied(parts):
        builder.reread.add(guest.vmid)  # No log shows that root has changed a container.
        if root_hold is not None:
            root_hold = root_only.NOT_STARTED  # The other hold has the command for root already.

    start_hold = root_hold or _start_hold(builder, want, guest, have, parts, is_new=is_new)
    if doubtful is not None:
        parts.holds.insert(0, damaged_copy.hold(guest, have, doubtful))
    if start_hold is None:
        parts.add(plan_power(builder, want, guest, have))
    else:
        parts.add(Proposal(held=start_hold))
    parts.add(_reboot(builder, want, guest, have, parts))

    # Risky steps become a trial, so that qlop can roll them back.
    parts.steps, trial_hold = trial.as_trial(builder, want, guest, have, parts.steps)
    # Nobody should be asked to approve a revision that has failed already.
    revision_hold = bad_revision.withdraw_requests(builder, want, guest, parts)
    if doubtful is None:
        moving = plan_moves.plan_moves(builder, want, guest, moves, parts.steps)
        parts.steps = [*moving.steps, *parts.steps]
        parts.add(Proposal(held=moving.held))
    deletion = freeing.plan_deletion(builder, want, guest, have)
    if not parts.steps:
        parts.steps += deletion
    if not parts.steps:
        # Delete the snapshots that qlop took for a rollback, if they are no longer needed.
        parts.steps += rollback_snapshot.cleanup(builder, want, guest, have)
    record_update = _record_update(builder, declared, guest, parts)
    parts.steps = [*record_update, *parts.steps]
    # This hold comes after the update of the record, because it says nothing about a list.
    if first_hold := revision_hold or trial_hold:
        parts.holds.insert(0, first_hold)

    # Declared snapshots come last, so that they contain all changes.
    if not parts.steps and not parts.holds:
        parts.add(snapshots.plan_snapshots(builder, want, guest, have))
    if not parts.steps and not parts.holds:
        # A VM that stays stopped would show a missing cloud-init snippet only at its next start.
        parts.add(snippets.check(builder, want, guest, have, is_new=is_new))
    return _as_proposal(builder, want, guest, have, parts)


def _hibernated(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return the start of a hibernated VM, or a hold if it stays off and differs from its manifest.

    PVE refuses all changes to such a VM until it has been started.
    """
    if want.power is Power.RUNNING:
        return plan_power(builder, want, guest, have)
    want = allowed_changes.without_ignored(want, have)
    diff = config_diff.config_diff(want, guest, have)
    has_other_config = bool(diff.holds or diff.changes or diff.grow)
    has_other_node = not choose_node.is_allowed(want, guest.node)
    has_other_pool = bool(config_actions.pool_step(want, guest, have))
    if not (has_other_config or has_other_node or has_other_pool):
        return Proposal(note="hibernated")
    held = Held(
        reason=Hold.LOCKED,
        message="The guest is hibernated and differs from its manifest. PVE refuses"
        " changes until it has been started.",
        remedy=builder.start_remedy(
            guest, "Start it in PVE and shut it down, or write power: running in the manifest."
        ),
        is_stuck=True,
    )
    return Proposal(held=held)


def _before_first_start(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> DesiredGuest:
    """Return the desired state of a new guest. It has no users yet, unless it replaces another one."""
    want = predecessor.with_onboot(builder, want)
    if _takes_over(builder, want, guest) and other_changes.is_revised(builder, want):
        # The users of the old guest would get changes that were not part of the permitted replacement.
        return replace_guest.until_replaced(builder, want, guest, have)
    if changed_by_hand := builder.undecided.get(want.name):
        want = select_fields.without_fields(want, have, changed_by_hand)
    # With this policy, reboots and other interruptions need no window and no approval.
    return replace(want, change_policy=UNUSED_GUEST_POLICY)


def _takes_over(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether the owner mark of the replica's previous guest names this one as the next."""
    old_guest = previous(builder.ownership, want.replica)
    if old_guest is None:
        return False
    lineage = mark_of(old_guest).line
    return bool(lineage) and lineage[-1].vmid == guest.vmid


def _configuration(
    builder: PlanBuilder,
    want: DesiredGuest,
    declared: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    *,
    image_warning: str,
) -> AllowedWrites:
    """Return the writes to the configuration that are allowed now, with the holds and warnings."""
    have = sources.without(builder, guest, have)
    has_users = want.change_policy is not UNUSED_GUEST_POLICY
    if guest.power is Power.STOPPED and has_users:
        # A crash must not apply a change that waits for its approval or its window.
        parts = stopped_guest.plan_writes(builder, want, guest, have)
    else:
        parts = allowed_changes.plan_writes(builder, want, guest, have)

    parts.warnings += kept_values.warnings(declared, guest, builder.inputs.history)
    # A person must confirm an earlier value that is only in the notes, and not in the journal.
    parts.add(unconfirmed_values.plan_question(builder, declared, guest))
    if image_warning:
        parts.warnings.append(image_warning)
    # The next reboot would also apply pending values that no manifest names.
    if pending_warning := pending_changes.warning(want, guest, have):
        builder.stray_changes[want.name] = pending_warning
        parts.warnings.append(pending_warning)

    if drive_update := _cloud_init(builder, want, guest, have, parts.steps):
        parts.add(
            allowed_changes.apply_policy(builder, want, drive_update, want.change_policy.hot)
        )
    return parts


def _cloud_init(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    steps: list[ProposedAction],
) -> ProposedAction | None:
    """Return the update of the cloud-init drive of a running VM whose options have changed.

    PVE updates the drive itself when a VM starts (``PVE::QemuServer::vm_start_nolock``).
    """
    if guest.power is not Power.RUNNING or want.kind is not GuestKind.VM:
        return None
    if any(key.startswith("ipconfig") for key in have.pending):
        return None  # A reboot from inside would apply the address, and qlop would not know.
    has_drive = any("cloudinit" in disk.volume for disk in have.disks.values())
    if not has_drive:
        return None
    changed_earlier = want.name in builder.inputs.history.stale_cloud_init
    changes_now = any(expect.CLOUD_INIT.is_in(step) for step in steps)
    if not changed_earlier and not changes_now:
        return None
    return ProposedAction(
        action=RegenerateCloudInit(**on_guest(want.name, guest)),
        reason="the cloud-init options changed",
        impact=Impact.HOT,
        precondition=precondition_of(have),
    )


def _is_denied(parts: AllowedWrites) -> bool:
    """Return whether something is held because qlop's token may not write it."""
    return any(held.reason is Hold.DENIED for held in parts.holds)


def _start_hold(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    parts: AllowedWrites,
    *,
    is_new: bool,
) -> Held | None:
    """Return the hold of a guest that would start without a volume, a variable or a disk."""
    is_stopped_successor = (
        guest.power is Power.STOPPED and want.replica in builder.ownership.predecessors
    )
    if is_new or is_stopped_successor:
        if held := existing_volumes.start_hold(want, have, parts.steps):
            return held
    if is_new:
        if held := environment.start_hold(want, have, parts.steps):
            return held
    return _lost_disk_hold(builder, want, guest, parts)


def _lost_disk_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, parts: AllowedWrites
) -> Held | None:
    """Return the hold that keeps a guest from starting while a disk with data is missing."""
    written: set[str] = set()
    for step in parts.steps:
        written.update(change.field for change in step.changes)
    data = DiskData(builder, want)
    lost = [slot for slot in data.needed(guest) if slot not in written]
    if not lost or want.power is not Power.RUNNING:
        return None
    if not parts.holds:
        return None  # The missing disk is neither written nor held, so the policy ignores it.
    return start_gate.lost_disk_hold(data, guest, lost)


def plan_power(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return the start or shutdown of a guest, if the manifest allows it now."""
    proposal = power.plan_power(builder, want, guest, have)
    if not proposal.steps:
        return proposal
    if held := device_check.start_hold(want, guest, builder.inputs.observed, builder.capacity):
        return Proposal(held=held)  # Another guest needs one of its devices.
    # A start waits until the replaced guests of this replica are stopped.
    guarded = predecessor.guarded_start(builder, want, proposal.steps[0])
    if not guarded.steps:
        return guarded
    (step,) = guarded.steps
    if doubtful := damaged_copy.find(builder, want, guest, have):
        if held := damaged_copy.start_hold(builder, want, doubtful, step):
            return Proposal(held=held)
    return allowed_changes.apply_policy(builder, want, step, _power_mode(builder, want, step))


def _power_mode(builder: PlanBuilder, want: DesiredGuest, step: ProposedAction) -> ChangeMode:
    """Return how the change policy treats a start or a shutdown."""
    declared_mode = want.change_policy.of_field(POWER)
    if declared_mode is not None:
        return declared_mode
    if not isinstance(step.action, ShutdownGuest):
        return ChangeMode.DO
    if builder.was_stopped(want.name):
        # The shutdown was permitted before, and a person has started the guest again.
        return ChangeMode.DO
    return want.change_policy.of_impact(step.impact)


def _reboot(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    parts: AllowedWrites,
) -> Proposal:
    """Return the reboot that a guest needs, with the writes that it applies, or why it waits.

    While it waits, the writes are kept in the builder for load tests and ``qlop restart --waiting``.
    """
    proposal = reboot.plan_reboot(builder, want, guest, have, parts)
    held = proposal.held
    if proposal.waiting is None:
        return proposal  # No reboot waits.

    if held is not None and held.is_refused:
        if parts.steps:
            return proposal
        # PVE would apply the pending values at the next start, although a person has refused them.
        return replace(proposal, steps=refused_values.discard(builder, want, guest, have))

    # A restart must not apply a revision that has failed, or a value that a person has refused.
    if bad_revision.why_not_applied(builder, want):
        return proposal
    if parts.rebooting & waiting_changes.refused(builder, want, guest):
        return proposal

    builder.waiting_writes[want.name] = tuple(parts.with_reboot)
    if held is None:
        return proposal

    # The hold tells people which changes `qlop restart --waiting` would apply.
    change_texts = reboot.restart_texts(want, parts.with_reboot)
    is_new_change = bool(change_texts) and not builder.has_seen_revision(want, guest)
    held = replace(held, with_restart=change_texts, is_new_change=is_new_change)
    return replace(proposal, held=held)


def _record_update(
    builder: PlanBuilder, declared: DesiredGuest, guest: ObservedGuest, parts: AllowedWrites
) -> tuple[ProposedAction, ...]:
    """Return a separate write of the value record, if one is due before the steps in ``parts``.

    The record is in the guest's notes. It has the values that return when a key leaves the manifest.
    """
    changes_pool_next = bool(parts.steps) and isinstance(parts.steps[0].action, AssignPool)
    if parts.steps and not changes_pool_next:
        return ()  # The record delays no other step.

    # Neither a change of the pool nor a change by root writes the notes. So the earlier value
    # would be lost, unless it is recorded ahead.
    waits_for_root = _is_denied(parts)
    # If the record need not be exact, an existing one is updated in these two cases, and no new
    # one is begun.
    if not baseline.needs_exact_record(declared, guest, builder.inputs.history):
        if not changes_pool_next and not waits_for_root:
            return ()
        if not mark_of(guest).record:
            return ()
    if declared.replica not in builder.ownership.owned:
        return ()  # This is only the preview of an adoption.
    open_trial = builder.trial(declared, guest)
    if open_trial is not None and open_trial.applied_at is not None:
        return ()  # A rollback may still need the entry of a restored value.

    have = config_of(guest)
    recorded_ahead: list[str] = []
    if waits_for_root:
        recorded_ahead += root_only.missing(declared, have)
    if changes_pool_next:
        recorded_ahead.append(POOL)
    # If the entries of a list may now mean other devices, their record stays as it is.
    # Such a list is held, unless the manifest ignores it.
    shifted = shifted_lists.of_guest(declared, have) if parts.holds else ()
    return recording.plan_update(builder, declared, guest, recorded_ahead, shifted)


def _as_proposal(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    parts: AllowedWrites,
) -> Proposal:
    """Return the steps, with all holds merged into one. Only a guest without steps gets a note."""
    held = merged(*parts.holds)
    if held is not None:
        # All settings were compared, so this hold hides no other one.
        held = replace(held, is_complete=True)
    note = ""
    if not parts.steps:
        note = guest_note.note(builder, want, guest, sources.without(builder, guest, have))
    return Proposal(steps=tuple(parts.steps), held=held, note=note, warnings=tuple(parts.warnings))
