"""Report what has stayed with a former VMID of a guest in use.

Only the cluster is read, so a restart and a lost journal change nothing, and each report ends with
its reason. Nothing is held.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from qlop.model.archives import backup_job
from qlop.model.archives.archives import refused_in, unread_text
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import GuestName, VmId
from qlop.model.messages.finding import BACKUPS_LEFT_BEHIND, Finding, WarnedGuest, titled_warning
from qlop.model.messages.remedy import Remedy, chained
from qlop.model.observed.job_coverage import Job
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.existence.own_backups import OwnBackups
from qlop.rules.new_vmid import (
    chores,
    exposed_backups,
    first_backup,
    foreign_jobs,
    old_archives,
    successions,
)
from qlop.rules.new_vmid.successions import Succession, archives_of
from qlop.rules.ownership.marks import mark_of


def findings(builder: PlanBuilder) -> tuple[Finding, ...]:
    """Return one problem for all chores, and one for each guest whose backups need more."""
    problems = of_chores(builder)
    behind = {guest.vmid for problem in problems for guest in problem.guests}
    for succession in successions.find(builder):
        has_moved = bool(succession.former) or succession.lost_vmid is not None
        if has_moved and succession.guest.vmid not in behind:
            problems += _of_backups(builder, succession)
    return (*problems, *old_archives.findings(builder), *exposed_backups.findings(builder))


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


def of_chores(builder: PlanBuilder) -> list[Finding]:
    """Return the one problem with the command for all chores, if any is open."""
    open_chores = chores.find(builder)
    if not open_chores:
        return []
    names: set[GuestName] = set()
    for chore in open_chores:
        names.update(chore.guests)
    behind = [succession for succession in successions.find(builder) if succession.name in names]
    guests = tuple(map(_warned, behind))
    which = ", ".join(f"{guest.name} ({guest.vmid})" for guest in guests)
    finding = titled_warning(
        BACKUPS_LEFT_BEHIND,
        title=f"Settings in PVE have not followed the new VMID of {which}",
        detail="; ".join(chore.reason for chore in open_chores),
        hint=Remedy("Run as root on a node: ", chained(chores.commands_of(open_chores)), "."),
    )
    return [replace(finding, guests=guests)]


def _warned(succession: Succession) -> WarnedGuest:
    title = _title(succession)
    vmid = succession.guest.vmid
    return WarnedGuest(vmid=vmid, name=succession.name, title=title, message=title, detail="")


def _title(succession: Succession) -> str:
    name = succession.name
    return f"The backups of {name} have not followed it to VMID {succession.guest.vmid}"


def _of_backups(builder: PlanBuilder, succession: Succession) -> Iterator[Finding]:
    want = succession.want
    if want is None:
        return  # "Are we safe?" judges the backups of an unmanaged guest.
    olds = sorted(succession.former)
    jobs = foreign_jobs.enabled_jobs(builder)
    known = () if isinstance(jobs, Unknown) else jobs
    parts = [*_job_elsewhere(builder, want, olds, known)]
    if not parts:
        parts = [*_no_backup(builder, want, succession.guest, olds, jobs)]
    for detail, hint in parts:
        yield titled_warning(
            BACKUPS_LEFT_BEHIND,
            subject=want.name,
            cause=str(succession.guest.vmid),
            title=_title(succession),
            detail=detail,
            hint=hint,
        )


def _job_elsewhere(
    builder: PlanBuilder, want: DesiredGuest, olds: Sequence[VmId], jobs: Sequence[Job]
) -> Iterator[tuple[str, str]]:
    """Yield the problem and its remedy if a former guest was saved, and its jobs run elsewhere."""
    guest = builder.ownership.owned[want.replica]
    own = [job for job in jobs if job.selects(guest.vmid, guest.pool)]
    is_declared = builder.inputs.desired.services[want.service].backup is not None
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
    if not want.has_data or builder.inputs.desired.services[want.service].backup is not None:
        return
    builder.ask(Questions(archives=True))
    if is_backed_up(builder, want, guest) or first_backup.is_under_way(builder, want, guest):
        return
    archives = builder.inputs.observed.archives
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
    if error := first_backup.last_error(builder, want):
        detail = f"its first backup has failed ({error})"
    elif silent:
        detail = f"no backup of it is known, and {unread_text(silent, refused_in(archives))}"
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
