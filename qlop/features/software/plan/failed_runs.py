"""Hold a service after a failed run. Only a person, or another playbook, causes a new attempt."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from qlop.features.software.plan import reporting_checks
from qlop.features.software.plan.run_steps import RunGuest, snapshots_before_failure
from qlop.model.action.action import UpdatePackages
from qlop.model.action.action_id import approval_key
from qlop.model.action.verb import Verb
from qlop.model.guest.guest_run import RunKind, RunState, run_fingerprint
from qlop.model.ids import GuestName
from qlop.model.messages.text import sentence
from qlop.model.orders.orders import approval_id
from qlop.model.plan.plan import ProposedAction
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal
from qlop.rules.config import allowed_changes
from qlop.rules.rollback import bad_revision

Failures = Mapping[GuestName, str]
"""The guests of a service on which a run has failed, each with a sentence about it."""


def failures(builder: PlanBuilder, guests: Sequence[RunGuest], kind: RunKind) -> Failures:
    """Return where the present playbooks, or an update, have failed.

    The journal still knows a failure after a rollback, and the guest after a loss of the journal.
    """
    service, found = guests[0].service, {}
    provision = service.provision if kind is RunKind.PROVISION else None
    fingerprint = run_fingerprint(kind, provision.digest if provision else "")
    what = f"The run of {provision.title}" if provision else "The update of packages"
    for one in guests:
        run = one.runs.get(kind)
        if (
            run
            and run.state is RunState.FAILED
            and run_fingerprint(kind, run.basis) == fingerprint
        ):
            found[one.want.name] = run.at, run.error
    for judged in builder.inputs.history.bad.get(service.name, ()):
        if judged.fingerprint == fingerprint and judged.replica in builder.wanted:
            found[builder.wanted[judged.replica].name] = judged.at, judged.reason
    texts = {
        name: sentence(f"{what} failed on {name} at {utc_text(at)}: {reason}")
        for name, (at, reason) in sorted(found.items())
    }
    if kind is not RunKind.UPDATE:
        return texts
    for target in guests:
        name = target.want.name
        if name in texts and target.is_rolled_back(builder):
            texts[name] += " The guest was rolled back or restored, and lacks the update."
        elif name not in texts and _is_undone_before_others(builder, target):
            at = utc_text(builder.inputs.history.installations[target.want.replica].at)
            texts[name] = f"{name} was rolled back or restored, and lacks its update of {at}."
    return texts


def _is_undone_before_others(builder: PlanBuilder, target: RunGuest) -> bool:
    """Return whether a person has taken back an update that another replica has yet to get.

    The person may have been faster than the checks, or may know of a fault that they don't show.
    """
    if not target.is_rolled_back_by_person(builder):
        return False
    running = builder.in_flight.get(target.want.replica)
    if running is not None and running.intended.verb is Verb.UPDATE_PACKAGES:
        return False  # The guest has the record of this new update, and the history not yet.
    installations = builder.inputs.history.installations
    undone = installations[target.want.replica]
    for name in target.service.guests:
        last = installations.get(builder.inputs.desired.guests[name].replica)
        if last is None or last.at < undone.at:
            return True
    return False


def end_past_failure(builder: PlanBuilder, target: RunGuest) -> None:
    """End the failed update of a guest whose checks all only report, if they pass again.

    A person may have repaired the guest. So the end must send the update to no other guest: the
    failure stays while the window is open, and in a service with several replicas.
    """
    updates = target.service.os_updates
    if updates is None or target.unread or builder.trial(target.want, target.guest) is not None:
        return
    has_others = any(
        want.service == target.want.service and want.name != target.want.name
        for want in builder.wanted.values()
    )
    if has_others or target.service.checks or builder.window(updates.windows)[0]:
        return
    fingerprint = run_fingerprint(RunKind.UPDATE)
    for judged in builder.inputs.history.bad.get(target.service.name, ()):
        is_own = (judged.replica, judged.fingerprint) == (target.want.replica, fingerprint)
        if not is_own or target.is_rolled_back(builder):
            continue
        if reporting_checks.have_recovered(builder, target):
            reason = "the checks pass again with the update"
            bad_revision.forget(builder, target.want, fingerprint, reason)


def second_attempt(
    builder: PlanBuilder, one: RunGuest, step: ProposedAction, failure: str
) -> Proposal:
    """Return the run if a person has approved it, else the hold of the guest on which it failed."""
    proposal = allowed_changes.require_approval(builder, one.want, step)
    if proposal.held is None or not proposal.held.approval:
        return proposal
    key = approval_id(approval_key(step.action))
    name, history = one.want.name, builder.inputs.history
    if one.want.replica in {*history.lost, *history.kept_snapshots}:
        kept = ", ".join(snapshots_before_failure(builder, one))
        if not (isinstance(step.action, UpdatePackages) and one.is_rolled_back(builder)):
            failure += " The guest was not repaired."
        if kept:
            failure += f" Snapshot {kept} is kept."
    remedy = (
        f"See `qlop output {name}`, and correct the cause. To try again: `qlop approve {key}`."
    )
    held = Held(reason=Hold.RUN_FAILED, message=failure, remedy=remedy, second_attempt=key)
    return replace(proposal, held=held)


def hold_of_others(failed: Failures) -> Held:
    """Return the hold of the other guests of the service."""
    name, failure = next(iter(failed.items()))
    return Held(
        reason=Hold.ROLLOUT_STALLED,
        message=f"{failure} The other guests of the service wait.",
        remedy=f"For details: `qlop explain {name}`.",
    )
