"""Update the owner marks of guests whose service or cluster was renamed.

A guest is not changed otherwise until its mark has the new name.
"""

from qlop.guests.adoption import mark_write
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import Proposal, relying_on
from qlop.guests.ownership.marks import config_of, mark_of
from qlop.model.ids import GuestName, ReplicaId
from qlop.model.observed.state import ObservedGuest


def plan_replica(
    builder: PlanBuilder, name: GuestName, replica: ReplicaId, owned: ObservedGuest
) -> bool:
    """Plan new owner marks for the guests of a replica; return False if none is needed.

    A successor comes first, because its write requires the old mark of the active guest.
    """
    successor = builder.ownership.successors.get(replica)
    if successor is not None and plan_guest(builder, name, replica, successor, replaces=owned):
        return True
    return plan_guest(builder, name, replica, owned)


def plan_guest(
    builder: PlanBuilder,
    name: GuestName,
    replica: ReplicaId,
    guest: ObservedGuest,
    *,
    replaces: ObservedGuest | None = None,
) -> bool:
    """Plan a new owner mark for a guest; return False if its mark is up to date."""
    old = mark_of(guest)
    new = builder.renames.current(old)
    if new == old:
        return False
    held = mark_write.hold(builder, guest)
    if held is not None:
        builder.set_verdict(name, guest.vmid, held)
        return True
    reason = f"the service was renamed from {old.service} to {new.service}"
    if old.cluster != new.cluster:
        reason = f"the cluster was renamed from {old.cluster} to {new.cluster}"
    step = mark_write.mark_step(name, guest, config_of(guest), new, reason=reason)
    if replaces is not None:
        step = relying_on(replaces, step)
    builder.add_actions(name, guest.vmid, replica, Proposal(steps=(step,)))
    return True
