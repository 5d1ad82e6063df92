"""Index the backup jobs that qlop manages."""

from collections.abc import Collection, Iterable, Mapping

from qlop.model import backup_job
from qlop.model.cluster_object import ObservedObject, is_ours
from qlop.model.desired.state import Desired
from qlop.model.ids import ClusterName, ObjectId, VmId
from qlop.model.observed.state import Observed
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind


def own_jobs(
    observed: Observed, names: Collection[ClusterName]
) -> Mapping[ObjectId, ObservedObject]:
    """Return the jobs with the mark of this cluster. ``names`` are all names that it had."""
    listing = observed.objects.get(SubjectKind.BACKUP_JOB)
    jobs = listing.found.value if listing and isinstance(listing.found, Known) else {}
    return {name: job for name, job in jobs.items() if is_ours(job, names)}


def by_guest(
    jobs: Iterable[ObservedObject], desired: Desired
) -> Mapping[VmId, tuple[ObservedObject, ...]]:
    """Return the jobs that list each guest, those of declared services first."""
    found: dict[VmId, tuple[ObservedObject, ...]] = {}
    for job in sorted(
        jobs, key=lambda job: (job.subject.name not in desired.services, job.subject)
    ):
        for vmid in backup_job.vmids_in(job):
            found[vmid] = (*found.get(vmid, ()), job)
    return found
