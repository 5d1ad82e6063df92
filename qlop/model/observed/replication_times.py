"""Compare replication jobs without their times, which change every minute."""

from dataclasses import replace
from datetime import timedelta

from qlop.model.observed.reading import Known, Unknown
from qlop.model.observed.replication import ReplicationJobs

LAG_MIN = timedelta(seconds=100)
"""Copies of a guest that differ by less count as equally fresh."""


def without_times(found: Known[ReplicationJobs] | Unknown | None) -> object:
    """Return a value that stays equal while jobs only succeed again, at about the same time."""
    if not isinstance(found, Known):
        return found
    return [
        (
            replace(job, synced_at=None, tried_at=job.tried_at if job.failures else None),
            job.synced_at is None,
            [
                other.synced_at
                for other in jobs
                if job.synced_at and other.synced_at and other.synced_at - job.synced_at > LAG_MIN
            ],
        )
        for jobs in found.value.values()
        for job in jobs
    ]
