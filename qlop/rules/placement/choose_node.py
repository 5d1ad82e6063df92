"""Choose the node of a guest: exclude nodes that can't run it, then take the best one."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from shlex import quote

from qlop.model.desired.state import (
    ArchiveSource,
    BackupSource,
    DesiredCluster,
    DesiredGuest,
    Identity,
    ImageSource,
    IsoSource,
)
from qlop.model.guest import start_needs
from qlop.model.ids import NodeName
from qlop.model.observed.state import Observed
from qlop.model.reading import Known
from qlop.model.units import GIB
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.capacity import Capacity
from qlop.rules.builder.missing_privilege import VNET
from qlop.rules.config import can_start, device_check

_Reason = tuple[Hold, str] | can_start.Obstacle
Refusal = _Reason | None
"""Why a node can't run a guest: the reason, and a text that follows the name of the node.

None if the node can run the guest.
"""


def choose(
    guest: DesiredGuest,
    cluster: DesiredCluster,
    observed: Observed,
    capacity: Capacity,
    *,
    refuses: Callable[[NodeName], Refusal],
    memory_bytes: int,
    needs_move: Callable[[NodeName], bool] = lambda _: False,
    home: NodeName | None = None,
) -> NodeName | Held:
    """Return the best node for ``guest``, which needs ``memory_bytes``, or why there is none.

    ``refuses`` adds the requirements of the caller, such as templates and storages. A guest that
    replaces another stays on that guest's ``home``. With ``spread``, nodes with the fewest replicas
    of the service come next. Then preferred nodes, in their order, then nodes to which a new clone
    needs no move, then nodes with the smallest share of reserved memory. The name decides between
    equal nodes.
    """
    refusals: dict[NodeName, _Reason] = {}
    candidates: list[NodeName] = []
    allowed = guest.placement.allowed
    nodes = cluster.nodes if allowed is None else allowed
    for node in sorted(nodes):
        refusal = _refusal(node, guest, observed, capacity, memory_bytes) or refuses(node)
        if refusal is None:
            candidates.append(node)
        else:
            refusals[node] = refusal
    candidates = _with_wanted_services(
        guest, _fit_for_backup(guest, candidates, capacity), capacity
    )
    if not candidates:
        return _no_node(guest, refusals)
    if home in candidates:
        return home
    return min(candidates, key=lambda node: _score(guest, node, capacity, moves=needs_move(node)))


def for_unmanaged(
    nodes: Sequence[NodeName],
    preferred: Sequence[NodeName],
    capacity: Capacity,
    *,
    refuses: Callable[[NodeName], Refusal],
    memory_bytes: int,
) -> NodeName | Held:
    """Return the same for a guest without a manifest: a preferred node, or else the emptiest one."""
    refusals: dict[NodeName, _Reason] = {}
    first = [node for node in preferred if node in nodes]
    for node in (*first, *sorted(nodes, key=capacity.memory_free, reverse=True)):
        if why := unavailable(node, capacity.observed, capacity):
            refusals[node] = Hold.NO_NODE, why
        elif refusal := _memory_refusal(node, capacity, memory_bytes) or refuses(node):
            refusals[node] = refusal
        else:
            return node
    is_full = any(refusal[0] is Hold.NO_CAPACITY for refusal in refusals.values())
    detail = refusals_text({node: refusal[1] for node, refusal in refusals.items()})
    return Held(
        reason=Hold.NO_CAPACITY if is_full else Hold.NO_NODE,
        message=f"No node can run it: {detail or 'the cluster has no other node'}.",
        remedy="Provide what it needs on another node.",
    )


def is_allowed(guest: DesiredGuest, node: NodeName) -> bool:
    """Return whether the manifest lets ``guest`` be on ``node``."""
    allowed = guest.placement.allowed
    return allowed is None or node in allowed


def conflicts(guest: DesiredGuest, node: NodeName, capacity: Capacity) -> tuple[str, ...]:
    """Return the services on ``node`` that ``guest`` must be kept apart from."""
    on_node = capacity.services(node)
    apart = capacity.apart_from(guest.service)
    return tuple(sorted(service for service in apart if on_node.get(service, 0) > 0))


def unavailable(node: NodeName, observed: Observed, capacity: Capacity) -> str:
    """Return why a node gets no guests at all, as a text after its name. Empty if it gets some."""
    have = observed.nodes.get(node)
    if have is None:
        return "is not in the cluster"
    if not have.online:
        return "is offline"
    if node in capacity.suspended:
        return "is suspended"
    if node in capacity.emptied_nodes:
        return "is being shut down, or its guests are being moved away"
    if have.maintenance or node in capacity.drained:
        return "is in maintenance"
    if have.memory_bytes == 0:
        return "has not reported its memory"
    return ""


def _refusal(
    node: NodeName,
    guest: DesiredGuest,
    observed: Observed,
    capacity: Capacity,
    memory_bytes: int,
) -> Refusal:
    if why := unavailable(node, observed, capacity):
        return Hold.NO_NODE, why
    if clashing := conflicts(guest, node, capacity):
        return Hold.NO_NODE, f"runs {', '.join(clashing)} (apartFrom)"
    return _memory_refusal(node, capacity, memory_bytes)


def _memory_refusal(node: NodeName, capacity: Capacity, memory_bytes: int) -> Refusal:
    free = max(0, capacity.memory_free(node))
    if memory_bytes <= free:
        return None
    kept = capacity.for_failover.get(node, 0)
    return Hold.NO_CAPACITY, (
        f"has {free / GIB:.1f}GiB of memory left for guests ({memory_bytes / GIB:.1f}GiB required)"
        + (f", and keeps {kept / GIB:.1f}GiB free for a failover" if kept else "")
    )


def _fit_for_backup(
    guest: DesiredGuest, candidates: list[NodeName], capacity: Capacity
) -> list[NodeName]:
    """Return the nodes on which the guest in a backup can start, or all if there are none.

    A lost ISO file or hook script must not prevent the restore of the data.
    """
    volume = guest.source.volume if isinstance(guest.source, BackupSource) else ""
    content = capacity.observed.backup_contents.get(volume)
    if not isinstance(content, Known) or len(candidates) < 2:
        return candidates
    have = content.value.config
    nics = {nic.slot: nic.properties for nic in guest.nics}
    nics = {slot: nic.properties for slot, nic in have.nics.items()} | nics
    needs = start_needs.of_hardware(
        guest.kind, {**have.options, **guest.options}, [*have.disks.values()]
    )
    needs = replace(needs, storages=(), nics=[*nics.values()])
    return [
        node for node in candidates if not can_start.refusal(needs, node, capacity)
    ] or candidates


def _with_wanted_services(
    guest: DesiredGuest, candidates: list[NodeName], capacity: Capacity
) -> list[NodeName]:
    """Return the nodes that run a service of ``togetherWith``, or all if there are none."""
    preferred = [
        node
        for node in candidates
        if any(capacity.services(node).get(name, 0) > 0 for name in guest.placement.together_with)
    ]
    return preferred or candidates


def _score(
    guest: DesiredGuest, node: NodeName, capacity: Capacity, *, moves: bool
) -> tuple[int, int, bool, float, NodeName]:
    replicas = capacity.services(node).get(guest.service, 0) if guest.placement.spread else 0
    preferred = guest.placement.preferred
    rank = preferred.index(node) if node in preferred else len(preferred)
    share = capacity.memory_reserved(node) / capacity.node(node).memory_bytes
    return replicas, rank, moves, share, node


def refusals_text(refusals: Mapping[NodeName, str]) -> str:
    """Return why nodes can't run a guest. Nodes with the same reason are named together."""
    nodes: dict[str, list[NodeName]] = {}
    for node, text in sorted(refusals.items()):
        nodes.setdefault(text, []).append(node)
    return "; ".join(
        f"{first} (and also {', '.join(others)}) {text}" if others else f"{first} {text}"
        for text, (first, *others) in nodes.items()
    )


def _no_node(guest: DesiredGuest, refusals: Mapping[NodeName, _Reason]) -> Held:
    reasons = {one[0] for one in refusals.values()}
    order = (Hold.NO_CAPACITY, Hold.NO_STORAGE, Hold.NO_TEMPLATE, Hold.NO_BRIDGE, Hold.NO_NODE)
    reason = next((hold for hold in (Hold.NO_DEVICE, *order) if hold in reasons), Hold.NO_NODE)
    detail = refusals_text({node: one[1] for node, one in refusals.items()})
    named = {node: one for node, one in sorted(refusals.items()) if one[0] is reason}
    own = [one.remedy for one in named.values() if isinstance(one, can_start.Obstacle)]
    if own and reason not in {Hold.NO_CAPACITY, Hold.NO_BRIDGE}:
        remedy = own[0]
    elif reason is Hold.NO_TEMPLATE:
        remedy = _source_remedy(guest, min(named))
    else:
        remedy = _remedy(guest, reason)
    message = f"No node can run {guest.name}: {detail or 'no node is allowed'}."
    return Held(reason=reason, message=message, remedy=remedy)


def _source_remedy(guest: DesiredGuest, node: NodeName) -> str:
    """Return how to get the file, backup or template from which a guest is created."""
    source = guest.source
    if isinstance(source, BackupSource):
        return "Allow the node with the backup in spec.placement, or choose another backup."
    if not isinstance(source, ArchiveSource | ImageSource | IsoSource):
        return _REMEDIES[Hold.NO_TEMPLATE]
    storage, _, path = source.volume.partition(":")
    name, command = path.partition("/")[2], can_start.download_command(source.volume, node)
    offered = f" For an archive from Proxmox: `pveam download {storage} {quote(name)}`."
    return (
        f"Correct spec.source, or download the file as root on {node}: `{command}`."
        f"{offered if isinstance(source, ArchiveSource) else ''}"
    )


def _remedy(guest: DesiredGuest, reason: Hold) -> str:
    source = guest.source
    if not isinstance(source, BackupSource) or reason not in {Hold.NO_CAPACITY, Hold.NO_STORAGE}:
        return _REMEDIES[reason]
    if source.identity is Identity.NEW:
        return f"{_REMEDIES[reason]} source.backup.storage chooses the storage for all disks."
    return (
        "Free resources or bring the storage back. To put all disks on another storage, repeat"
        " `qlop restore` with `--storage STORAGE`."
    )


_REMEDIES = {
    Hold.NO_CAPACITY: "Write less memory or smaller disks in the manifest, make room on a node"
    " or its storage, or allow other nodes in spec.placement.",
    Hold.NO_STORAGE: "Make the storage available on the node, choose another storage, or allow"
    " other nodes in spec.placement.",
    Hold.NO_TEMPLATE: "Make the template available on a node that can run the guest, or choose"
    " another template in spec.source. A clone can't leave the template's node if it has a local"
    " ISO file, or is linked to a local disk.",
    Hold.NO_BRIDGE: "Create the bridge on the node, choose another one in networks, or allow"
    f" other nodes in spec.placement. {VNET}",
    Hold.NO_DEVICE: device_check.REMEDY,
    Hold.NO_NODE: "Bring a node back, or allow other nodes in spec.placement.",
}
