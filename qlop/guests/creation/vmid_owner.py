"""Describe the guest that has a VMID: its type, node and owner."""

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.ownership import ownership
from qlop.guests.removal import waiting_for_deletion
from qlop.model.observed.state import ObservedGuest


def owner_text(builder: PlanBuilder, guest: ObservedGuest) -> str:
    """Return a guest with its owner, such as ``VM shop on pve1, which qlop does not manage``."""
    kind = guest.kind.noun
    kind += " template" if guest.template else ""
    described = f"{kind} {guest.name or '(unnamed)'} on {guest.node}"
    replica = ownership.replicas(builder.ownership).get(guest.vmid)
    if replica is None:
        return f"{described}, which qlop does not manage"
    if replica in builder.wanted:
        return f"{described}, which qlop manages as {builder.wanted[replica].name}"
    name = waiting_for_deletion.last_known_name(builder, guest, replica)
    return f"{described}, which qlop manages as {name} (removed from the manifests)"
