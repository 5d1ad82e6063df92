"""Keep one backup job of PVE for each service that declares backups.

A retention that would delete existing backups sooner is written only after an approval. The rest
of the job does not wait for that.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from qlop.features.backups.plan import job_guests, job_retention
from qlop.features.backups.plan.retention.consent import Affected
from qlop.model.action.action_id import action_name
from qlop.model.archives import backup_job
from qlop.model.archives.archives import (
    Archives,
    PruneRequest,
    enabling,
    is_made_by_qlop,
    is_prune_refusal,
)
from qlop.model.archives.retention import Kept, Retention, RetentionApproved, RetentionPolicy
from qlop.model.cluster.cluster_object import (
    DesiredObject,
    ObservedObject,
    ObservedObjects,
    is_ours,
)
from qlop.model.desired.state import DesiredService, declared_job
from qlop.model.features.backups import BackupPolicy
from qlop.model.ids import ObjectId, ServiceName, StorageId, VmId
from qlop.model.plan.plan import Plan
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Reading, Unknown
from qlop.model.subject import SubjectKind
from qlop.model.times.schedule import pve_calendar_event
from qlop.model.times.zones import is_same_time
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import PlanFacts, once_per_plan
from qlop.rules.data.backup_jobs import jobs_by_guest, known_jobs, own_jobs
from qlop.rules.data.disk_data import DiskData

_RETENTION_OPTIONS = {backup_job.PRUNE, backup_job.SCHEDULE, backup_job.STORAGE, backup_job.VMIDS}


@value_class
class NextStep:
    """What is written to a job now.

    ``affected`` are the backups that it deletes sooner. ``until_then`` is what the job does before.
    ``following`` is the step after this one, if that needs an approval.
    """

    options: Mapping[str, str]
    affected: Sequence[Affected] = ()
    until_then: str = ""
    following: NextStep | None = None


def wanted_jobs(builder: PlanBuilder) -> dict[ObjectId, DesiredObject]:
    """Return the jobs that should exist. A service without guests has no job yet."""
    services = [found for found in builder.inputs.desired.services.values() if found.backup]
    if not services:
        return {}
    # Also before a guest exists, so that `qlop plan` can predict its job.
    builder.ask(Questions(archives=True, objects=frozenset({SubjectKind.BACKUP_JOB})))
    listing = builder.inputs.observed.objects.get(SubjectKind.BACKUP_JOB)
    found = {}
    for service in sorted(services, key=lambda service: service.name):
        job = backup_job.job_of(service.name)
        have = _job(listing, job.object_id)
        if have is None and lacking(builder, service.backup):
            continue  # Then qlop makes each backup itself.
        vmids = job_guests.in_use(builder, service, have)
        declared = declared_job(service, builder.inputs.desired.cluster.name, vmids)
        if declared is not None and (vmids or job.object_id in own_jobs(builder)):
            found[job.object_id] = declared
    return found


def lacking(builder: PlanBuilder, policy: BackupPolicy | None) -> str:
    """Return the privilege that the token lacks for the job of these backups, or empty text."""
    listing = builder.inputs.observed.objects.get(SubjectKind.BACKUP_JOB)
    return listing.lacking_for(policy.storage) if listing and policy else ""


def is_made_by_qlop_itself(
    builder: PlanBuilder, service: DesiredService, vmid: VmId, plan: Plan | None = None
) -> bool:
    """Return whether qlop makes the backups of a guest, because the job of its service does not.

    qlop waits only for the first attempt to write the job. A ``plan`` replaces the verdicts of ``builder``.
    """
    listing = builder.inputs.observed.objects.get(SubjectKind.BACKUP_JOB)
    name, policy = backup_job.job_of(service.name).object_id, service.backup
    if policy is None or listing is None or _saves(builder, _job(listing, name), policy, vmid):
        return False
    if lacking(builder, policy):
        return True
    if not isinstance(listing.found, Known) or why_not_as_declared(builder, service):
        return False  # The job may exist, or nobody can make these backups. Its hold says so.
    found = (plan or builder).object_verdicts.get(name)
    held = found.verdict if found is not None else None
    is_held = isinstance(held, Held) and held.reason is not Hold.IN_FLIGHT
    return is_held or name in tried_in_vain(builder)


def _saves(
    builder: PlanBuilder, job: ObservedObject | None, policy: BackupPolicy, vmid: VmId
) -> bool:
    """Return whether a job has a guest, runs on its node, and has a storage there."""
    if job is None or not backup_job.backs_up(job, vmid):
        return False
    guest, jobs = builder.inputs.observed.guests.get(vmid), known_jobs(builder)
    if guest is None or not isinstance(jobs, Known):
        return True
    if job.options.get(backup_job.STORAGE) == policy.storage:
        return job.options.get(backup_job.NODE, guest.node) == guest.node
    return any(one.job.found == job for one in jobs.value.covering(vmid, guest.node, guest.pool))


@once_per_plan
def tried_in_vain(facts: PlanFacts) -> frozenset[str]:
    """Return the subjects with an action that has failed, or that could not be sent."""
    history = facts.inputs.history
    return frozenset(action_name(one).subject for one in (*history.failures, *history.unsent))


def _job(listing: ObservedObjects | None, name: ObjectId) -> ObservedObject | None:
    if listing is None or not isinstance(listing.found, Known):
        return None
    return listing.found.value.get(name)


def why_not_as_declared(builder: PlanBuilder, service: DesiredService) -> Held | None:
    """Return why the backups of a service can't be made as declared, None if they can."""
    policy = service.backup
    assert policy is not None, "only services with backups have a job"
    stores = [
        store
        for (name, _), store in builder.inputs.observed.storages.items()
        if name == policy.storage
    ]
    if not stores and policy.storage in builder.inputs.observed.disabled:
        return Held(
            reason=Hold.NO_STORAGE,
            message=f"Storage {policy.storage} is disabled, so {service.name} is not backed up now.",
            remedy=enabling([policy.storage]),
            is_intended=True,  # The state of the backups needs a person when one is overdue.
        )
    if not stores:
        return Held(
            reason=Hold.NO_STORAGE,
            message=f"Storage {policy.storage} was not found, so {service.name} is not backed up.",
            remedy="Add the storage in PVE, or write another one in backup.storage. If it exists,"
            " the token lacks Datastore.Audit on it.",
        )
    if not any("backup" in store.content for store in stores):
        return Held(
            reason=Hold.NO_STORAGE,
            message=f"Storage {policy.storage} does not accept backups.",
            remedy=f"Add the content type: `pvesm set {policy.storage} --content"
            f" {stores[0].content_setting('backup')}`.",
        )
    return encryption_hold(policy, builder.inputs.observed.archives) if policy.encrypted else None


def encryption_hold(policy: BackupPolicy, archives: Archives | None) -> Held | None:
    """Return a hold unless the storage of a policy is known to encrypt backups."""
    encrypting = archives.encrypting if archives is not None else Unknown("not read yet")
    if not isinstance(encrypting, Known):
        why = encrypting.reason if isinstance(encrypting, Unknown) else "not known"
        return Held(
            reason=Hold.OBSERVATION_INCOMPLETE,
            message=f"qlop can't check whether storage {policy.storage} encrypts backups: {why}.",
            remedy="Check that an API endpoint answers.",
        )
    if policy.storage in encrypting.value:
        return None
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"Storage {policy.storage} does not encrypt backups, and the manifest requires it"
        " (backup.encrypted: true).",
        remedy="Use a Proxmox Backup Server with an encryption key: Datacenter > Storage > Edit >"
        " Encryption. Or remove encrypted from the manifest.",
    )


def prune_hold(builder: PlanBuilder, policy: BackupPolicy) -> Held | None:
    """Return why old backups can't be deleted: the storage refuses it, or that is not known yet."""
    asked = None if policy.keep.keeps_everything else prune_previews(builder).get(policy.storage)
    if asked is None:
        return None
    builder.ask(Questions(archives=True, previews=frozenset({asked})))
    answer = builder.inputs.observed.pruned.get(asked, Unknown("not read yet"))
    if not isinstance(answer, Unknown):
        return None
    refusal = refusal_to_prune(policy.storage, answer)
    return refusal or job_retention.unread_hold(policy.storage, answer.reason)


def next_step(
    builder: PlanBuilder,
    service: DesiredService,
    options: Mapping[str, str],
    have: ObservedObject | None,
) -> NextStep | Held:
    """Return the options to write now. Without options, the job is as declared."""
    assert service.backup is not None, "only services with backups have a job"
    wanted, old = service.backup.retention, have.options if have is not None else {}
    vmids = backup_job.vmids_in(
        ObservedObject(subject=backup_job.job_of(service.name), options=options)
    )
    if backup_job.DUMPDIR in old:
        return _folder_hold(service.name, old[backup_job.DUMPDIR], service.backup.storage)
    if not vmids:  # PVE does not accept a job without guests.
        return NextStep(options=_differing({backup_job.ENABLED: "0"}, old))
    options = _compared(builder, service, options, old)
    keep_all = replace(wanted, keep=Retention())
    refusal = prune_hold(builder, service.backup)
    if refusal is not None and (
        refusal.reason is Hold.DENIED or old.get(backup_job.PRUNE) == backup_job.KEEP_ALL
    ):
        rest = _differing(_with_policy(options, keep_all), old)
        return NextStep(options=rest) if rest else refusal
    is_new = have is None and vmids.isdisjoint(jobs_by_guest(builder))
    if not wanted.keep.keeps_everything and _has_backups_at_risk(builder, service, vmids):
        return NextStep(options=_differing(_with_policy(options, keep_all), old))
    differing, affected = _differing(options, old), job_retention.affected(builder, vmids, wanted)
    if is_new:  # A new job deletes nothing.
        following = _shortening(options, keep_all, affected)
        return NextStep(options=_with_policy(options, keep_all), following=following)
    if affected == []:
        if not differing.keys() & _RETENTION_OPTIONS:
            _remember(builder, service, vmids, wanted)
        return NextStep(options=differing)
    approved = job_retention.until_approved(builder, vmids, wanted)
    if rest := _differing(_with_policy(options, approved), old):
        return NextStep(options=rest, following=_shortening(options, approved, affected))
    if isinstance(affected, Held):
        return affected
    return NextStep(options=differing, affected=affected, until_then=approved.effect("backup"))


def _shortening(
    options: Mapping[str, str], first: RetentionPolicy, affected: Sequence[Affected] | Held
) -> NextStep | None:
    """Return the step from the policy ``first`` to ``options``, if it deletes backups sooner."""
    if isinstance(affected, Held) or not affected:
        return None
    differing = _differing(options, _with_policy(options, first))
    return NextStep(options=differing, affected=affected, until_then=first.effect("backup"))


def _compared(
    builder: PlanBuilder,
    service: DesiredService,
    declared: Mapping[str, str],
    old: Mapping[str, str],
) -> Mapping[str, str]:
    """Return the options that a job must have. An empty one is deleted."""
    options = {**declared, **{key: "" for key in backup_job.UNWANTED if key in old}}
    if old.get(backup_job.REMOVE) == "0":  # PVE refuses a backup above the limit then.
        options[backup_job.REMOVE] = ""
    if backup_job.LOCK_WAIT in old or lacking(builder, service.backup):
        options.pop(backup_job.LOCK_WAIT, None)
    return options


def _folder_hold(service: ServiceName, folder: str, storage: StorageId) -> Held:
    """Return the hold of a job with ``dumpdir``, which only root may edit."""
    job = backup_job.pve_id(backup_job.job_of(service))
    return Held(
        reason=Hold.DENIED,
        message=f"Job {job} writes to the folder {folder} instead of storage {storage}. Only root"
        " may change such a job.",
        remedy=f"Run on a node: `pvesh set /cluster/backup/{job} --delete dumpdir --storage"
        f" {storage}`.",
    )


def _has_backups_at_risk(
    builder: PlanBuilder, service: DesiredService, vmids: frozenset[VmId]
) -> bool:
    """Return whether the job could delete the last backup of a disk. PVE prunes by time alone.

    qlop does not follow the disks of a guest in doubt, and its backups lack the owner mark.
    """
    for guest in map(builder.inputs.observed.guests.get, vmids - builder.replicas.keys()):
        if guest and isinstance(guest.config, Known) and guest.config.value.hardware_id:
            return True
    for name in service.guests:
        want = builder.inputs.desired.guests[name]
        if guest := builder.ownership.owned.get(want.replica):
            found = DiskData(builder, want).last_backups(guest)
            if found.unprotected or found.unreadable:
                return True
    return False


def _differing(options: Mapping[str, str], old: Mapping[str, str]) -> Mapping[str, str]:
    keys = {key for key, value in options.items() if old.get(key) != value}
    if backup_job.NOTES in keys:
        keys.add(backup_job.STORAGE)  # PVE requires both.
    return {key: value for key, value in options.items() if key in keys}


def _with_policy(options: Mapping[str, str], policy: RetentionPolicy) -> Mapping[str, str]:
    """Return the options of a job with another retention and schedule."""
    schedule = pve_calendar_event(policy.schedule("UTC").cron)
    return {**options, backup_job.PRUNE: policy.keep.pve_text(), backup_job.SCHEDULE: schedule}


def _remember(
    builder: PlanBuilder, service: DesiredService, vmids: frozenset[VmId], policy: RetentionPolicy
) -> None:
    """Record the retention of a job, for the time when a guest or the job is deleted."""
    known = builder.inputs.history.retentions
    keys = (Kept.BACKUP.of(vmid) for vmid in sorted(vmids))
    new = tuple(key for key in keys if key not in known or known[key].policy != policy)
    if new:
        name = backup_job.job_of(service.name).object_id
        builder.journal_notes.append(
            RetentionApproved(
                at=builder.inputs.now, service=service.name, name=name, keys=new, policy=policy
            )
        )


def note(builder: PlanBuilder, service: DesiredService) -> str:
    """Return remarks about a job that is as declared: other times than expected, other jobs."""
    job = own_jobs(builder).get(backup_job.job_of(service.name).object_id)
    notes = _zone_note(builder, service), _double_note(builder, service), _options_note(job)
    return "; ".join(filter(None, notes))


def _zone_note(builder: PlanBuilder, service: DesiredService) -> str:
    archives, policy = builder.inputs.observed.archives, service.backup
    if archives is None or policy is None:
        return ""
    zone, now = policy.schedule.zone, builder.inputs.cluster_now
    others = sorted(
        {found for found in archives.zones.values() if not is_same_time(found, zone, now)}
    )
    if not others:
        return ""
    nodes = ", ".join(sorted(node for node, found in archives.zones.items() if found in others))
    return (
        f"backups start at {policy.schedule.text} in the time zone of the nodes ({nodes}:"
        f" {', '.join(others)}), not of the site ({zone}). Correct policy.timezone in the"
        " Cluster document, or run `timedatectl set-timezone` on the nodes"
    )


def _double_note(builder: PlanBuilder, service: DesiredService) -> str:
    """Return which other jobs back up the same guests, for example a copy made by hand."""
    jobs = known_jobs(builder)
    others = {
        one.job.id
        for guest in builder.guests_by_service.get(service.name, ())
        if isinstance(jobs, Known)
        for one in jobs.value.covering(guest.vmid, guest.node, guest.pool)
        if not is_ours(one.job.found, builder.cluster_names)
    }
    return f"also backed up by {', '.join(sorted(others))} in PVE" if others else ""


def _options_note(job: ObservedObject | None) -> str:
    found = [key for key in backup_job.LEFT_TO_PEOPLE if job is not None and key in job.options]
    why = "which can make backups fail or leave files out"
    return f"qlop keeps {', '.join(found)} of this job, {why}" if found else ""


# Find out whether a Proxmox Backup Server lets PVE delete backups.
#
# Its manual recommends to deny that. Only a preview of the pruning shows it, and only for a guest
# with a backup (``prune_backups`` in PVE/Storage/PBSPlugin.pm).


@once_per_plan
def prune_previews(facts: PlanFacts) -> Mapping[StorageId, PruneRequest]:
    """Return one preview for each backup server with a backup of a managed guest."""
    observed, managed, names = facts.inputs.observed, facts.replicas, facts.cluster_names
    servers = {store.storage for store in observed.storages.values() if store.plugin == "pbs"}
    lists = observed.archives.on_storage if observed.archives is not None else {}
    found = {}
    for storage in servers:
        listed = lists.get(storage)
        own = listed.value.items() if isinstance(listed, Known) else ()
        backup = min(
            (backups[-1] for vmid, backups in own if backups and vmid in managed),
            key=lambda backup: (not is_made_by_qlop(backup, names), backup.vmid),
            default=None,
        )
        if backup is not None:
            found[storage] = PruneRequest(
                storage=storage, vmid=backup.vmid, kind=backup.kind, keep="keep-last=1"
            )
    return found


def refusal_to_prune(storage: StorageId, answer: Reading[tuple[str, ...]] | None) -> Held | None:
    """Return the hold if the answer to a preview is a refusal."""
    if not is_prune_refusal(answer):
        return None
    return Held(
        reason=Hold.DENIED,
        message=f"The Proxmox Backup Server of storage {storage} refuses to delete backups, so"
        " backup.keep is not applied. PVE does not say why. Its user lacks Datastore.Prune, or"
        " its datastore is in maintenance mode. In that mode, new backups fail too.",
        remedy="If the datastore is in maintenance mode, end that on the backup server. Otherwise"
        " give the user of the storage the role DatastorePowerUser there. Or add a prune job there,"
        " and remove backup.keep from the manifest.",
    )
