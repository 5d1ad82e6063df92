"""Write the commands that exchange guests in a backup job. A VMID may still be a placeholder."""

import shlex
from collections.abc import Iterable, Mapping

from qlop.model.ids import VmId
from qlop.model.job_coverage import Job


def listing(job: Job, moved: Mapping[VmId, str]) -> str:
    """Return the command that replaces VMIDs in the list of a job."""
    return _command(job, "--vmid", (moved.get(vmid, str(vmid)) for vmid in sorted(job.vmids)))


def excluding(job: Job, vmid: str, *, instead_of: VmId | None = None) -> str:
    """Return the command that excludes one more guest from a job for all guests."""
    return _command(job, "--exclude", (*map(str, sorted(job.excluded - {instead_of})), vmid))


def _command(job: Job, option: str, vmids: Iterable[str]) -> str:
    listed = ",".join(dict.fromkeys(vmids))
    return shlex.join(("pvesh", "set", f"/cluster/backup/{job.id}", option, listed))
