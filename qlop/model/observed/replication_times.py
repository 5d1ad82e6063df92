"""Compare replication jobs without their times, which change every minute."""

from dataclasses import replace

from qlop.model.observed.reading import Known, Unknown
from qlop.model.observed.replication import ReplicationJobs


def without_times(found: Known[ReplicationJobs] | Unknown | None) -> object:
    """Return a value that stays equal while jobs only succeed again."""
    if not isinstance(found, Known):
        return found
    return [
        (
            replace(job, synced_at=None, tried_at=job.tried_at if job.failures else None),
            job.synced_at is None,
        )
        for jobs in found.value.values()
        for job in jobs
    ]
