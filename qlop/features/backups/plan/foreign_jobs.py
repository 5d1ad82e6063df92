"""Report what else in PVE deletes backups that ``backup.keep`` keeps. qlop changes none of it.

These are the jobs of other people. Without a job of qlop, it is also the retention of the storage,
about which ``storage_question`` asks.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import reduce

from qlop.features.backups.plan import backup_jobs, backups, by_storage
from qlop.features.backups.plan.retention import rivals
from qlop.features.backups.plan.retention.rivals import Rival
from qlop.model.archives import backup_job
from qlop.model.archives.archives import Archive
from qlop.model.archives.retention import Retention
from qlop.model.cluster.cluster_object import is_ours
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import BackupPolicy
from qlop.model.ids import GuestName, ObjectId
from qlop.model.messages.text import names_text
from qlop.model.observed import job_coverage
from qlop.model.observed.job_coverage import Job, Jobs
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import NOT_READ, Known, Unknown
from qlop.model.times.schedule import cron_line
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold, held_in, merged
from qlop.rules.builder import schedule_times
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data.backup_jobs import known_jobs


@value_class
class Threat:
    """A retention in PVE (``keep``) that deletes promised backups of a guest.

    Without ``job``, it is the retention of the storage.
    """

    job: Job | None
    keep: Retention
    name: GuestName
    guest: ObservedGuest
    policy: BackupPolicy
    lost: Sequence[Archive] = ()
    """What the next backup would delete by the retention of the storage, if that needs an approval."""

    @property
    def subject(self) -> ObjectId:
        """Return the name for ``qlop explain``."""
        of_storage = backup_job.retention_of_storage(self.policy.storage)
        return (of_storage if self.job is None else self.job.found.subject).object_id

    @property
    def cause(self) -> str:
        """Return what deletes the backups, for a message."""
        storage = f"the retention of storage {self.policy.storage}"
        return storage if self.job is None else f"the backup job {self.job.id} of PVE"


@value_class
class Judgement:
    """What threatens the backups of one guest. ``doubt`` says what could not be checked."""

    threats: tuple[Threat, ...] = ()
    doubt: str = ""


def hold_deleting_jobs(builder: PlanBuilder) -> None:
    """Hold each job that deletes promised backups, with one command for all its guests."""
    found: dict[ObjectId, list[Threat]] = {}
    for judgement in judged(builder).values():
        for threat in judgement.threats:
            if threat.job is not None:
                found.setdefault(threat.subject, []).append(threat)
    for subject, threats in sorted(found.items()):
        before = builder.object_verdicts.get(subject)
        held = merged(_hold(threats), held_in(before.verdict) if before is not None else None)
        assert held is not None, "the first hold exists"
        builder.set_object_verdict(subject, held)


def judged(builder: PlanBuilder) -> Mapping[GuestName, Judgement]:
    """Return the judgement of each existing guest with declared backups."""
    desired = builder.inputs.desired
    services = [service for service in desired.services.values() if service.backup]
    if not services:
        return {}
    jobs = known_jobs(builder)
    wanted = (desired.guests[name] for service in services for name in service.guests)
    return {
        want.name: _judge(builder, jobs.value, want, guest)
        if isinstance(jobs, Known)
        else Judgement(doubt=f"the backup jobs of PVE could not be read: {jobs.reason}")
        for want in wanted
        if (guest := builder.ownership.owned.get(want.replica)) is not None
    }


def _judge(
    builder: PlanBuilder, jobs: Jobs, want: DesiredGuest, guest: ObservedGuest
) -> Judgement:
    inputs = builder.inputs
    service = inputs.desired.services[want.service]
    policy = service.backup
    assert policy is not None, "the service has backups"
    is_job = not backup_jobs.is_made_by_qlop_itself(builder, service, guest.vmid)
    found: list[tuple[Job | None, Rival]] = []
    doubt = ""
    for job, keep in _retentions(builder, jobs, guest, policy, is_job=is_job):
        if isinstance(keep, Unknown):
            what = f"the backup job {job.id}" if job is not None else f"storage {policy.storage}"
            doubt = f"the retention of {what} could not be read: {keep.reason}"
        elif job is None:
            rival = Rival(keep=keep.value, cron=policy.retention.cron, adds_backups=False)
            found.append((job, rival))
        else:
            cron = cron_line(job.found.options.get(backup_job.SCHEDULE, ""))
            found.append((job, Rival(keep=keep.value, cron=cron)))
    lost: Sequence[Archive] = ()
    if any(job is None and not rival.keep.keeps_everything for job, rival in found):
        lost = _lost_with_next_backup(builder, guest, policy)
    if not lost and all(rivals.includes(rival.keep, policy.keep) for _, rival in found):
        return Judgement(doubt=doubt)
    cutting = rivals.cutting(policy.retention, tuple(one for _, one in found), is_job=is_job)
    times = [
        backup.taken_at for backup in by_storage.unprotected(builder, guest, policy.storage) or ()
    ]
    threats = (
        Threat(job=job, keep=rival.keep, name=want.name, guest=guest, policy=policy, lost=lost)
        for job, rival in found
        if rival in cutting
        or (job is None and lost)
        or rivals.cuts_next(times, policy.keep, rival, policy.schedule.zone, inputs.cluster_now)
    )
    return Judgement(threats=tuple(threats), doubt=doubt)


def _lost_with_next_backup(
    builder: PlanBuilder, guest: ObservedGuest, policy: BackupPolicy
) -> Sequence[Archive]:
    """Return what the next backup would delete beyond a rotation. It may be overdue already."""
    now = builder.inputs.cluster_now
    due = schedule_times.last_due(policy.schedule, now)
    at = schedule_times.next_due(policy.schedule, now) or now
    if due is not None and backups.is_due(builder, guest, policy, due):
        at = now
    return by_storage.needing_approval(builder, guest, policy, at)


def _retentions(
    builder: PlanBuilder, jobs: Jobs, guest: ObservedGuest, policy: BackupPolicy, *, is_job: bool
) -> Iterator[tuple[Job | None, Known[Retention] | Unknown]]:
    """Yield the other retentions that apply to the declared backups of a guest, or may apply."""
    observed = builder.inputs.observed
    is_online = observed.is_online(
        guest.node
    )  # Otherwise it deletes nothing, and has no defaults.
    for one in jobs.covering(guest.vmid, guest.node, guest.pool):
        is_unknown = isinstance(one.keep, Unknown)
        is_here = one.storage == policy.storage or (one.storage is None and is_unknown)
        is_foreign = is_here and not is_ours(one.job.found, builder.cluster_names)
        if is_foreign and (is_online or not is_unknown):
            yield one.job, one.keep
    is_by_storage = not is_job and not by_storage.may_override(builder, policy.storage)
    if is_by_storage and is_online and (policy.storage, guest.node) in observed.storages:
        defaults = observed.job_defaults.get((guest.node, policy.storage), NOT_READ)
        if isinstance(defaults, Unknown):
            yield None, defaults
        elif defaults.value.removes and not by_storage.is_approved(
            builder, policy.storage, defaults.value.keep
        ):
            yield None, Known(defaults.value.keep)


def _hold(threats: Sequence[Threat]) -> Held:
    first = threats[0]
    keeps = sorted({one.policy.keep.pve_text() for one in threats})
    guests = names_text(sorted(one.name for one in threats))
    return Held(
        reason=Hold.BACKUPS_AT_RISK,
        message=f"{first.cause[0].upper()}{first.cause[1:]} deletes backups of {guests} that the"
        f" manifest keeps. After each backup to {first.policy.storage}, PVE applies"
        f" {first.keep.pve_text()} to all backups of the guest there. The manifest has"
        f" {' and '.join(keeps)}.",
        remedy=_remedy(threats),
    )


def _remedy(threats: Sequence[Threat]) -> str:
    job = threats[0].job
    assert job is not None, "the retention of a storage has its own question"
    if command := job_coverage.remove_command(job, [one.guest.vmid for one in threats]):
        return f"Take the guests of qlop out of this job. Run on a node: `{command}`."
    command = job_coverage.keep_command(job, _enough(threats))
    return f"Let this job for pool {job.pool} keep more. Run on a node: `{command}`."


def _enough(threats: Sequence[Threat]) -> Retention:
    """Return a retention that keeps what the job and all manifests keep."""
    keeps = {one.policy.keep for one in threats}
    more = reduce(Retention.at_least, {one.keep for one in threats} | keeps)
    # Days can stand in for weeks, which would displace the monthly backups.
    in_days = replace(more, daily=more.daily + 7 * more.weekly, weekly=0)
    fitting = (one for one in (more, in_days) if all(rivals.includes(one, keep) for keep in keeps))
    return next(fitting, Retention())
