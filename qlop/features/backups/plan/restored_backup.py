"""Protect the backup of a swap, while a job that qlop does not manage saves the replaced guest.

That job would delete the good backup for copies of the damaged guest. The owner mark of the replaced
guest names the backup, so the protection needs no journal. Only its end does: a person may have
protected the backup too.
"""

from dataclasses import replace

from qlop.features.backups.plan import proven_backup, refusals
from qlop.model.action.action import RestoreGuest
from qlop.model.action.action_id import action_id
from qlop.model.archives.archives import Archive
from qlop.model.desired.source_name import restored_volume
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Restore
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.reading import Unknown
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, in_sequence
from qlop.rules.new_vmid import foreign_jobs, left_behind, successions
from qlop.rules.ownership.marks import config_of, mark_of

_AT_RISK = "it was restored with --swap, and a job may go on saving guest {}"


def protect_before_swaps(builder: PlanBuilder) -> None:
    """Add the protection before the restore, during which the job may run. It gets one attempt."""
    for replica, order in builder.orders.restores.items():
        want, guest = builder.wanted.get(replica), builder.ownership.owned.get(replica)
        if want is None or guest is None or not isinstance(order, Restore):
            continue
        with builder.planning(want.name):
            first = builder.actions.get(want.name, ())[:1]
            is_due = first and isinstance(first[0].action, RestoreGuest)
            if not is_due or not _may_be_saved(builder, guest.vmid):
                continue
            builder.ask(Questions(archives=True))
            for backup in successions.archives_of(builder, guest.vmid):
                if backup.volume == order.volume and not backup.is_protected:
                    step = _step(want, guest, backup, _AT_RISK.format(guest.vmid))
                    if action_id(step.action) not in builder.inputs.history.failures:
                        builder.put_first(*in_sequence([step], *replica))


def plan_protection(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Proposal:
    """Return the protection, or its end when the guest in use has a backup of its own.

    PVE limits the protected backups of a guest. A refusal is a warning, and holds nothing.
    """
    former = sorted({turn.vmid for turn in mark_of(guest).line} - {guest.vmid})
    if not former:
        return Proposal()
    history, olds = builder.inputs.history, builder.ownership.predecessors.get(want.replica, ())
    restored = {restored_volume(mark_of(old).next_build) for old in olds} - {""}
    own = proven_backup.replaceable(builder, want, guest)
    if not restored and not own:
        return Proposal()
    builder.ask(Questions(archives=True))
    changes: list[tuple[Archive, str]] = []
    for vmid in former:
        is_at_risk = _may_be_saved(builder, vmid)
        may_end = not is_at_risk and left_behind.is_backed_up(builder, want, guest)
        for backup in successions.archives_of(builder, vmid):
            if is_at_risk and backup.volume in restored and not backup.is_protected:
                changes.append((backup, _AT_RISK.format(vmid)))
            elif may_end and backup.volume in own and backup.is_protected:
                changes.append((backup, f"no job saves guest {vmid} any more"))
    steps, warnings = [], []
    for backup, reason in changes:
        step = _step(want, guest, backup, reason)
        if builder.backoff_hold(action_id(step.action)) is None:
            steps.append(step)
        if (failure := history.failures.get(action_id(step.action))) and not backup.is_protected:
            other = f"Take guest {backup.vmid} out of the job, or protect this backup in PVE."
            warnings.append(
                f"The restored backup {backup.volume} is not protected, so a job may delete it."
                f" PVE says: {failure.message.rstrip('.')}."
                f" {refusals.remedy(failure.message, backup.storage, other)}"
            )
    return Proposal(steps=tuple(steps), warnings=tuple(warnings))


def _step(
    want: DesiredGuest, guest: ObservedGuest, backup: Archive, reason: str
) -> ProposedAction:
    """Return the action that protects a backup, or ends the protection that it has."""
    step = proven_backup.protection_step(
        want, guest, config_of(guest), backup, protected=not backup.is_protected
    )
    return replace(step, reason=reason)


def _may_be_saved(builder: PlanBuilder, vmid: VmId) -> bool:
    """Return whether a job may apply its retention to a VMID. It does so after each backup."""
    old, jobs = builder.inputs.observed.guests.get(vmid), foreign_jobs.enabled_jobs(builder)
    if old is None:
        return False
    return isinstance(jobs, Unknown) or any(job.selects(vmid, old.pool) for job in jobs)
