"""Make the backups of a guest, and delete old ones, while no job of PVE does.

If a job has missed a guest, only that backup is made.

Only backups that qlop made are deleted, and never the newest usable one. Schedule and retention
are those that were approved last (``own_retention``).
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import datetime

from qlop.features.backups.plan import (
    backup_jobs,
    backup_mode,
    daily_backups,
    first_run,
    job_retention,
    missed_job,
    paused_container,
    refusals,
    sending,
)
from qlop.model.action import expect
from qlop.model.action.action import BackUpGuest, DeleteBackup
from qlop.model.archives import archives
from qlop.model.archives.archives import Archive
from qlop.model.archives.retention import Kept, Retention, approved_policy, kept
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import BackupMode, BackupPolicy
from qlop.model.guest.impact import Impact
from qlop.model.ids import NodeName, StorageId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.orders.orders import Restore
from qlop.model.plan.plan import ProposedAction
from qlop.model.reading import Known
from qlop.model.times.local_time import local_text
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import schedule_times
from qlop.rules.builder.capacity import storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import PlanFacts, once_per_plan
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.data import judged_backup
from qlop.rules.data.disk_data import DiskData
from qlop.rules.lost_answers import SKEW
from qlop.rules.new_vmid import exposed_backups
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.preconditions import suspend


def plan_backups(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return the backup that is due, or else the deletion of old backups.

    A backup does not wait for the list of the others. Only deletions need that.
    """
    service = builder.inputs.desired.services[want.service]
    policy = service.backup
    if policy is None:
        return Proposal()
    if not backup_jobs.is_made_by_qlop_itself(builder, service, guest.vmid):
        missed = _missed_backup(builder, want, guest, have, policy)
        if policy.mode is not BackupMode.STOP:
            return missed
        warnings = backup_mode.stop_warnings(guest, builder.capacity.for_failures)
        return replace(missed, warnings=(*missed.warnings, *warnings))
    held = backup_jobs.why_not_as_declared(builder, service)
    listed = job_retention.archives_of(builder.inputs.observed, guest.vmid, policy.storage)
    if held is not None or not (isinstance(listed, Known) or _is_mounted(builder, guest, policy)):
        # `qlop backups` shows storages that do not answer, or are disabled.
        return Proposal(held=None if held and held.is_intended else held)
    now, retentions = builder.inputs.cluster_now, builder.inputs.history.retentions
    approved = approved_policy(retentions, Kept.BACKUP.of(guest.vmid), policy.retention)
    mode = backup_mode.own_mode(
        builder, service, policy, may_ask=bool(backup_jobs.lacking(builder, policy))
    )
    policy = replace(policy, mode=mode, schedule=approved.follow(policy.schedule))
    following = schedule_times.next_due(policy.schedule, now)
    if following is not None:
        builder.replan_at(following - builder.inputs.cluster_ahead)
    due = schedule_times.last_due(policy.schedule, now)
    if due is not None and is_due(builder, guest, policy, due):
        if suspension := suspend.hold_of_guest(builder.orders, want, (guest.node,)):
            return _while_suspended(builder, want, guest, policy, due, suspension=suspension)
        is_again = _without_key(builder, guest, policy, due) is not None
        if mode is BackupMode.STOP and (
            is_again or backup_mode.stop_warnings(guest, builder.capacity)
        ):
            policy = replace(policy, mode=BackupMode.SNAPSHOT)
        step = _backup(builder, want, guest, have, policy, due)
        proposal = sending.attempt(builder, guest, step, scheduled=service.backup)
        if not paused_container.is_on_time(builder.inputs.observed, guest, due, now):
            proposal = sending.ask_before_pause(builder, want, proposal)
        return Proposal() if proposal.steps and is_node_busy(builder, guest) else proposal
    if refusal := backup_jobs.prune_hold(builder, policy):
        if refusal.reason is Hold.DENIED:
            return Proposal(warnings=(f"{refusal.message} {refusal.remedy}",))
        return Proposal()
    deletions = _deletions(builder, want, guest, have, policy, approved.keep)
    return _pausing_locked(builder, deletions)


def _while_suspended(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    policy: BackupPolicy,
    due: datetime,
    *,
    suspension: Held,
) -> Proposal:
    """Return the daily backup of a suspended guest, or why it waits."""
    if why := daily_backups.why_waiting(builder, guest, policy.storage, policy.schedule):
        return Proposal(held=replace(suspension, message=f"{suspension.message} {why}"))
    if is_node_busy(builder, guest):
        return Proposal()
    policy = replace(policy, mode=BackupMode.SNAPSHOT)
    step = _backup(builder, want, guest, config_of(guest), policy, due, is_daily=True)
    return sending.attempt(builder, guest, step)


def is_due(
    builder: PlanBuilder, guest: ObservedGuest, policy: BackupPolicy, due: datetime
) -> bool:
    """Return whether qlop owes a guest the backup for a scheduled time."""
    listed = job_retention.archives_of(builder.inputs.observed, guest.vmid, policy.storage)
    if isinstance(listed, Known) and has_one(builder, listed.value, due):
        return False
    return not first_run.is_before_schedule(builder, guest, policy, due)


def _pausing_locked(builder: PlanBuilder, deletions: Iterable[ProposedAction]) -> Proposal:
    """Return the deletions, without those that pause because the backup server had a lock.

    Such a lock ends by itself, and is no reason to hold the guest.
    """
    steps: list[ProposedAction] = []
    warnings: tuple[str, ...] = ()
    for deletion in deletions:
        was_locked = refusals.LOCKED.search(refusals.last_error(builder, deletion))
        if was_locked:
            warnings = (f"An old backup is not deleted yet. {refusals.WHILE_LOCKED}",)
            if refusals.is_paused(builder, deletion):
                continue
        steps.append(deletion)
    return Proposal(steps=tuple(steps), warnings=warnings)


def has_one(builder: PlanBuilder, backups: Iterable[Archive], due: datetime) -> bool:
    """Return whether a usable backup was made at or after a scheduled time."""
    return any(
        backup.is_usable and backup.taken_at >= due - SKEW
        for backup in backups
        if not builder.inputs.is_future(backup.taken_at)
    )


def _without_key(
    builder: PlanBuilder, guest: ObservedGuest, policy: BackupPolicy, due: datetime
) -> Archive | None:
    """Return the last backup since a scheduled time that its storage can't decrypt."""
    listed = job_retention.archives_of(builder.inputs.observed, guest.vmid, policy.storage)
    found = reversed(listed.value) if isinstance(listed, Known) else ()
    return next((one for one in found if one.lacks_key and one.taken_at >= due - SKEW), None)


def _missed_backup(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    policy: BackupPolicy,
) -> Proposal:
    """Return the backup that the job of PVE has missed. The job's next run applies the retention.

    The guest keeps running, because nobody expects an interruption at this time.
    """
    service = builder.inputs.desired.services[want.service]
    run = missed_job.finished_run(builder, service, guest)
    if run is None:
        return Proposal()
    schedule, due = run
    listed = job_retention.archives_of(builder.inputs.observed, guest.vmid, policy.storage)
    if (
        not isinstance(listed, Known)
        or has_one(builder, listed.value, due)
        or is_node_busy(builder, guest)
        or not _is_mounted(builder, guest, policy)
        or backup_jobs.why_not_as_declared(builder, service) is not None
    ):
        return Proposal()
    if not missed_job.leaves_room(builder, guest, policy.storage, due):
        why = f"storage {policy.storage} has no room for it and for the job's next one"
        return Proposal(warnings=(f"The backup that the job has missed is not made up: {why}.",))
    policy = replace(policy, mode=BackupMode.SNAPSHOT, schedule=schedule)
    if suspension := suspend.hold_of_guest(builder.orders, want, (guest.node,)):
        return _while_suspended(builder, want, guest, policy, due, suspension=suspension)
    step = _backup(builder, want, guest, have, policy, due, is_missed=True)
    return sending.ask_before_pause(builder, want, sending.attempt(builder, guest, step))


def _is_mounted(builder: PlanBuilder, guest: ObservedGuest, policy: BackupPolicy) -> bool:
    """Return whether the storage can take a backup. If its list has failed, the journal knows the last one."""
    observed = builder.inputs.observed
    was_asked = observed.archives is not None and policy.storage in observed.archives.on_storage
    return was_asked and storage_on(observed, policy.storage, guest.node) is not None


def is_node_busy(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether PVE is making a backup on the node of a guest.

    Another backup would wait in PVE, and qlop could not start or heal its guest meanwhile.
    """
    return guest.node in _nodes_backing_up(builder)


@once_per_plan
def _nodes_backing_up(facts: PlanFacts) -> frozenset[NodeName]:
    tasks = facts.inputs.observed.tasks
    return frozenset(one.node for one in tasks if one.verb == "vzdump" and not one.exit_status)


def _backup(  # noqa: PLR0917 - the parameters of every rule, and two more
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    policy: BackupPolicy,
    due: datetime,
    *,
    is_missed: bool = False,
    is_daily: bool = False,
) -> ProposedAction:
    at, run = local_text(due, policy.schedule.zone), f"{due:%Y-%m-%dT%H:%MZ}"
    reason = f"there is no backup since {at} ({policy.schedule.text})"
    if lost := _without_key(builder, guest, policy, due):
        run += f"+{lost.key[:11]}"  # One more backup for each lost key, and no endless series.
        reason = f"its backup can't be restored: {archives.no_key_text(lost.storage, lost.key)}"
    elif is_missed:
        reason = f"the backup job of PVE has missed the guest at {at}"
    notes_for = archives.daily_notes if is_daily else archives.notes_template
    action = BackUpGuest(
        **on_guest(want.name, guest),
        storage=policy.storage,
        mode=policy.mode,
        notes=notes_for(builder.inputs.desired.cluster.name),
        due=run,
    )
    return ProposedAction(
        action=action,
        reason=reason,
        impact=Impact.DOWNTIME if policy.mode is BackupMode.STOP else Impact.HOT,
        precondition=precondition_of(have),
        expects={} if lost or is_missed else expect.SCHEDULED.of("1"),
    )


def deletable(
    builder: PlanBuilder, guest: ObservedGuest, storage: StorageId
) -> Mapping[datetime, Archive] | None:
    """Return the backups to which qlop applies a retention, None if they can't be listed."""
    listed = job_retention.archives_of(builder.inputs.observed, guest.vmid, storage)
    if not isinstance(listed, Known):
        return None
    left_at = exposed_backups.left_at(builder).get(guest.vmid)
    own: dict[datetime, Archive] = {}
    for backup in listed.value:
        if backup.is_protected:
            continue
        if not archives.is_made_by_qlop(backup, builder.cluster_names):
            continue
        if not judged_backup.record(builder, guest.vmid, backup).is_restorable:
            continue
        if builder.inputs.is_future(backup.taken_at):
            continue
        if left_at is not None and backup.taken_at <= left_at:
            continue  # It belongs to the service that had the VMID before.
        own[backup.taken_at] = backup
    return own


def _deletions(  # noqa: PLR0917 - the parameters of every rule, and two more
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    policy: BackupPolicy,
    approved: Retention,
) -> tuple[ProposedAction, ...]:
    """Return the deletion of the backups that neither the manifest nor ``approved`` keeps.

    The backup of an ordered swap stays. Nothing goes while the last backup of a disk is at risk.
    """
    known = builder.inputs.history.last_known.get(guest.vmid)
    if known is not None and known.disks.cuts:
        return ()
    if DiskData(builder, want).last_backups(guest).until:
        return ()
    own = deletable(builder, guest, policy.storage)
    if not own:
        return ()
    newest = max(own)
    in_use_since = _in_use_since(guest)
    if in_use_since is not None and newest < in_use_since:
        return ()  # After an undo, the newest backup is from a time in which it was not in use.

    zone = policy.schedule.zone
    kept_times = kept(own, policy.keep, zone) | kept(own, approved, zone) | {newest}
    volume_for_swap = _volume_for_swap(builder, want, guest)
    deletions: list[ProposedAction] = []
    for taken_at, backup in sorted(own.items()):
        if taken_at in kept_times or backup.volume == volume_for_swap:
            continue
        action = DeleteBackup(
            **on_guest(want.name, guest), volume=backup.volume, holder=backup.node
        )
        deletion = ProposedAction(
            action=action,
            reason=f"the manifest keeps {policy.keep.text()}",
            impact=Impact.NONE,
            precondition=precondition_of(have),
        )
        deletions.append(deletion)
    return tuple(deletions)


def _in_use_since(guest: ObservedGuest) -> datetime | None:
    """Return when a guest last took the place of another one, None if its mark does not say."""
    turns = mark_of(guest).line
    if not turns:
        return None
    return turns[-1].since


def _volume_for_swap(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> str:
    """Return the backup that is ordered to replace a guest. Empty without such an order."""
    order = builder.orders.restores.get(want.replica)
    if isinstance(order, Restore) and order.replaces == guest.vmid:
        return order.volume
    return ""
