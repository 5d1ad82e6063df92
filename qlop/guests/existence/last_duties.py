"""Remember the HA rules and the replication jobs of a guest. PVE purges them with the guest."""

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.changes.power import ha_id
from qlop.guests.ownership import ha
from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName, ReplicaId
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known


def ha_rules(builder: PlanBuilder, guest: ObservedGuest, replica: ReplicaId) -> tuple[str, ...]:
    """Return the names of the HA rules to remember for a guest."""
    rules = builder.source.observed.node_limits.rules
    found = {rule.name for rule in rules or () if ha_id(guest) in rule.resources}
    before = _still_valid(builder, guest, replica, is_read=rules is not None)
    return tuple(sorted(found.union(before.ha_rules if before else ())))


def replications(
    builder: PlanBuilder, guest: ObservedGuest, replica: ReplicaId
) -> tuple[tuple[NodeName, str], ...]:
    """Return the targets and schedules of the replication jobs to remember for a guest."""
    listed = builder.source.observed.replication
    jobs = listed.value.get(guest.vmid, ()) if isinstance(listed, Known) else ()
    before = _still_valid(builder, guest, replica, is_read=isinstance(listed, Known))
    found = dict(before.replications if before else ())
    own = ha.own_jobs(builder)
    found |= {job.target: job.schedule for job in jobs if job.is_enabled}
    found = {
        target: when
        for target, when in found.items()
        if all(job.target != target or job.id not in own for job in jobs)
    }
    return tuple(sorted(found.items()))


def _still_valid(
    builder: PlanBuilder, guest: ObservedGuest, replica: ReplicaId, *, is_read: bool
) -> KnownGuest | None:
    """Return the entry in the journal, unless the observation replaces it.

    A guest that does not run may be purged right now. A restored one does not have its jobs yet.
    """
    is_current = is_read and guest.power is Power.RUNNING
    if is_current and replica not in builder.orders.restores:
        return None
    return builder.source.history.last_known.get(guest.vmid)
