"""Start a crashed guest as it was.

No write interrupts a stopped guest, but its users come back with the start. So a change that would
wait on the running guest waits now too, with the same request.
"""

from dataclasses import replace

from qlop.guests.builder import backoff
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import on_guest
from qlop.guests.changes import reboot
from qlop.guests.config import allowed_changes, config_diff
from qlop.guests.config.allowed_changes import AllowedWrites
from qlop.guests.ownership.ownership import needs_hardware_id
from qlop.guests.rollback import bad_revision
from qlop.model.action.action import StartGuest
from qlop.model.action.action_id import action_id, does
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.observed.state import GuestConfig, ObservedGuest


def plan_writes(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> AllowedWrites:
    """Return the writes to a stopped guest that has run, without those that its users must agree to."""
    running, in_use = replace(guest, power=Power.RUNNING), replace(want, power=Power.RUNNING)
    delayed = _delayed(want, running, have)
    if not delayed or needs_hardware_id(have):
        return allowed_changes.plan_writes(builder, want, guest, have)
    requests = dict(builder.awaiting_approval)
    usual = allowed_changes.plan_writes(builder, in_use, running, have)
    usual.add(reboot.plan_reboot(builder, in_use, running, have, usual))
    if not _has_crashed(builder, want, guest) and not any(one.is_refused for one in usual.holds):
        builder.awaiting_approval = requests
        return allowed_changes.plan_writes(builder, want, guest, have)
    if held := bad_revision.withdraw_requests(builder, want, running, usual):
        usual.holds.insert(0, held)
    delayed -= {change.field for step in usual.steps for change in step.changes}
    writes = allowed_changes.plan_writes(builder, want, guest, have, leaving_out=delayed)
    if delayed:
        writes.holds = [*dict.fromkeys((*usual.holds, *writes.holds))]
        writes.warnings = [*dict.fromkeys((*usual.warnings, *writes.warnings))]
    return writes


def _delayed(want: DesiredGuest, running: ObservedGuest, have: GuestConfig) -> set[str]:
    """Return the changed fields that the running guest would not get at once."""
    diff, policy = config_diff.config_diff(want, running, have), want.change_policy
    changes = (*diff.changes, *(change for _, _, change in diff.grow))
    return {one.field for one in changes if policy.of_impact(one.impact) is not ChangeMode.DO}


def _has_crashed(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return False if the manifest was written for a stopped guest.

    That is so if it says ``power: stopped``, or if it has changed after qlop's shutdown or after
    a failed start. A restored guest gets its manifest too, because its backup may be old.
    """
    source = builder.source
    revision = source.desired.services[want.service].fingerprint
    if want.power is not Power.RUNNING or builder.was_restored(want.name):
        return False
    failure = source.history.failures.get(action_id(StartGuest(**on_guest(want.name, guest))))
    policy = source.desired.cluster.policy
    # A failure without a next attempt is outdated: a person has started the guest since.
    if failure and source.now <= backoff.retry_at(failure, policy) + policy.backoff_max:
        return failure.revision == revision
    return not builder.was_stopped(want.name) or any(
        does(action, Verb.SHUTDOWN, want.name) and done.revision == revision
        for action, done in source.history.repetitions.items()
    )
