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


def plan_writes(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> AllowedWrites:
    """Return the writes to a stopped guest that has run, without those that its users must agree to."""
    writes = _agreed_writes(builder, want, guest, have)
    if builder.since_last_start(want.name, Verb.RESTORE) or builder.was_stopped(want.name):
        writes.steps = (
            plain_start.needed_writes(builder, want, guest, writes.steps) or writes.steps
        )
    return writes


def _agreed_writes(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> AllowedWrites:
    modes = waiting_changes.modes(want, guest)
    if not modes or needs_hardware_id(have):
        return allowed_changes.plan_writes(builder, want, guest, have)
    running, in_use = replace(guest, power=Power.RUNNING), replace(want, power=Power.RUNNING)
    delayed = {one.field for one, mode in modes.items() if mode is not ChangeMode.DO}
    if is_whole := _takes_whole_manifest(builder, want, guest):
        delayed &= waiting_changes.refused(builder, want, guest)
    usual = AllowedWrites(want)
    if delayed:
        usual = allowed_changes.plan_writes(builder, in_use, running, have)
        usual.add(reboot.plan_reboot(builder, in_use, running, have, usual))
        if held := bad_revision.withdraw_requests(builder, want, running, usual):
            usual.holds.insert(0, held)
        delayed -= {change.field for step in usual.steps for change in step.changes}
    risky = {one.field for one in modes if one.impact >= Impact.REBOOT and _exists(one, want)}
    if risky - delayed and not is_whole and _starts_before_its_turn(builder, want, guest):
        delayed |= risky
        usual.holds += filter(None, [bad_revision.why_not_applied(builder, want)])
    writes = allowed_changes.plan_writes(builder, want, guest, have, leaving_out=delayed)
    if delayed:
        writes.holds = [*dict.fromkeys((*usual.holds, *writes.holds))]
        writes.warnings = [*dict.fromkeys((*usual.warnings, *writes.warnings))]
    return writes


def _exists(change: Change, want: DesiredGuest) -> bool:
    """Return False for a new disk. It may replace a lost one, without which the guest can't start."""
    return bool(change.old) or all(disk.slot != change.field for disk in want.disks)


def _starts_before_its_turn(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> bool:
    """Return whether even a permitted change waits for the start, to keep its canary and its rollback.

    If the guest can't start as it is, or stops after each start, the change may be the repair.
    """
    source = builder.source
    service = source.desired.services[want.service]
    starts = source.history.repetitions.get(action_id(StartGuest(**on_guest(want.name, guest))))
    if (
        starts
        and starts.count >= backoff.FREE_REPEATS
        and source.now - starts.at <= REPETITION_GAP_MAX
    ):
        return False
    return (
        (len(service.guests) > 1 or service.rollback.mode is RollbackMode.AUTO)
        and want.power is Power.RUNNING
        and want.change_policy.of_field(POWER) in {None, ChangeMode.DO}
        and _failed_start(builder, want, guest) is None
        and device_check.start_hold(want, guest, source.observed, builder.capacity) is None
        and not address_conflicts.is_taken(builder, want, guest)
    )


def _takes_whole_manifest(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether the manifest was written for a stopped guest. Then only a refusal holds a change.

    That is so if it says ``power: stopped``, or if it has changed after a failed start or after
    qlop's shutdown. A missing guest that was restored gets it too, because its backup may be old.
    """
    if want.power is not Power.RUNNING:
        return True
    revision = builder.source.desired.services[want.service].fingerprint
    if failure := _failed_start(builder, want, guest):
        is_certain = failure.error not in {"", "ambiguous", "transient"}  # not only a lost request
        return is_certain and failure.revision != revision
    if builder.since_last_start(want.name, Verb.REPLACE):
        return False  # A swap, or a replacement that was cancelled.
    if builder.since_last_start(want.name, Verb.RESTORE):
        return True
    return _is_switched_on(builder, want, guest)


def _is_switched_on(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether a commit has just asked for the start of a guest that qlop had shut down."""
    source, revised_at = builder.source, builder.revised_at(want, guest)
    if revised_at is None or not builder.was_stopped(want.name):
        return False
    stopped_at = builder.shut_down[want.name]
    was_started = any(
        task.vmid == guest.vmid
        and task.verb in {"qmstart", "vzstart"}
        and task.started_at > stopped_at + source.cluster_ahead
        for task in source.observed.tasks
    )
    return not was_started and stopped_at < revised_at >= source.now - _JUST_COMMITTED


def _failed_start(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Failure | None:
    """Return the failure of the start. Without a next attempt, a person has started the guest since."""
    source, policy = builder.source, builder.source.desired.cluster.policy
    failure = source.history.failures.get(action_id(StartGuest(**on_guest(want.name, guest))))
    is_recent = failure and source.now <= backoff.retry_at(failure, policy) + policy.backoff_max
    return failure if is_recent else None


def start_as_they_are(builder: PlanBuilder) -> None:
    """Add the start of each guest that has lost it with the changes before it."""
    for name, (*changes, start) in sorted(builder.plain_starts.items()):
        want = builder.source.desired.guests[name]
        is_idle = idle_guest(builder, want, STOPS_CARE) is not None
        if changes and is_idle and not plain_start.waits_briefly(builder, name):
            builder.add_care(want, [start])
