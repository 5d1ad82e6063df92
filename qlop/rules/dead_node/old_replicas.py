"""Keep a migration from overwriting the last data on a node that had failed."""

from qlop.model.ids import NodeName, VmId
from qlop.model.observed.replication import ReplicationJob
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.relocation import relocation_of
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder


def move_refusal(builder: PlanBuilder, guest: ObservedGuest, node: NodeName) -> str:
    """Return why a guest must not migrate to its old node, as a text after the node's name."""
    found = relocation_of(builder.source, guest.vmid)
    if found is None and any(node == job.target for job in stolen_jobs(builder, guest.vmid)):
        return "may have newer data of the guest, because the replication to it is disabled"
    if found is None or not found.is_moved or node != found.order.node:
        return ""
    return f"has an old copy of the guest, which the move would overwrite (see `qlop failback {node}`)"


def stolen_jobs(builder: PlanBuilder, vmid: VmId) -> list[ReplicationJob]:
    """Return the jobs that look as root leaves them: disabled, and never run on the guest's node.

    They show a move whose order is lost, or was given to another qlop.
    """
    found = builder.source.observed.replication
    jobs = found.value.get(vmid, ()) if isinstance(found, Known) else ()
    return [
        job
        for job in jobs
        if not (job.is_enabled or job.is_being_removed or job.synced_at or job.tried_at)
        and vmid in builder.source.observed.guests
        and job.target in builder.source.observed.nodes
    ]
