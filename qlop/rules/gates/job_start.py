"""Begin no turn at the moment in which a backup job of PVE begins.

A window and a job often share their time. If the job locks a VM while it reboots, PVE refuses the
start, and the VM stays off for its whole backup.
"""

from datetime import timedelta

from qlop.model.archives import backup_job
from qlop.model.observed.job_coverage import jobs_in
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from qlop.model.times.calendar_event import parse_event
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder

_BEFORE = timedelta(minutes=2)
"""Most shutdowns are over after this time."""
_AFTER = timedelta(minutes=1)
"""By then, qlop sees the lock of the job's first guest."""
_PAUSE_MIN = timedelta(minutes=10)
"""A job that runs more often would leave no time for a turn."""


def hold_of(builder: PlanBuilder, guest: ObservedGuest) -> Held | None:
    """Return the hold while a job that saves a guest is about to begin, or has just begun."""
    inputs = builder.inputs
    jobs = jobs_in(inputs.observed)
    if not isinstance(jobs, Known):
        return None
    zone = inputs.desired.cluster.policy.timezone  # The nodes have the same zone on most sites.
    for coverage in jobs.value.covering(guest.vmid, guest.node, guest.pool):
        event = parse_event(coverage.job.found.options.get(backup_job.SCHEDULE, ""))
        if event is None:
            continue
        begins_at = event.last_before(inputs.cluster_now + _BEFORE, zone)
        if begins_at is None or inputs.cluster_now >= begins_at + _AFTER:
            continue
        before = event.last_before(begins_at - timedelta(seconds=1), zone)
        if before is not None and begins_at - before < _PAUSE_MIN:
            continue
        until = begins_at + _AFTER - inputs.cluster_ahead
        builder.replan_at(until)
        return Held(
            reason=Hold.TURN,
            message=f"Waiting for its turn: the backup job {coverage.job.id} begins first.",
            remedy="No action needed: the change begins in a few minutes, or after the backup.",
            until=until,
        )
    return None
