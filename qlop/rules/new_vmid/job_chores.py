"""Exchange the old guests for those in use in the backup jobs that people have made.

A job gets one command for all guests. Each command sets the whole list, and would undo another one.
"""

from collections.abc import Collection, Iterator, Sequence

from qlop.model.archives.backup_job import vmids_text
from qlop.model.ids import VmId
from qlop.model.messages.remedy import Command, command
from qlop.model.observed.job_coverage import Job
from qlop.model.reading import Unknown
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.new_vmid import foreign_jobs
from qlop.rules.new_vmid.successions import Chore, Succession


def find(builder: PlanBuilder, successions: Sequence[Succession]) -> Iterator[Chore]:
    """Yield a chore for each job with a list of guests, or for all guests, that needs one."""
    jobs = foreign_jobs.all_jobs(builder)
    if isinstance(jobs, Unknown):
        return
    for job in jobs:
        if job.takes_all:
            yield from _for_all_guests(builder, job, successions)
        else:
            yield from _with_list(builder, job, successions)


def _with_list(
    builder: PlanBuilder, job: Job, successions: Sequence[Succession]
) -> Iterator[Chore]:
    behind = [succession for succession in successions if _is_behind(builder, job, succession)]
    if not behind:
        return
    vmids = set(job.vmids)
    left_out = []
    for succession in behind:
        vmids -= succession.former
        if foreign_jobs.follows(builder, succession.want, job):
            vmids.add(succession.guest.vmid)
        elif succession.guest.vmid not in vmids:
            left_out.append(succession.name)

    if vmids:
        edit = _edit(job, "--vmid", vmids_text(vmids))
    elif job.is_enabled:
        edit = _edit(job, "--enabled", "0")  # PVE allows no empty list.
    else:
        return

    if removed := job.vmids - vmids:
        reason = _harm(builder, job, removed)
    else:
        reason = f"job {job.id} has only the old VMID, which is another guest's now"
    if left_out:
        reason += (
            f" (the command does not add {', '.join(left_out)}, because the job could delete the"
            " backups that the manifest declares on the same storage)"
        )
    names = tuple(succession.name for succession in behind)
    yield Chore(guests=names, reason=reason, commands=(edit,))


def _is_behind(builder: PlanBuilder, job: Job, succession: Succession) -> bool:
    """Return whether a job lists an old VMID. One that another guest has now stays in the list."""
    if succession.former & job.vmids:
        return True
    want = succession.want
    if want is None or succession.lost_vmid not in job.vmids:
        return False
    # The job may have been made for the other guest, so only a guest without backups joins it.
    jobs = foreign_jobs.enabled_jobs(builder)
    if isinstance(jobs, Unknown) or builder.inputs.desired.services[want.service].backup:
        return False
    guest = succession.guest
    return not any(other.selects(guest.vmid, guest.pool) for other in jobs)


def _for_all_guests(
    builder: PlanBuilder, job: Job, successions: Sequence[Succession]
) -> Iterator[Chore]:
    excluded = job.excluded
    names = []
    for succession in successions:
        changed = _exclusions(builder, job, succession, excluded)
        if changed != excluded:
            names.append(succession.name)
        excluded = changed
    if not names:
        return

    edit = _edit(job, "--exclude", vmids_text(excluded))
    if not excluded:
        edit = _edit(job, "--delete", "exclude")
    if added := excluded - job.excluded:
        reason = _harm(builder, job, added)
    else:
        freed = vmids_text(job.excluded - excluded)
        reason = f"job {job.id} would leave out the next guest that gets the free VMID {freed}"
    yield Chore(guests=tuple(names), reason=reason, commands=(edit,))


def _exclusions(
    builder: PlanBuilder, job: Job, succession: Succession, excluded: frozenset[VmId]
) -> frozenset[VmId]:
    """Return ``excluded`` with the old guests that exist, and without the VMIDs that are free."""
    existing = succession.former.intersection(builder.inputs.observed.guests)
    # After an undo, the job still excludes the guest that has returned.
    if existing - excluded and foreign_jobs.follows(builder, succession.want, job):
        excluded -= {succession.guest.vmid}
    return (excluded - succession.former) | existing


def _harm(builder: PlanBuilder, job: Job, vmids: Collection[VmId]) -> str:
    guests = "guest" if len(vmids) == 1 else "guests"
    which = f"{guests} {', '.join(map(str, sorted(vmids)))}"
    if builder.inputs.observed.guests.keys().isdisjoint(vmids):
        return f"job {job.id} lists the deleted {which}"
    if not job.is_enabled:
        return f"the disabled job {job.id} has the old {which}"
    return f"job {job.id} saves the old {which}, and its retention deletes older backups"


def _edit(job: Job, option: str, value: str) -> Command:
    return command("pvesh", "set", f"/cluster/backup/{job.id}", option, value)
