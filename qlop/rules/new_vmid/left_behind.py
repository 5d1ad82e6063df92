"""Report what has stayed with a former VMID of a guest in use.

Only the cluster is read, so a restart and a lost journal change nothing, and each report ends with
its reason. Nothing is held. ``replacement.ha_and_replication`` reports HA and replication.
"""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from qlop.model.archives import backup_job
from qlop.model.archives.archives import Archive
from qlop.model.cluster.cluster_object import is_ours
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import ReplicaId, VmId
from qlop.model.messages.finding import BACKUPS_LEFT_BEHIND, Finding, titled_warning
from qlop.model.messages.remedy import Remedy, command
from qlop.model.observed.job_coverage import Job, add_command
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import relocations
from qlop.model.reading import Known, Unknown
from qlop.model.subject import Subject, SubjectKind
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import PlanFacts, once_per_plan
from qlop.rules.data.backup_jobs import known_jobs
from qlop.rules.existence.own_backups import OwnBackups
from qlop.rules.new_vmid import job_edits, old_archives
from qlop.rules.new_vmid.references import JOBS, References
from qlop.rules.ownership import ownership
from qlop.rules.ownership.catalogue import Ours
from qlop.rules.ownership.marks import mark_of


def warn_of_access(builder: PlanBuilder) -> None:
    """Warn of the pool and the permissions that only the previous guest has, while it exists."""
    for replica in sorted(builder.ownership.predecessors.keys() & builder.wanted.keys()):
        want, guest = builder.wanted[replica], builder.ownership.owned.get(replica)
        old = ownership.previous(builder.ownership, replica)
        if guest is not None and old is not None:
            builder.ask(Questions(permissions=True))
            for text in References(builder, want, old.vmid, guest.vmid).access(only_lacking=True):
                builder.warn(want.name, text)


def findings(builder: PlanBuilder) -> tuple[Finding, ...]:
    """Return a problem for each guest whose backups have not followed it to its VMID, or pile up."""
    former, owned = _former_vmids(builder), builder.ownership.owned
    moved = {old: replica for replica, olds in former.items() for old in olds}
    found = (
        _finding(builder, builder.wanted[replica], owned[replica], olds, moved)
        for replica, olds in sorted(former.items())
    )
    return (*filter(None, found), *_of_dead_nodes(builder), *old_archives.findings(builder))


def _of_dead_nodes(builder: PlanBuilder) -> Iterator[Finding]:
    """Yield the jobs for all guests that have the replaced guests of a dead node."""
    moved = (one for one in relocations(builder.source) if one.is_moved and one.is_replaced)
    olds = [one.guest for one in moved if one.guest is not None and not one.has_run]
    if not olds:
        return
    builder.ask(JOBS)
    jobs = foreign_jobs(builder)
    for job in () if isinstance(jobs, Unknown) else jobs:
        vmids = [str(one.vmid) for one in olds if job.selects(one.vmid, one.pool)]
        if job.takes_all and vmids:
            exclude = command(*shlex.split(job_edits.excluding(job, ",".join(vmids))))
            yield titled_warning(
                BACKUPS_LEFT_BEHIND,
                subject=str(Subject(SubjectKind.BACKUP_JOB, job.id)),
                title=f"Backup job {job.id} still has old guests of a dead node",
                detail=f"it fails at {', '.join(vmids)}, or saves outdated replicas and deletes"
                " their good backups",
                hint=Remedy("Run on a node: ", exclude, "."),
            )


@once_per_plan
def foreign_jobs(facts: PlanFacts) -> Sequence[Job] | Unknown:
    """Return the enabled backup jobs that qlop does not manage."""
    jobs = known_jobs(facts)
    if isinstance(jobs, Unknown):
        return jobs
    enabled = (job for job in jobs.value.all if job.is_enabled)
    return [job for job in enabled if not is_ours(job.found, facts.cluster_names)]


def archives_of(builder: PlanBuilder, vmid: VmId) -> list[Archive]:
    """Return the usable backups of a VMID on the storages that have answered, oldest first."""
    archives = builder.source.observed.archives
    return [one for one in archives.everywhere(vmid, None) if one.is_usable] if archives else []


def is_backed_up(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether a guest has a backup from after the time when it came into use."""
    line = mark_of(guest).line
    since = line[-1].since if line else None
    own = OwnBackups(builder, want)
    found = [
        one
        for one in own.archives()
        if one.vmid == guest.vmid and (since is None or one.backup.taken_at >= since)
    ]
    if found:
        own.ask_for_proof()
    return any(one.is_restorable for one in found)


def _former_vmids(builder: PlanBuilder) -> Mapping[ReplicaId, Sequence[VmId]]:
    """Return the former VMIDs of the guests in use, except those that other guests have now."""
    guests, found = builder.source.observed.guests, dict[ReplicaId, list[VmId]]()
    deleted = [*_deleted_in_jobs(builder)]
    for replica, guest in builder.ownership.owned.items():
        want = builder.wanted.get(replica)
        if want is None or not (deleted or mark_of(guest).line or want.vmid):
            continue
        vmids = {turn.vmid for turn in mark_of(guest).line} | {want.vmid or guest.vmid}
        vmids |= {vmid for vmid, owner in deleted if owner == replica}
        if own := [
            vmid
            for vmid in sorted(vmids - {guest.vmid})
            if vmid not in guests or builder.replicas.get(vmid) == replica
        ]:
            found[replica] = own
    return found


def _deleted_in_jobs(builder: PlanBuilder) -> Iterator[tuple[VmId, ReplicaId]]:
    """Yield the deleted guests that a job still lists, and whose their last backup is.

    A guest that was created empty, or claimed, has no former VMID in its owner mark.
    """
    jobs = foreign_jobs(builder)
    if isinstance(jobs, Unknown) or not builder.ownership.owned:
        return
    listed = {vmid for job in jobs for vmid in job.vmids}
    for vmid in sorted(listed - builder.source.observed.guests.keys()):
        builder.ask(Questions(archives=True))
        for last in archives_of(builder, vmid)[-1:]:
            builder.ask(Questions(backup_contents=frozenset({last.volume})))
            owner = builder.catalogue.owner(last.volume, vmid, last.notes)
            if isinstance(owner, Ours):
                yield vmid, owner.replica


def _finding(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    olds: Sequence[VmId],
    moved: Mapping[VmId, ReplicaId],
) -> Finding | None:
    if want.replica in builder.ownership.predecessors:
        builder.ask(JOBS)
    jobs = foreign_jobs(builder)
    known = () if isinstance(jobs, Unknown) else jobs
    parts = [part for job in known for part in _job_without(builder, want, job, olds, moved)]
    parts = parts or [*_job_elsewhere(builder, want, olds, known)]
    parts = parts or [*_no_backup(builder, want, guest, olds, jobs)]
    if not parts:
        return None
    return titled_warning(
        BACKUPS_LEFT_BEHIND,
        subject=want.name,
        cause=str(guest.vmid),
        title=f"The backups of {want.name} have not followed it to VMID {guest.vmid}",
        detail="; ".join(detail for detail, _ in parts),
        hint=" ".join(hint for _, hint in parts),
    )


def _job_without(
    builder: PlanBuilder,
    want: DesiredGuest,
    job: Job,
    olds: Sequence[VmId],
    moved: Mapping[VmId, ReplicaId],
) -> Iterator[tuple[str, str]]:
    """Yield the problem and its remedy if a job has a former guest, and lacks the one in use."""
    guest, follows = builder.ownership.owned[want.replica], job_edits.follows(builder, want, job)
    if job.selects(guest.vmid, guest.pool):
        return
    for vmid in olds:
        old = builder.source.observed.guests.get(vmid)
        if vmid in job.vmids:
            command = _listing(builder, job, moved)
        elif old is None or not job.selects(vmid, old.pool):
            continue
        elif job.takes_all:
            command = job_edits.excluding(
                job, str(vmid), instead_of=guest.vmid if follows else None
            )
        elif guest.pool is None:
            command = add_command(job, [guest.vmid])
        else:
            continue  # Somebody has chosen another pool for it.
        left_out = "" if follows or job.pool else f" {job_edits.LEFT_OUT}"
        has = f"lists the deleted guest {vmid} instead"
        if old is not None:
            has = f"saves the old guest {vmid} instead, and its retention deletes older backups"
        yield f"job {job.id} {has}", f"Run on a node: `{command}`.{left_out}"
        return


def _listing(builder: PlanBuilder, job: Job, moved: Mapping[VmId, ReplicaId]) -> str:
    """Return one command for all guests of a job, or each command would undo the one before."""
    owned, follows = builder.ownership.owned, partial(job_edits.follows, builder, job=job)
    new = {
        old: str(owned[one].vmid) if follows(builder.wanted[one]) else ""
        for old, one in moved.items()
    }
    return job_edits.listing(job, new)


def _job_elsewhere(
    builder: PlanBuilder, want: DesiredGuest, olds: Sequence[VmId], jobs: Sequence[Job]
) -> Iterator[tuple[str, str]]:
    """Yield the problem and its remedy if a former guest was saved, and its jobs run elsewhere."""
    guest = builder.ownership.owned[want.replica]
    own = [job for job in jobs if job.selects(guest.vmid, guest.pool)]
    is_declared = builder.source.desired.services[want.service].backup is not None
    if not own or is_declared or not want.has_data or any(job.runs_on(guest.node) for job in own):
        return
    builder.ask(Questions(archives=True))
    if any(archives_of(builder, vmid) for vmid in olds):
        node = own[0].found.options[backup_job.NODE]
        yield (
            f"job {own[0].id} saves only guests on {node}, and it is on {guest.node}",
            f"Migrate it to {node}, add it to a job for {guest.node}, or write `backup` in its manifest.",
        )


def _no_backup(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    olds: Sequence[VmId],
    jobs: Sequence[Job] | Unknown,
) -> Iterator[tuple[str, str]]:
    """Yield the problem and its remedy if a former guest has backups, and the one in use has none.

    Backups that a manifest declares have their own verdict.
    """
    if not want.has_data or builder.source.desired.services[want.service].backup is not None:
        return
    builder.ask(Questions(archives=True))
    if is_backed_up(builder, want, guest):
        return
    archives = builder.source.observed.archives
    lists = archives.on_storage if archives is not None else {}
    silent = sorted(name for name, listed in lists.items() if not isinstance(listed, Known))
    known = () if isinstance(jobs, Unknown) else jobs
    own = [job for job in known if job.selects(guest.vmid, guest.pool)]
    earlier = [one.storage for vmid in olds for one in archives_of(builder, vmid)]
    is_recent = want.replica in builder.ownership.predecessors
    places = {job.found.options.get(backup_job.STORAGE) for job in own}
    if not is_recent and not places.isdisjoint(builder.catalogue.disabled):
        return  # The status of its backups says that they are unread.
    if not earlier and not (silent and own and is_recent):
        return
    detail = "it has no backup yet"
    if silent:
        detail = f"no backup of it is known, and storage {', '.join(silent)} does not answer"
    storage = (earlier or silent)[-1]
    now = f"To back it up now: `qlop backup {want.name} --storage {storage}`."
    here = [job for job in own if job.runs_on(guest.node)]
    if isinstance(jobs, Unknown):
        detail += f", and qlop can't read the backup jobs: {jobs.reason.rstrip('.')}"
        yield detail, f"Check in PVE that a job has guest {guest.vmid}. {now}"
    elif here:
        yield detail, f"Job {here[0].id} saves it in its next run. {now}"
    else:
        detail += f", and no job saves it on {guest.node}"
        yield detail, f"Add it to a job in PVE, or write `backup` in its manifest. {now}"
