"""Make one last backup of a replaced or removed guest, without deleting older ones.

It is made at the next scheduled time, not at once. A backup locks its guest, and a replacement is
most often undone in its first minutes. A removed guest that runs gets daily backups until somebody
decides about it.
"""

from dataclasses import replace
from datetime import datetime
from itertools import pairwise

from qlop.features.backups.plan import (
    backup_jobs,
    backups,
    daily_backups,
    job_guests,
    job_retention,
    sending,
)
from qlop.model.action.action import BackUpGuest
from qlop.model.archives import archives, backup_job
from qlop.model.archives.backup_job import policy_of_job
from qlop.model.archives.retention import Kept, RetentionPolicy
from qlop.model.desired import pruning
from qlop.model.desired.site_policy import Prune
from qlop.model.features.backups import BackupMode
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, ReplicaId, StorageId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import schedule_times
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.data.backup_jobs import jobs_by_guest, own_jobs
from qlop.rules.dead_node import moved_guest
from qlop.rules.lost_answers import SKEW
from qlop.rules.ownership.lineage import was_used
from qlop.rules.ownership.marks import config_of

NOTE = "Last backup of "
"""The notes of the backup begin with this."""

_KEPT = frozenset({Hold.ORPHANED, Hold.PROTECTED, Hold.TOMBSTONED, Hold.BACKUP_NEEDED})
"""The holds of a guest on which nothing else is being done."""

_POWER_TASKS = frozenset({"qmstart", "qmstop", "qmshutdown", "vzstart", "vzstop", "vzshutdown"})


def plan_last_backups(builder: PlanBuilder) -> None:
    """Add the last backup of each guest that is kept after its end."""
    for name in sorted(builder.orphans - builder.unplanned):
        found = builder.verdicts.get(name)
        if found is None or found.vmid is None or not isinstance(found.verdict, Held):
            continue
        guest, held = builder.inputs.observed.guests.get(found.vmid), found.verdict
        if guest is None or held.reason not in _KEPT:
            continue  # The verdict of an action in flight may name a guest that does not exist.
        with builder.planning(name):
            replica = builder.replicas.get(guest.vmid)
            if replica is None:
                continue
            proposal = Proposal()
            if guest.power is Power.STOPPED and job_guests.is_out_of_use(builder, guest.vmid):
                proposal = _last_backup(builder, name, replica, guest)
            elif held.is_stuck:
                proposal = _daily_backup(builder, name, replica, guest)
            if proposal.steps:
                builder.add_actions(name, guest.vmid, replica, replace(proposal, held=held))
            elif proposal.held is not None:
                builder.warn(name, f"{proposal.held.message} {proposal.held.remedy}".rstrip())


def _daily_backup(
    builder: PlanBuilder, name: GuestName, replica: ReplicaId, guest: ObservedGuest
) -> Proposal:
    """Return the backup of a removed guest that is still in use, unless a job of qlop makes it."""
    inputs = builder.inputs
    policy = _policy(builder, replica, guest)
    if policy is None or guest.vmid in jobs_by_guest(builder):
        return Proposal()
    builder.ask(Questions(archives=True, objects=frozenset({SubjectKind.BACKUP_JOB})))
    storage = StorageId(policy.place)
    schedule = policy.schedule(inputs.desired.cluster.policy.timezone)
    if following := schedule_times.next_due(schedule, inputs.cluster_now):
        builder.replan_at(following - inputs.cluster_ahead)
    due = schedule_times.last_due(schedule, inputs.cluster_now)
    listed = job_retention.archives_of(inputs.observed, guest.vmid, storage)
    if due is None or not isinstance(listed, Known) or backups.has_one(builder, listed.value, due):
        return Proposal()
    if daily_backups.is_enough(builder, listed.value, schedule, due):
        return Proposal()
    if why := daily_backups.why_waiting(builder, guest, storage, schedule):
        return Proposal.hold(Hold.ORPHANED, why)
    if backups.is_node_busy(builder, guest):
        return Proposal()
    action = BackUpGuest(
        **on_guest(name, guest),
        storage=storage,
        mode=BackupMode.SNAPSHOT,
        notes=archives.daily_notes(inputs.desired.cluster.name),
        due=f"{due:%Y-%m-%dT%H:%MZ}",
    )
    step = ProposedAction(
        action=action,
        reason="the guest has no manifest, but still runs",
        impact=Impact.HOT,
        precondition=precondition_of(config_of(guest), Power.RUNNING),
    )
    return sending.attempt(builder, guest, step)


def _last_backup(
    builder: PlanBuilder, name: GuestName, replica: ReplicaId, guest: ObservedGuest
) -> Proposal:
    inputs, policy = builder.inputs, _policy(builder, replica, guest)
    if policy is None or moved_guest.start_hold(builder, guest):
        return Proposal()
    builder.ask(Questions(archives=True, objects=frozenset({SubjectKind.BACKUP_JOB})))
    storage, site = StorageId(policy.place), inputs.desired.cluster.policy
    mode = pruning.mode_of(inputs.desired, replica)
    listed = job_retention.archives_of(inputs.observed, guest.vmid, storage)
    tombstone = inputs.history.tombstones.get(guest.vmid)
    # A deletion requires a backup from after the tombstone.
    awaits_tombstone = tombstone is None and mode is Prune.DESTROY
    is_kept_for_now = builder.orders.undeleted.get(replica) or _is_protected(guest)
    if not isinstance(listed, Known) or (awaits_tombstone and not is_kept_for_now):
        return Proposal()
    generations = builder.ownership.generations.get(replica)
    if tombstone is None and generations is not None and not was_used(guest, generations.lineage):
        return Proposal()  # The guest of a cancelled replacement has no data of its own.
    ends = [tombstone.at + SKEW] if tombstone is not None else []
    ends += [*_power_changes(builder, guest), *_turn_ends(builder, replica, guest)]
    past = [one for one in listed.value if not inputs.is_future(one.taken_at)]
    newest = next((one for one in reversed(past) if one.is_usable), None)
    is_last = newest is not None and (tombstone is not None or newest.notes.startswith(NOTE))
    if newest is not None and is_last and all(newest.taken_at > end for end in ends):
        return Proposal()
    schedule, now = policy.schedule(site.timezone), inputs.cluster_now
    following = schedule_times.next_due(schedule, now)
    if following is not None:
        builder.replan_at(following - inputs.cluster_ahead)
    due, known = schedule_times.last_due(schedule, now), inputs.history.last_known.get(guest.vmid)
    ends += [
        at for one in (name, known and known.name) if (at := builder.shut_down.get(one or ""))
    ]
    if due is None or any(due <= end for end in ends) or backups.is_node_busy(builder, guest):
        return Proposal()
    action = BackUpGuest(
        **on_guest(name, guest),
        storage=storage,
        mode=BackupMode.SNAPSHOT,
        notes=NOTE + archives.notes_template(inputs.desired.cluster.name),
        due=f"{due:%Y-%m-%dT%H:%MZ}",
    )
    step = ProposedAction(
        action=action,
        reason="the guest is no longer in use, and this is its last backup",
        impact=Impact.NONE,
        precondition=precondition_of(config_of(guest), Power.STOPPED),
    )
    return sending.attempt(builder, guest, step, is_last=True)


def _is_protected(guest: ObservedGuest) -> bool:
    return config_of(guest).options.get("protection") == "1"


def _turn_ends(builder: PlanBuilder, replica: ReplicaId, guest: ObservedGuest) -> list[datetime]:
    """Return when other guests took over from this one."""
    found = builder.ownership.generations.get(replica)
    turns = pairwise(found.lineage if found is not None else ())
    return [after.since for turn, after in turns if turn.vmid == guest.vmid and after.since]


def _power_changes(builder: PlanBuilder, guest: ObservedGuest) -> list[datetime]:
    """Return when the guest was started or stopped, as far as PVE's task list still shows it."""
    return [
        task.ended_at or task.started_at
        for task in builder.inputs.observed.tasks
        if task.vmid == guest.vmid and task.verb in _POWER_TASKS
    ]


def _policy(
    builder: PlanBuilder, replica: ReplicaId, guest: ObservedGuest
) -> RetentionPolicy | None:
    """Return when and where a guest is backed up: by its manifest, its job or the journal."""
    service = builder.inputs.desired.services.get(replica[0])
    if service is not None and service.backup is not None:
        return (
            None if backup_jobs.why_not_as_declared(builder, service) else service.backup.retention
        )
    job = own_jobs(builder).get(backup_job.job_of(replica[0]).object_id)
    if job is not None:
        return policy_of_job(job)
    note = builder.inputs.history.retentions.get(Kept.BACKUP.of(guest.vmid))
    return note.policy if note is not None and service is None else None
