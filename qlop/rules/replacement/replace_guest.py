"""Replace a guest by a new one, and move its persistent disks.

First the owner mark of the old guest gets the new source; this needs the approval. From then on
the cluster itself shows the progress, even if the journal is lost. Then the new guest is
created without the persistent disks. With stop-first, the old guest is shut down, each
persistent disk moves, the old guest ends its turn (``handover``), and the new guest starts. With
start-first, the new guest starts, and the old one is shut down when the new one is healthy
(``predecessor``).

Each disk always belongs to exactly one guest. The old guest is not destroyed here: the rules
for removed guests apply to it later.
"""

from collections.abc import Sequence
from dataclasses import replace

from qlop.model.action import expect
from qlop.model.action.action import ReassignDisk, StartGuest
from qlop.model.action.action_id import action_id
from qlop.model.action.traits import destination
from qlop.model.desired.change_policy import (
    REPLACE,
    UNUSED_GUEST_POLICY,
    ChangeMode,
    ReplacementOrder,
)
from qlop.model.desired.source_name import has_version, source_name, source_text
from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.lineage import Turn
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import OtherGuest, Precondition, ProposedAction
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.capacity import promised_bytes
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import (
    Proposal,
    on_vmid,
    precondition_of,
    relying_on,
    unchanged_guest,
)
from qlop.rules.by_hand import restored
from qlop.rules.changes import plain_start, power
from qlop.rules.config import (
    allowed_changes,
    environment,
    existing_volumes,
    select_fields,
    waiting_changes,
)
from qlop.rules.creation import arrival, create_guest, inherited_notes, swapped_guest
from qlop.rules.data import sources
from qlop.rules.data.disk_data import DiskData
from qlop.rules.dead_node import moved_guest
from qlop.rules.gates import address_conflicts, late_order
from qlop.rules.ownership.marks import config_of, disks_to_move, mark_of
from qlop.rules.ownership.ownership import generations, needs_hardware_id
from qlop.rules.replacement import (
    approved_time,
    blockers,
    cancellation,
    disk_handover,
    following,
    handover,
    kept_disks,
    new_node,
    other_changes,
    replacement_reason,
    unsaved_disks,
    unwanted,
)
from qlop.rules.replacement.replacement_reason import ReplacementReason
from qlop.rules.reverts import fields, removed_keys
from qlop.rules.rollback import bad_revision

_LASTING = (Hold.UNSUPPORTED_CHANGE, Hold.DATA_LOSS)


def continue_replacement(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal | None:
    """Return the next actions of a replacement that has begun, None if none has."""
    mark, found = mark_of(guest), generations(builder.ownership, want.replica, guest)
    if staying := unwanted.staying_guest(builder, want):
        return Proposal.hold(
            Hold.REPLACEMENT,
            f"The replacement is cancelled as soon as guest {staying.vmid} can be changed.",
            f"For details: `qlop explain {staying.vmid}`.",
        )
    if not mark.next_build:
        return None
    if cancelled := unwanted.reason(builder, want, guest):
        return cancellation.cancel(builder, want, guest, cancelled)
    if unwanted.has_all_disks(guest) and (cut := _cut(builder, want, guest, found.successor)):
        remedy = "Write the old limit until the replacement has ended."
        return Proposal.hold(Hold.REPLACEMENT, cut, remedy)
    if has_version(mark.next_build):
        want = replace(want, change_policy=want.change_policy.for_new_version())
    if found.successor is not None:
        choice = _other_choice(want, guest)
        return choice or _with_successor(builder, want, guest, have, found.successor)
    newest = following.with_version(builder, want)
    why = replacement_reason.reason_for(builder, newest, guest, have)
    build = replacement_reason.next_build(why, newest)
    moved_disks = replacement_reason.moved_disks(want, guest, have)
    if (mark.next_build, mark.moved_disks) != (build, moved_disks):
        return None
    return _renewal(builder, want, guest) or _create_successor(builder, want, guest, have)


def _other_choice(want: DesiredGuest, guest: ObservedGuest) -> Proposal | None:
    """Return the mark of a swap once more, if a later order moves other disks."""
    if not swapped_guest.is_ordered(want) or not unwanted.has_all_disks(guest):
        return None
    slots = replacement_reason.moved_disks(want, guest, config_of(guest))
    if slots == mark_of(guest).moved_disks:
        return None
    mark = replace(mark_of(guest), moved_disks=slots)
    reason = f"the ordered restore moves {', '.join(slots) or 'no disk'}"
    return Proposal(steps=(handover.marking(want.name, guest, mark, reason, Impact.DATA_LOSS),))


def _renewal(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Proposal | None:
    """Return the first step once more, if a later commit has changes that need an approval."""
    have, newest = config_of(guest), following.with_version(builder, want)
    rest = until_replaced(builder, want, guest, have)
    why = replacement_reason.reason_for(builder, newest, guest, have)
    if why is None or not other_changes.is_revised(builder, want):
        return None
    if not (why.options or other_changes.too_late(builder, rest, guest)):
        return None
    what = replacement_reason.reason_text(
        why, want, guest, sources.without(builder, guest, have), builder.inputs.observed
    )
    reason = f"the manifest has changed since the replacement began. {what}"
    mark = replace(mark_of(guest), moved_disks=replacement_reason.moved_disks(want, guest, have))
    if held := blockers.disks_hold(builder, guest, mark.moved_disks, what):
        return Proposal(held=held)
    impact = max(change.impact for change in why.changes)
    step = handover.marking(want.name, guest, mark, reason, impact)
    return other_changes.marking(builder, rest, guest, why, replace(step, changes=why.changes))


def begin_replacement(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal | None:
    """Return the actions of a new replacement, or why it waits; None if none is required."""
    newest = following.with_version(builder, want) if following.follows(want) else want
    why = replacement_reason.reason_for(builder, newest, guest, have)
    if why is None:
        return None
    if why.only_follows:
        want = replace(want, change_policy=want.change_policy.for_new_version())
        if postponed := following.postponed(builder, newest):
            return postponed
    reason = replacement_reason.reason_text(
        why, want, guest, sources.without(builder, guest, have), builder.inputs.observed
    )
    held = blockers.begin_hold(builder, want, guest, have, reason)
    is_restore = isinstance(want.source, BackupSource)
    held = held or (None if is_restore else bad_revision.creation_hold(builder, want))
    if held is not None:
        return Proposal(held=held)
    if elsewhere := new_node_text(builder, want, guest):
        reason = f"{reason}. {elsewhere}"
    step = _mark_for_replacement(builder, newest, guest, why, reason)
    mode = want.change_policy.of(REPLACE, step.impact)
    if mode not in {ChangeMode.WARN, ChangeMode.IGNORE} and (cut := _cut(builder, want, guest)):
        return Proposal.hold(Hold.REPLACEMENT, cut, "Correct the limit, or approve it.")
    marking = other_changes.marking(
        builder, until_replaced(builder, want, guest, have), guest, why, step
    )
    if why.only_follows and (waiting := following.reason_to_wait(builder, newest, guest, marking)):
        return waiting
    if not marking.steps:
        return marking
    creation = _create_successor(builder, want, guest, have, is_beginning=True)
    if not creation.steps:
        # Root creates the successor. It counts as one only if the old guest has this mark.
        is_for_root = creation.held is not None and creation.held.reason is Hold.DENIED
        return replace(creation, steps=marking.steps) if is_for_root else creation
    return Proposal(steps=(*marking.steps, *creation.steps))


def new_node_text(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> str:
    """Return the sentence about a successor on another node, empty if it stays."""
    moving = replacement_reason.moved_disks(want, guest, config_of(guest))
    if moving or existing_volumes.handed_over(want, guest):
        return ""  # It waits for the node that has these disks.
    is_stop_first = _order(builder, want) is ReplacementOrder.STOP_FIRST
    newest = following.with_version(builder, want)
    return new_node.text(builder, newest, guest, is_stop_first=is_stop_first)


def _cut(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    successor: ObservedGuest | None = None,
) -> str:
    """Return why a limit stops a replacement. Its approval does not cover the manifest's values.

    A limit that the successor has got was judged then. The use of a stopped guest is unknown.
    """
    if isinstance(want.source, BackupSource):
        return ""
    waiting = allowed_changes.waiting_cuts(builder, want, guest, config_of(guest))
    if waiting and successor is not None and not needs_hardware_id(config_of(successor)):
        missing = {one.field for one in waiting_changes.modes(want, successor)}
        waiting = [one for one in waiting if missing & {*map(fields.key_of, one.fields)}]
    cuts = ". ".join(one.harm for one in waiting if not one.is_mount)
    return cuts and f"The replacement waits: the new guest would get a much lower limit. {cuts}."


def until_replaced(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> DesiredGuest:
    """Return the desired state of a guest that waits for its replacement.

    The options that require the replacement are left out. So are new variables and a new entry
    point, which may fit only the new image, and the EFI disk of the new firmware.
    """
    why = replacement_reason.reason_for(builder, want, guest, have)
    if why is None:
        return want
    mode = want.change_policy.of(REPLACE, max(change.impact for change in why.changes))
    has_other_source = any(one.field == replacement_reason.SOURCE for one in why.changes)
    if has_other_source or mode not in {ChangeMode.WARN, ChangeMode.IGNORE}:
        want = environment.left_out(want)
    options = {key: value for key, value in want.options.items() if key not in why.options}
    unfit = {"efidisk0"} - have.disks.keys() if "bios" in why.options else set()
    disks = tuple(disk for disk in want.disks if disk.slot not in unfit)
    return replace(want, options=options, disks=disks)


def _mark_for_replacement(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    why: ReplacementReason,
    reason: str,
) -> ProposedAction:
    have = config_of(guest)
    mark = replace(
        mark_of(guest),
        next_build=replacement_reason.next_build(why, want),
        moved_disks=replacement_reason.moved_disks(want, guest, have),
        line=generations(builder.ownership, want.replica, guest).lineage,
    )
    impact = max(change.impact for change in why.changes)
    return replace(handover.marking(want.name, guest, mark, reason, impact), changes=why.changes)


def _create_successor(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    *,
    is_beginning: bool = False,
) -> Proposal:
    """Return the creation of the successor and all following actions."""
    moved_disks = replacement_reason.moved_disks(want, guest, have)
    generation = generations(builder.ownership, want.replica, guest).next_generation
    held = blockers.unrecorded_restore_hold(builder, want) or blockers.slot_hold(
        builder, want, guest
    )
    if held is not None:
        return Proposal(held=held)
    is_stop_first = _order(builder, want) is ReplacementOrder.STOP_FIRST
    if is_stop_first:
        builder.capacity.remove_guest(guest.node, want.service, promised_bytes(guest, want))
    later = (*moved_disks, *existing_volumes.handed_over(want, guest))
    creation = create_guest.creation(
        builder,
        following.with_version(builder, _until_active(want, later)),
        generation=generation,
        reason=f"it replaces guest {guest.vmid}",
        only_on=guest.node if later else None,
    )
    if not creation.steps or not is_stop_first or creation.held is not None:
        return creation  # The old guest keeps running until the successor is ready to start.
    steps = [step for step in creation.steps if not isinstance(step.action, StartGuest)]
    shutdown = _shutdown(builder, want, guest, have, is_beginning=is_beginning)
    if shutdown.held is not None:
        return Proposal(steps=tuple(steps), held=shutdown.held)
    created, node = creation.steps[0].action, destination(creation.steps[-1].action)
    moves = _disk_moves(want, guest, moved_disks, created.vmid, unchanged=None)
    turn = Turn(generation=generation, vmid=created.vmid)
    end = handover.end_turn(builder, want, guest, turn, None)
    start = _start(want, guest, created.vmid, node, None)
    return Proposal(steps=(*steps, *shutdown.steps, *moves, end, *start))


def _until_active(want: DesiredGuest, moved_disks: Sequence[str]) -> DesiredGuest:
    """Return the desired state of a successor until it is active.

    It has no persistent disks and existing volumes yet, and does not start with its node,
    whatever its template says. PVE gives no volume to a protected container.
    """
    disks = tuple(disk for disk in want.disks if disk.slot not in moved_disks)
    options = {**want.options, "onboot": "0"}
    if moved_disks:
        options.pop("protection", None)
    return replace(want, disks=disks, options=options)


def _with_successor(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    successor: ObservedGuest,
) -> Proposal:
    """Return the remaining actions of a replacement whose successor exists."""
    slots = disks_to_move(guest)
    later = (*slots, *existing_volumes.handed_over(want, guest))
    if move := arrival.plan_move(builder, want, successor, guest.node if later else None):
        return move
    if detach := kept_disks.free_slots(builder, want, guest, successor):
        return Proposal(steps=(detach,))
    held = _successor_hold(builder, want, guest, successor)
    if held is not None:
        return Proposal(held=held)
    written, held = _successor_writes(builder, want, guest, successor, later)
    renewal = _renewal(builder, want, guest) if unwanted.has_all_disks(guest) else None
    if waiting := (Proposal(held=held) if held is not None else renewal):
        # Without its first write, only the journal would know that a new clone is ours.
        is_unsealed = needs_hardware_id(config_of(successor))
        return Proposal(steps=written[:1]) if is_unsealed and written else waiting
    if written and address_conflicts.is_taken(builder, want, successor):
        return Proposal(
            steps=written
        )  # Its backup has an old address, which these writes correct.
    precondition = precondition_of(config_of(successor), Power.STOPPED)
    start = _start(want, guest, successor.vmid, successor.node, precondition)
    if _order(builder, want) is ReplacementOrder.START_FIRST and not slots:
        takeover = approved_time.within(builder, want, guest, start[0])
        return replace(takeover, steps=(*written, *takeover.steps))
    shutdown = _shutdown(builder, want, guest, have)
    moves = _disk_moves(want, guest, slots, successor.vmid, unchanged=unchanged_guest(successor))
    held = _half_moved_hold(builder, moves)
    if held is not None:
        return Proposal(held=held)
    if shutdown.held is not None:
        return Proposal(steps=written, held=shutdown.held)
    turn = Turn(generation=mark_of(successor).generation, vmid=successor.vmid)
    end = handover.end_turn(builder, want, guest, turn, unchanged_guest(successor, None))
    return Proposal(steps=(*written, *shutdown.steps, *moves, end, *start))


def _successor_writes(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    successor: ObservedGuest,
    later: Sequence[str],
) -> tuple[tuple[ProposedAction, ...], Held | None]:
    """Return the writes that prepare the successor, and why it can't be prepared completely."""
    have, new = config_of(guest), config_of(successor)
    present = _until_active(inherited_notes.added_to(builder, want, successor, guest), later)
    present = replace(present, change_policy=UNUSED_GUEST_POLICY)
    if isinstance(want.source, BackupSource):
        # A person may have chosen another storage. That is reported when the guest is in use.
        disks = (
            replace(one, storage=None) if one.slot in new.disks else one for one in present.disks
        )
        present = replace(present, disks=tuple(disks))
        if want.source.replaces is not None:  # The order of a swap approves no change.
            present = waiting_changes.for_swap(
                want, guest, present, successor, builder.inputs.history
            )
            present = swapped_guest.without_doubtful_revision(builder, present, successor)
            by_hand = restored.undecided(want, builder.watched.get(guest.vmid))
            present = _until_active(restored.with_changes(present, successor, by_hand), later)
        if cuts := allowed_changes.waiting_cuts(builder, want, guest, have):
            waiting = {name for one in cuts for name in one.fields}
            present = select_fields.without_fields(present, new, waiting)
    if want.change_policy.restores_removed and not isinstance(want.source, BackupSource):
        present = _until_active(removed_keys.as_in(guest, want, present, successor), later)
    late = other_changes.too_late(builder, until_replaced(builder, want, guest, have), guest)
    writes = allowed_changes.plan_writes(builder, present, successor, new, leaving_out=late)
    # What no write can change must not stop a restore. It is reported when the guest is in use.
    lasting = _LASTING if isinstance(want.source, BackupSource) else ()
    held = next((one for one in writes.holds if one.reason not in lasting), None)
    if isinstance(want.source, BackupSource):
        writes.steps = plain_start.needed_writes(builder, present, successor, writes.steps)
    return tuple(relying_on(guest, step) for step in writes.steps), held


def _successor_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, successor: ObservedGuest
) -> Held | None:
    """Return why a replacement can't continue with its successor, None if it can."""
    held = unsaved_disks.hold(builder, want, guest)
    held = held or blockers.continue_hold(builder, want.name, guest, successor)
    if held is not None:
        return held
    held = blockers.missing_disk_hold(want, successor, guest)
    if held is not None:
        builder.reread.add(successor.vmid)
        return held
    why = replacement_reason.reason_for(builder, want, successor, config_of(successor))
    if why is not None:
        return blockers.manifest_changed_hold(guest, successor, why)
    if swapped_guest.is_ordered(want):
        return None
    # After the first disk has moved, it is quicker to continue than to go back.
    return bad_revision.why_not_applied(builder, want) if unwanted.has_all_disks(guest) else None


def _half_moved_hold(builder: PlanBuilder, moves: Sequence[ProposedAction]) -> Held | None:
    """Return the hold of a disk that PVE has renamed, but not moved in the configuration."""
    for step in moves:
        failure = builder.inputs.history.failures.get(action_id(step.action))
        if failure is not None and isinstance(step.action, ReassignDisk):
            held = blockers.half_moved_disk_hold(step.action, failure.message)
            if held is not None:
                return held
    return None


def waiting_reason(builder: PlanBuilder, proposal: Proposal) -> Held | None:
    """Return why a replacement can't reach its end now. The old guest then stays in service."""
    if not proposal.steps:
        return proposal.held
    for step in proposal.steps:
        if isinstance(step.action, ReassignDisk | StartGuest):
            break
        if held := builder.backoff_hold(action_id(step.action)):
            return held
    return None


def with_old_guest_running(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, held: Held
) -> Proposal:
    """Return a hold and, if the old guest is stopped but has all its disks, its start."""
    successor = builder.ownership.successors.get(want.replica)
    if (
        not unwanted.has_all_disks(guest)
        or DiskData(builder, want).lost(guest)
        or guest.kind is not want.kind
        or guest.power is not Power.STOPPED
    ):
        return Proposal(held=held)
    if successor is not None and successor.power is not Power.STOPPED:
        return Proposal(held=held)
    if held.reason is Hold.DATA_LOSS:
        return Proposal(held=held)  # A disk is half moved, although the configuration has it.
    steps = power.plan_power(builder, want, guest, config_of(guest)).steps
    if successor is not None:
        steps = tuple(relying_on(successor, step) for step in steps)
    return Proposal(steps=steps, held=held)


def _shutdown(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    *,
    is_beginning: bool = False,
) -> Proposal:
    """Return the shutdown of a guest that is being replaced, if it runs.

    The window or the approval of the replacement must still last. ``is_beginning``: this plan
    writes the owner mark, which has just been allowed.
    """
    stopped = replace(want, power=Power.STOPPED, kind=guest.kind)
    shutdown = power.plan_power(builder, stopped, guest, have)
    successor = builder.ownership.successors.get(want.replica)
    new = "a new guest" if successor is None else f"{successor.vmid},"
    source = source_text(source_name(want.source))
    reason = f"the guest is being replaced by {new} built from {source}"
    prepares = want.power is Power.RUNNING
    steps = tuple(replace(one, reason=reason, prepares=prepares) for one in shutdown.steps)
    if successor is not None and swapped_guest.is_ordered(want):
        return late_order.checked(builder, want, guest, replace(shutdown, steps=steps), reason)
    if not steps:
        return shutdown
    (step,) = steps
    mode = want.change_policy.of(REPLACE, step.impact)
    if mode is ChangeMode.WINDOW:
        return allowed_changes.apply_policy(builder, want, step, mode)
    if is_beginning:
        return Proposal(steps=(step,))
    return approved_time.within(builder, want, guest, step, is_required=mode is ChangeMode.ASK)


def _disk_moves(
    want: DesiredGuest,
    guest: ObservedGuest,
    slots: Sequence[str],
    successor: VmId,
    *,
    unchanged: OtherGuest | None,
) -> tuple[ProposedAction, ...]:
    """Return the actions that move disks to the successor.

    ``unchanged`` is the state of the successor that they require, None if it does not exist yet.
    """
    steps = list(handover.stay_off(want, guest) if slots else ())
    why = "keeps its data" if swapped_guest.is_ordered(want) else "is persistent"
    for slot in slots:
        reason = f"{slot} {why} and moves to the new guest {successor}"
        steps.append(disk_handover.move(want.name, guest, slot, successor, unchanged, why=reason))
    return tuple(steps)


def _start(
    want: DesiredGuest,
    guest: ObservedGuest,
    successor: VmId,
    node: NodeName,
    precondition: Precondition | None,
) -> tuple[ProposedAction, ...]:
    """Return the start of the successor, which completes the replacement."""
    if want.power is not Power.RUNNING:
        return ()
    return (
        ProposedAction(
            action=StartGuest(**on_vmid(want, successor, node)),
            reason="the manifest says power: running",
            impact=Impact.HOT,
            precondition=precondition,
            expects=expect.COMPLETION.of(guest.vmid),
        ),
    )


def _order(builder: PlanBuilder, want: DesiredGuest) -> ReplacementOrder:
    if isinstance(want.source, BackupSource) or want.power is not Power.RUNNING:
        return ReplacementOrder.STOP_FIRST  # Both have the same addresses, or none should run.
    if moved_guest.is_rebuilt(builder, builder.ownership.owned[want.replica]):
        return ReplacementOrder.STOP_FIRST
    return builder.inputs.desired.services[want.service].update.order
