"""Keep the snapshot of a rollback until the replication of the guest works without it.

A rollback deletes the newer snapshots of replication jobs. The next run of each job then begins at
the snapshot of the rollback. Without it, the job fails until a person deletes the replica
(``find_common_replication_snapshot`` in PVE/Replication.pm).
"""

from datetime import datetime

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.action.action import Verb
from qlop.model.action.action_id import subject_and_verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known


def needed_by_replication(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> dict[str, str]:
    """Return the snapshots of trials that replication may still need, each with the reason."""
    names = builder.source.history.leftovers.get(want.replica)
    at = _rolled_back_at(builder, want) if names else None
    if not names or at is None or not isinstance(guest.snapshots, Known):
        return {}
    older = [
        snapshot.name
        for snapshot in guest.snapshots.value
        if snapshot.name in names and (snapshot.taken_at is None or snapshot.taken_at <= at)
    ]
    why = _awaited(builder, guest, at) if older else ""
    return {name: f"snapshot {name} is kept until {why}" for name in older if why}


def _rolled_back_at(builder: PlanBuilder, want: DesiredGuest) -> datetime | None:
    """Return when qlop last rolled back the disks of a guest, by the clock of the cluster."""
    source = builder.source
    ends = (
        done.at + source.cluster_ahead
        for action, done in source.history.repetitions.items()
        if subject_and_verb(action) == (want.name, Verb.ROLLBACK.value)
    )
    return max(ends, default=None)


def _awaited(builder: PlanBuilder, guest: ObservedGuest, since: datetime) -> str:
    """Return what must happen before the snapshot may go; empty text if nothing."""
    builder.ask(Questions(replication=True))
    found = builder.source.observed.replication
    if not isinstance(found, Known):
        return "qlop can read the replication jobs" + (f" ({found.reason})" if found else "")
    return " and ".join(
        f"replication job {job.id} to {job.target} has succeeded again"
        + ("" if job.is_enabled else f" (it is disabled: `pvesr enable {job.id}`)")
        for job in found.value.get(guest.vmid, ())
        if not job.is_being_removed and (job.synced_at is None or job.synced_at < since)
    )
