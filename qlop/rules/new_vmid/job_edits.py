"""Write the commands that exchange guests in a backup job. A VMID may still be a placeholder."""

import shlex
from collections.abc import Iterable, Mapping

from qlop.model.archives import backup_job
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import VmId
from qlop.model.observed.job_coverage import Job, remove_command
from qlop.model.reading import Known
from qlop.rules.builder.plan_facts import PlanFacts
from qlop.rules.data.backup_jobs import known_jobs

LEFT_OUT = (
    "The command does not add the new guest, because the job could delete the backups that its"
    " manifest declares on the same storage."
)


def follows(facts: PlanFacts, want: DesiredGuest, job: Job) -> bool:
    """Return whether a job should get the next guest. Not if it could prune the declared backups."""
    policy = facts.source.desired.services[want.service].backup
    if policy is None or policy.storage != job.found.options.get(backup_job.STORAGE):
        return True
    jobs, nodes = known_jobs(facts), facts.source.observed.nodes
    return isinstance(jobs, Known) and any(jobs.value.deletes_nothing(job, one) for one in nodes)


def listing(job: Job, moved: Mapping[VmId, str]) -> str:
    """Return the command that replaces VMIDs in the list of a job. An empty one is removed."""
    vmids = [*filter(None, (moved.get(vmid, str(vmid)) for vmid in sorted(job.vmids)))]
    return _command(job, "--vmid", vmids) if vmids else remove_command(job, job.vmids)


def excluding(job: Job, vmid: str, *, instead_of: VmId | None = None) -> str:
    """Return the command that excludes one more guest from a job for all guests."""
    return _command(job, "--exclude", (*map(str, sorted(job.excluded - {instead_of})), vmid))


def _command(job: Job, option: str, vmids: Iterable[str]) -> str:
    listed = ",".join(dict.fromkeys(vmids))
    return shlex.join(("pvesh", "set", f"/cluster/backup/{job.id}", option, listed))
