"""Hold a service after a failed run. Only a person, or another playbook, causes a new attempt."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from qlop.features.software.plan import reporting_checks
from qlop.features.software.plan.run_steps import RunGuest, snapshots_before_failure
from qlop.model.action.action import UpdatePackages
from qlop.model.action.action_id import approval_key
from qlop.model.guest.guest_run import RunKind, RunState, run_fingerprint
from qlop.model.history.trial import TrialJudged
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
    for target in guests:
        name = target.want.name
        if kind is RunKind.UPDATE and name in texts and target.is_rolled_back(builder):
            texts[name] += " The guest was rolled back or restored, and lacks the update."
    return texts


def end_past_failure(builder: PlanBuilder, target: RunGuest) -> None:
    """End the failure of an update that is over. The next plan acts on it."""
    fingerprint = run_fingerprint(RunKind.UPDATE)
    for judged in builder.inputs.history.bad.get(target.service.name, ()):
        is_own = (judged.replica, judged.fingerprint) == (target.want.replica, fingerprint)
        if is_own and (why := _why_over(builder, target, judged)):
            bad_revision.forget(builder, target.want, fingerprint, why)


def _why_over(builder: PlanBuilder, target: RunGuest, judged: TrialJudged) -> str:
    """Return why a failed update needs no approval any more, empty if it does."""
    if target.unread or builder.trial(target.want, target.guest) is not None:
        return ""
    if target.is_rolled_back(builder):
        updates = target.service.os_updates
        is_next_round = (
            updates and updates.is_in_round and not target.undone_in_last_window(builder)
        )
        is_over = is_next_round and target.is_rolled_back_by_person(builder)
        return "the failed update was rolled back, and a new round has begun" if is_over else ""
    is_by_checks = judged.reason.startswith(reporting_checks.FAILS_NOW)
    is_over = is_by_checks and reporting_checks.have_recovered(builder, target)
    return "the checks pass again with the update" if is_over else ""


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
    return replace(proposal, held=Held(reason=Hold.RUN_FAILED, message=failure, remedy=remedy))


def hold_of_others(failed: Failures) -> Held:
    """Return the hold of the other guests of the service."""
    name, failure = next(iter(failed.items()))
    return Held(
        reason=Hold.ROLLOUT_STALLED,
        message=f"{failure} The other guests of the service wait.",
        remedy=f"For details: `qlop explain {name}`.",
    )
