"""Start a crashed guest as it was.

No write interrupts a stopped guest, but its users come back with the start. So a change that would
wait on the running guest waits now too, with the same request.
"""

from dataclasses import replace
from datetime import timedelta

from qlop.model.action.action import StartGuest
from qlop.model.action.action_id import action_id
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import POWER, ChangeMode, RollbackMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.history.records import REPETITION_GAP_MAX, Failure
from qlop.model.hold_table import STOPS_CARE
from qlop.model.ids import ActionId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import Change
from qlop.rules.builder import backoff
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import on_guest
from qlop.rules.changes import plain_start, reboot
from qlop.rules.config import allowed_changes, device_check, waiting_changes
from qlop.rules.config.allowed_changes import AllowedWrites
from qlop.rules.gates import address_conflicts
from qlop.rules.ownership.ownership import needs_hardware_id
from qlop.rules.preconditions.idle import idle_guest
from qlop.rules.rollback import bad_revision

_JUST_COMMITTED = timedelta(minutes=2)
"""The time after a commit in which qlop configures and starts a guest that it had shut down."""
_MOVES = (Verb.MOVE_DISK, Verb.MIGRATE)


def plan_writes(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> AllowedWrites:
    """Return the writes to a stopped guest that has users, except those that still have to wait."""
    writes = _agreed_writes(builder, want, guest, have)
    if builder.since_last_start(want.name, Verb.RESTORE) or builder.was_stopped(want.name):
        # If PVE refuses another option, the guest must still get the network that its start needs.
        if needed := plain_start.needed_writes(builder, want, guest, writes.steps):
            writes.steps = needed
    return writes


def _agreed_writes(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> AllowedWrites:
    """Return the writes that may come before the start, and the holds of the delayed fields."""
    # For each change: whether it would need a window or an approval if the guest were running.
    modes = waiting_changes.modes(want, guest)
    if not modes or needs_hardware_id(have):
        # Nothing differs, or the guest is a new clone without users.
        return allowed_changes.plan_writes(builder, want, guest, have)

    delayed = {change.field for change, mode in modes.items() if mode is not ChangeMode.DO}
    takes_whole_manifest = _takes_whole_manifest(builder, want, guest)
    if takes_whole_manifest:
        # The manifest was written for the stopped guest, so only refused values stay out.
        delayed = delayed.intersection(waiting_changes.refused(builder, want, guest))

    # A field that has its approval or its window by now is not delayed.
    if_running = AllowedWrites(want)
    if delayed:
        if_running = _writes_if_running(builder, want, guest, have)
        for step in if_running.steps:
            delayed -= {change.field for change in step.changes}

    # A crash must not let even a permitted change skip its canary and its rollback.
    risky = {change.field for change in modes if _is_risky(change, want)}
    permitted_risky = risky - delayed
    if permitted_risky and not takes_whole_manifest:
        if _starts_before_its_turn(builder, want, guest):
            delayed |= permitted_risky
            if held := bad_revision.why_not_applied(builder, want):
                if_running.holds.append(held)

    writes = allowed_changes.plan_writes(builder, want, guest, have, leaving_out=delayed)
    if delayed:
        # Both plans may have the same hold or warning.
        writes.holds = list(dict.fromkeys(if_running.holds + writes.holds))
        writes.warnings = list(dict.fromkeys(if_running.warnings + writes.warnings))
    return writes


def _writes_if_running(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> AllowedWrites:
    """Plan the writes and the reboot as if the guest ran, so that people get the same requests."""
    running = replace(guest, power=Power.RUNNING)
    want_running = replace(want, power=Power.RUNNING)
    writes = allowed_changes.plan_writes(builder, want_running, running, have)
    writes.add(reboot.plan_reboot(builder, want_running, running, have, writes))
    if held := bad_revision.withdraw_requests(builder, want, running, writes):
        writes.holds.insert(0, held)
    return writes


def _is_risky(change: Change, want: DesiredGuest) -> bool:
    """Return whether a change needs at least a reboot, and is no new disk."""
    is_disk = any(disk.slot == change.field for disk in want.disks)
    if is_disk and not change.old:
        return False  # A new disk may replace a lost one, without which the guest can't start.
    return change.impact >= Impact.REBOOT


def _starts_before_its_turn(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> bool:
    """Return whether the guest starts unchanged, and gets a permitted change later in the rollout."""
    inputs = builder.inputs
    service = inputs.desired.services[want.service]
    has_canary = len(service.guests) > 1
    has_rollback = service.rollback.mode is RollbackMode.AUTO
    if not has_canary and not has_rollback:
        return False

    may_start = want.change_policy.of_field(POWER) in {None, ChangeMode.DO}
    if want.power is not Power.RUNNING or not may_start:
        return False

    # If the guest can't run as it is, the change may be the repair.
    if _stops_after_each_start(builder, want, guest):
        return False
    if _failed_start(builder, want, guest):
        return False
    if device_check.start_hold(want, guest, inputs.observed, builder.capacity):
        return False
    return not address_conflicts.is_taken(builder, want, guest)


def _stops_after_each_start(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> bool:
    """Return whether qlop has recently had to start the guest several times in a row."""
    starts = builder.inputs.history.repetitions.get(_start_id(want, guest))
    if starts is None or starts.count < backoff.FREE_REPEATS:
        return False
    return builder.inputs.now - starts.at <= REPETITION_GAP_MAX


def _takes_whole_manifest(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether the manifest was written for a stopped guest. Then only a refusal holds a change.

    That is so if it says ``power: stopped``, or if it has changed after a failed start or after
    qlop's shutdown. A missing guest that was restored gets it too, because its backup may be old.
    """
    if want.power is not Power.RUNNING:
        return True
    revision = builder.inputs.desired.services[want.service].fingerprint
    if failure := _failed_start(builder, want, guest):
        if failure.error in {"", "ambiguous", "transient"}:
            return False  # Perhaps only the request was lost, and the guest needs no repair.
        # A manifest that was edited since the failure may be the repair.
        return failure.revision != revision
    if builder.since_last_start(want.name, Verb.REPLACE):
        return False  # A swap, or a replacement that was cancelled.
    if builder.since_last_start(want.name, Verb.RESTORE):
        return True
    return _is_switched_on(builder, want, guest)


def _is_switched_on(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether a commit has just asked for the start of a guest that qlop had shut down."""
    inputs = builder.inputs
    revised_at = builder.revised_at(want, guest)
    if revised_at is None or not builder.was_stopped(want.name):
        return False
    has_moved = any(builder.since_last_start(want.name, verb) for verb in _MOVES)
    if has_moved or guest.node in builder.capacity.drained:
        return False  # The shutdown was for a move, and the users wait for the guest.

    stopped_at = builder.shut_down[want.name]
    for task in inputs.observed.tasks:
        is_start = task.vmid == guest.vmid and task.verb in {"qmstart", "vzstart"}
        if is_start and task.started_at > stopped_at + inputs.cluster_ahead:
            return False  # Somebody has started the guest since, so it may have users again.

    is_after_shutdown = revised_at > stopped_at
    is_recent = revised_at >= inputs.now - _JUST_COMMITTED
    return is_after_shutdown and is_recent


def _failed_start(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Failure | None:
    """Return the failure of the guest's start, None if there is no recent one."""
    failure = builder.inputs.history.failures.get(_start_id(want, guest))
    if failure is None:
        return None
    policy = builder.inputs.desired.cluster.policy
    if builder.inputs.now > backoff.retry_at(failure, policy) + policy.backoff_max:
        return None  # qlop has needed no next attempt, so a person has started the guest since.
    return failure


def _start_id(want: DesiredGuest, guest: ObservedGuest) -> ActionId:
    return action_id(StartGuest(**on_guest(want.name, guest)))


def start_as_they_are(builder: PlanBuilder) -> None:
    """Start stopped guests without their changes, if these changes are held and block the start."""
    for name, steps in sorted(builder.plain_starts.items()):
        with builder.planning(name):
            changes = steps[:-1]
            start = steps[-1]
            want = builder.inputs.desired.guests[name]
            is_idle = idle_guest(builder, want, STOPS_CARE) is not None
            # The start may wait a moment, for instance for the second attempt of a failed change.
            if changes and is_idle and not plain_start.waits_briefly(builder, name):
                builder.add_care(want, [start])
