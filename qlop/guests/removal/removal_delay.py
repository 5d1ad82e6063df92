"""Wait before a removal from the manifests has any effect on a guest."""

from qlop.guests.builder.plan_builder import REPLAN_AFTER, PlanBuilder
from qlop.model.ids import ReplicaId
from qlop.model.local_time import local_text
from qlop.model.verdict import Held, Hold


def removal_delay_hold(builder: PlanBuilder, replica: ReplicaId) -> Held | None:
    """Return why a removed guest is not changed yet, None if its removal counts.

    A file can be missing for a moment, and so can the removal policy in the Cluster document.
    """
    reads, policy = builder.source.reads, builder.source.desired.cluster.policy
    if reads.is_settled(replica, policy.prune.settle):
        return None
    builder.awaits_manifests = True
    soon, due = builder.source.now + REPLAN_AFTER, reads.counts_at(replica, policy.prune.settle)
    if reads.busy:
        builder.replan_at(soon)
        return Held(
            reason=Hold.REMOVAL_UNCONFIRMED,
            message=f"{_since(builder, replica)} {reads.busy}."
            " The guest is left as it is until git has finished.",
            remedy="Finish or abort the work of git. To keep the guest, restore its manifest.",
        )
    if due <= builder.source.now:  # The manifests have to be read again to confirm it.
        due = soon
    builder.replan_at(due)
    return Held(
        reason=Hold.REMOVAL_UNCONFIRMED,
        message=f"{_since(builder, replica)}"
        f" qlop waits until {local_text(due, policy.timezone)} before the removal counts.",
        remedy="No action needed if the removal is intended. To keep the guest, restore its"
        " manifest.",
        until=due,
    )


def _since(builder: PlanBuilder, replica: ReplicaId) -> str:
    """Return why the guest counts as removed, and since when this has been certain."""
    reads, desired = builder.source.reads, builder.source.desired
    what = "Replaced by another guest" if replica in builder.wanted else "Not in the manifests"
    removed_at, zone = reads.removed_at.get(replica), desired.cluster.policy.timezone
    if removed_at is not None and removed_at >= reads.steady_since:
        return f"{what} since {local_text(removed_at, zone)}."
    steady = local_text(reads.steady_since, zone)
    return f"{what}. This and policy.prune are unchanged since {steady}."
