"""Say before a replacement that the new guest can't stay on the node of the old one."""

from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.verdict import Held
from qlop.rules.builder.backup_content import content_of
from qlop.rules.builder.capacity import promised_bytes
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.creation import creation_actions


def text(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, *, is_stop_first: bool
) -> str:
    """Return the sentence that names the new node, empty if the guest stays or has no node."""
    source = want.source
    if isinstance(source, BackupSource) and isinstance(content_of(builder, source.volume), Held):
        return ""
    cluster = builder.inputs.desired.cluster
    request = creation_actions.CreationRequest(
        cluster=cluster.name,
        guest=want,
        vmid=guest.vmid,
        observed=builder.inputs.observed,
        templates=builder.templates,
        capacity=builder.capacity,
        home=guest.node,
    )
    freed = promised_bytes(guest, want) if is_stop_first else 0
    builder.capacity.reserve_memory(guest.node, -freed)
    node = creation_actions.place(request, cluster, lambda _: None)
    builder.capacity.reserve_memory(guest.node, freed)
    if isinstance(node, Held) or node == guest.node:
        return ""
    return f"The new guest can't stay on {guest.node}, and is created on {node}"
