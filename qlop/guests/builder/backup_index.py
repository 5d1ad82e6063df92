"""Index the guests and backup jobs of the cluster, for plans with thousands of services."""

from collections.abc import Mapping

from qlop.guests.ownership.ownership import Ownership
from qlop.model import backup_job
from qlop.model.cluster_object import ObservedObject
from qlop.model.ids import ServiceName
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind


def guests_by_service(ownership: Ownership) -> Mapping[ServiceName, tuple[ObservedGuest, ...]]:
    """Return the managed guests of each service, including removed and replaced ones."""
    found: dict[ServiceName, list[ObservedGuest]] = {}
    for replica, guest in ownership.owned.items():
        found.setdefault(replica[0], []).append(guest)
    for replica, guests in ownership.predecessors.items():
        found.setdefault(replica[0], []).extend(guests)
    return {service: tuple(guests) for service, guests in found.items()}


def other_jobs(observed: Observed) -> tuple[ObservedObject, ...]:
    """Return the enabled backup jobs that don't belong to a service."""
    listing = observed.objects.get(SubjectKind.BACKUP_JOB)
    jobs = listing.found if listing is not None else None
    return tuple(
        job
        for job in (jobs.value.values() if isinstance(jobs, Known) else ())
        if job.subject.name.startswith(backup_job.OTHER)
        and job.options.get(backup_job.ENABLED) == "1"
    )
