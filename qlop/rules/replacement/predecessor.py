"""Check a new guest after a replacement, and shut down the old guest, its predecessor.

After that, the rules for removed guests apply to the predecessor (``removed_guest``).
"""

from dataclasses import replace

from qlop.model.action import expect
from qlop.model.action.action import ResumeGuest, StartGuest
from qlop.model.desired.change_policy import RollbackMode
from qlop.model.desired.source_name import (
    has_version,
    may_return_to,
    source_text,
    without_version,
)
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, ReplicaId
from qlop.model.messages.text import not_ready_text, sentence
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.verdict import Converged, Held, Hold
from qlop.rules.builder.approvals import approval_hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, in_sequence, precondition_of, unchanged_guest
from qlop.rules.changes import power
from qlop.rules.config import existing_volumes
from qlop.rules.gates import broken_checks, old_guests
from qlop.rules.ownership.lineage import was_used
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.ownership.ownership import previous
from qlop.rules.preconditions.readiness import readiness_of
from qlop.rules.preconditions.signs_of_life import Life, after_new_checks, sign_of
from qlop.rules.replacement import approved_time, blockers, handover, unwanted


def missing_disk_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Held | None:
    """Return the hold of a guest that did not get a disk of its predecessor, else None."""
    old = previous(builder.ownership, want.replica)
    if old is None or mark_of(guest).moved_disks:
        return None
    if any(turn.vmid == guest.vmid for turn in mark_of(guest).line[-1:]):
        return None  # Its turn began with all disks. ``DiskData`` knows those that it lost later.
    if any(turn.vmid != guest.vmid for turn in mark_of(old).line[-1:]):
        return None
    return blockers.missing_disk_hold(want, guest, old)


def guarded_start(builder: PlanBuilder, want: DesiredGuest, step: ProposedAction) -> Proposal:
    """Return a change of power. A start waits until the guests that are not in use are stopped."""
    others = builder.ownership.predecessors.get(want.replica, ())
    if (
        not others
        or step.precondition is None
        or not isinstance(step.action, StartGuest | ResumeGuest)
    ):
        return Proposal(steps=(step,))
    if held := old_guests.start_hold(builder, want):
        return Proposal(held=held)
    last = others[-1]
    other = unchanged_guest(last) if last.power is Power.STOPPED and not last.lock else None
    guarded = replace(
        step,
        precondition=replace(step.precondition, other_guest=other),
        expects={**step.expects, **expect.COMPLETION.of(last.vmid)},
    )
    return Proposal(steps=(guarded,))


def with_onboot(builder: PlanBuilder, want: DesiredGuest) -> DesiredGuest:
    """Return the desired state of a new guest, with the ``onBoot`` of its predecessor.

    This applies if the manifest does not declare ``onBoot``. During the replacement, the new guest
    does not start with its node, so that it does not run beside the old one.
    """
    old = previous(builder.ownership, want.replica)
    if old is None or "onboot" in want.options or not mark_of(old).boots:
        return want
    return replace(want, options={**want.options, "onboot": "1"})


def hold_unhealthy(builder: PlanBuilder) -> None:
    """Hold the guests that replaced another one, are not healthy, and are not healed."""
    for name, found in sorted(builder.verdicts.items()):
        want = builder.inputs.desired.guests.get(name)
        if want is None or not isinstance(found.verdict, Converged):
            continue
        with builder.planning(name):
            old = previous(builder.ownership, want.replica)
            if old is not None and want.power is Power.RUNNING:
                condition, why = readiness_of(builder, want)
                if condition is Condition.UNHEALTHY:
                    builder.hold(name, _unhealthy_hold(builder, want, old, why))


def _unhealthy_hold(
    builder: PlanBuilder, want: DesiredGuest, old: ObservedGuest, why: str
) -> Held:
    state = "still runs" if old.power is Power.RUNNING else "is stopped and kept"
    moved_disks = ", ".join(mark_of(old).moved_disks)
    rest = f" Its disk {moved_disks} is now in the new guest." if moved_disks else ""
    source = source_text(without_version(mark_of(old).build))
    mode = builder.inputs.desired.services[want.service].rollback.mode
    not_undone = " rollback: auto does not undo replacements." if mode is RollbackMode.AUTO else ""
    remedy = "Repair the new guest."
    if may_return_to(mark_of(old)):
        remedy += f" Or return to guest {old.vmid}: `qlop restore {want.name} --undo`."
    if has_version(mark_of(old).next_build):
        rest += f" No other guest of {want.service} gets {source_text(mark_of(old).next_build)}."
        remedy += " Or correct the manifest of the template: qlop then builds a new version, and replaces this guest first."
    elif not may_return_to(mark_of(old)):
        remedy += (
            " Or undo the change in the manifest: qlop then replaces the new guest with one from"
            f" {source}, which gets the persistent disks."
        )
    return Held(
        reason=Hold.REPLACEMENT,
        message=f"This new guest replaced {old.vmid} and is not healthy: {why}. The old guest"
        f" {old.vmid} {state}.{rest}{not_undone}",
        remedy=remedy,
    )


def text(builder: PlanBuilder, replica: ReplicaId, guest: ObservedGuest) -> str:
    """Return the guest that has replaced this one, such as ``replaced by guest 10001``."""
    lineage = builder.ownership.generations[replica].lineage
    if not was_used(guest, lineage):
        # While the guest in use can't be read, its replacement may still be under way.
        outcome = ", which was cancelled" if replica in builder.ownership.owned else ""
        return f"created to replace guest {lineage[-1].vmid}{outcome}"
    return f"replaced by guest {lineage[-1].vmid}"


def last_guest_hold(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Held:
    """Return the hold of a predecessor while the guest in use is missing.

    It may have the only data that is left, and somebody may have started it for that reason.
    """
    is_in_doubt = builder.ownership.generations[want.replica].is_in_doubt
    why = "being replaced" if is_in_doubt else text(builder, want.replica, guest)
    return Held(
        reason=Hold.REPLACEMENT,
        message=f"The guest was {why}. It is not changed while {want.name} has no guest in use.",
        remedy=f"For details: `qlop explain {want.name}`.",
    )


def last_look(
    builder: PlanBuilder, replica: ReplicaId, deletion: ProposedAction
) -> ProposedAction | Held:
    """Return the deletion of a replaced guest, or a question if the guest in use may be down."""
    want, active = builder.wanted.get(replica), builder.ownership.owned.get(replica)
    if want is None or active is None or want.power is not Power.RUNNING:
        return deletion
    if sign_of(builder, active, want).life is not Life.DOWN:
        return after_new_checks(builder, active, want, deletion)
    doubt = f"guest {active.vmid}, which has replaced it, does not answer"
    (planned,) = in_sequence(
        [replace(deletion, reason=f"{deletion.reason}; but {doubt}")], *replica
    )
    return approval_hold(builder, planned, f"to delete the guest, because {doubt}") or deletion


def retire(
    builder: PlanBuilder, name: GuestName, want: DesiredGuest, guest: ObservedGuest
) -> Proposal | None:
    """Return the next step that keeps a predecessor out of use, or why it is kept.

    None if the rules for removed guests apply. With start-first, the old guest runs until the new
    one is healthy. With stop-first, a person must have started it, and both would use the same
    addresses.
    """
    if unwanted.staying_guest(builder, want) is guest:
        return _routine(want, f"The guest keeps running: {unwanted.REVERTED}")
    overlaps = guest.power is Power.RUNNING and old_guests.may_overlap(builder, want, guest)
    write = handover.update_predecessor(builder, name, want.replica, guest, overlaps=overlaps)
    if write is not None:
        return Proposal(steps=(write,))
    condition, why = readiness_of(builder, want)
    replaced, active = text(builder, want.replica, guest), builder.ownership.owned[want.replica]
    why = not_ready_text(f"guest {active.vmid}", why)
    if guest.power is Power.STOPPED:
        held = missing_disk_hold(builder, want, active)
        if held is not None:
            return Proposal(held=held)
        if detach := existing_volumes.detach(name, want, guest, active):
            return Proposal(steps=(detach,))
        if want.power is not Power.RUNNING or condition is Condition.HEALTHY:
            return None
        return _routine(
            want,
            f"The guest was {replaced}. It is kept until guest {active.vmid} is healthy. At"
            f" present, {why}",
        )
    if overlaps and not mark_of(active).is_in_use:
        return _routine(
            want, f"The guest keeps running until guest {active.vmid} is marked as in use"
        )
    if overlaps and condition is not Condition.HEALTHY:
        return _routine(
            want,
            f"The guest was {replaced}. It keeps running until guest {active.vmid} is healthy. At"
            f" present, {why}",
        )
    if overlaps and (lost := broken_checks.lost_by_change(builder, want)):
        return _routine(
            want,
            f"The guest was {replaced}. It keeps running until guest {active.vmid} passes the"
            f" checks that passed before: {lost.message}",
        )
    step = ProposedAction(
        action=power.shutdown(name, guest, want.shutdown_timeout, force_stop=want.may_stop),
        reason=replaced,
        impact=Impact.DOWNTIME,
        precondition=precondition_of(config_of(guest), Power.RUNNING),
    )
    if overlaps and name not in builder.shut_down:
        return approved_time.within(builder, want, guest, step)
    return Proposal(steps=(step,))


def _routine(want: DesiredGuest, state: str) -> Proposal:
    message = sentence(state)
    remedy = f"qlop continues by itself. If this lasts, `qlop explain {want.name}` shows what it waits for."
    return Proposal(
        held=Held(reason=Hold.REPLACEMENT, message=message, remedy=remedy, is_routine=True)
    )
