"""Choose the node for a guest of a dead node, and reserve its room there."""

from collections.abc import Sequence
from dataclasses import replace

from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.guest import start_needs
from qlop.model.guest.start_needs import StartNeeds
from qlop.model.ids import NodeName
from qlop.model.plan.site_restore import Comeback
from qlop.model.verdict import Held, Hold
from qlop.recovery.site_restore.site_plan import with_hold
from qlop.recovery.site_restore.stranded import Stranded
from qlop.rules.builder.backup_content import content_of
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import missing_cds
from qlop.rules.config import can_start
from qlop.rules.creation import creation_actions
from qlop.rules.dead_node import means
from qlop.rules.placement import choose_node


def starts_unchanged(builder: PlanBuilder, stranded: Stranded, node: NodeName) -> bool:
    """Return whether a node has all that a guest needs, apart from its local disks and memory."""
    hardware = stranded.hardware
    needs = replace(_needs(stranded), storages=hardware.storages, volumes=hardware.files)
    return not hardware.ties and can_start.refusal(needs, node, builder.capacity) is None


def _needs(stranded: Stranded) -> StartNeeds:
    """Return what a node must have for a guest. Its CDs and devices can be removed."""
    hardware = stranded.hardware
    return StartNeeds(
        home=stranded.dead,
        storages=sorted({*map(means.storage_of, hardware.volumes)}),
        nics=[{"bridge": bridge} for bridge in hardware.bridges],
    )


def memory_of(stranded: Stranded) -> int:
    """Return the memory of the first start. Less in a manifest is a later change."""
    declared = stranded.want.memory_bytes if stranded.want is not None else 0
    return max(declared, stranded.hardware.memory_bytes or stranded.guest.memory_bytes)


def reserve(builder: PlanBuilder, stranded: Stranded, node: NodeName, size: int) -> None:
    """Count a guest as running on a node."""
    if stranded.want is None:
        builder.capacity.reserve_memory(node, size)
    else:
        builder.capacity.add_guest(node, stranded.want.service, size)


def for_start(
    builder: PlanBuilder, stranded: Stranded, row: Comeback, among: Sequence[NodeName], size: int
) -> Comeback:
    """Return the row of a guest that starts as it is. ``among`` has its replicas, the best first."""
    hardware = stranded.hardware
    files = StartNeeds(home=stranded.dead, storages=hardware.storages, volumes=hardware.files)
    node = _choose(builder, stranded, among, size, files)
    if isinstance(node, Held):
        node = _choose(builder, stranded, among, size, StartNeeds(home=stranded.dead))
    if isinstance(node, Held):
        return with_hold(row, _with_remedy(node))
    reserve(builder, stranded, node, size)
    cds = tuple(cd.slot for cd in hardware.cds if missing_cds.is_missing(builder, cd.volume, node))
    row = _with_files(builder, replace(row, node=node, cds=cds), hardware.files)
    if not hardware.ties:
        return row
    return row.needing(
        f"It uses devices or folders of {stranded.dead}: {', '.join(hardware.ties)}. Provide them"
        f" on {node} before you paste the commands, or add `--skip {stranded.name}`."
    )


def _choose(
    builder: PlanBuilder,
    stranded: Stranded,
    among: Sequence[NodeName],
    size: int,
    more: StartNeeds,
) -> NodeName | Held:
    inputs, capacity, want = builder.inputs, builder.capacity, stranded.want
    needs = [_needs(stranded), more]
    if want is not None:
        needs.append(replace(can_start.declared(want), home=stranded.dead, volumes=()))

    def refuses(node: NodeName) -> choose_node.Refusal:
        for need in needs:
            if obstacle := can_start.refusal(need, node, capacity):
                return obstacle
        return None

    # A guest with unknown disks may turn out to have a replica.
    first = _first_nodes(stranded, among or _job_targets(builder, stranded))
    if want is None:
        nodes = among or sorted(inputs.observed.nodes.keys() - {stranded.dead})
        return choose_node.for_unmanaged(
            nodes, first, capacity, refuses=refuses, memory_bytes=size
        )
    return choose_node.choose(
        _placed(builder, stranded, first, among),
        inputs.desired.cluster,
        inputs.observed,
        capacity,
        refuses=refuses,
        memory_bytes=size,
    )


def _job_targets(builder: PlanBuilder, stranded: Stranded) -> list[NodeName]:
    return sorted(means.replica_nodes(stranded.guest.vmid, stranded.dead, builder.inputs.observed))


def for_restore(
    builder: PlanBuilder, stranded: Stranded, row: Comeback, backup: BackupSource
) -> Comeback:
    """Return the row of a managed guest with the node on which its backup is restored."""
    inputs, content = builder.inputs, content_of(builder, backup.volume)
    if isinstance(content, Held):
        return with_hold(row, content)
    # From the node of its replica, the guest can later replicate to its home, and move there.
    want = _placed(builder, stranded, _first_nodes(stranded, _job_targets(builder, stranded)), ())
    request = creation_actions.CreationRequest(
        cluster=inputs.desired.cluster.name,
        guest=replace(want, source=backup, kind=content.kind, memory_bytes=memory_of(stranded)),
        vmid=stranded.guest.vmid,
        observed=inputs.observed,
        templates=builder.templates,
        capacity=builder.capacity,
    )
    node = creation_actions.place(request, inputs.desired.cluster, lambda _: None)
    if isinstance(node, Held):
        # Nobody should shut a guest down, and then learn that the disks do not fit either.
        tiny = replace(request, guest=replace(request.guest, memory_bytes=0))
        other = creation_actions.place(tiny, inputs.desired.cluster, lambda _: None)
        return with_hold(row, other if isinstance(other, Held) else _with_remedy(node))
    row = replace(row, node=node)
    creation = creation_actions.propose_creation(request, node)
    if creation.held is not None:  # Its commands need the new VMID.
        return row.needing(f"{creation.held.message} qlop shows root's command after the move.")
    saved = content.config
    files = start_needs.of_hardware(content.kind, saved.options, [*saved.disks.values()]).volumes
    queues = tuple(queue for queue in creation.steps[0].queues if queue.startswith("storage:"))
    row = _with_files(builder, replace(row, queues=queues), files)
    if ties := ", ".join(stranded.hardware.ties):
        return row.needing(f"It uses devices of {stranded.dead}: {ties}. Provide them on {node}.")
    return row


def _with_remedy(held: Held) -> Held:
    """Return a lack of memory with the remedy for an emergency."""
    if held.reason is not Hold.NO_CAPACITY:
        return held
    remedy = "To free memory, shut down less important guests, or leave them out with `--skip`."
    return replace(held, remedy=remedy)


def _with_files(builder: PlanBuilder, row: Comeback, files: Sequence[str]) -> Comeback:
    """Return a row that names the ISO files and snippets which its node lacks."""
    node = row.node
    assert node is not None, "the guest has a node"
    cds = [file for file in files if missing_cds.is_missing(builder, file, node)]
    if cds:
        row = row.noting(f"It starts without the CD {', '.join(cds)}, which {node} lacks.")
    rest = StartNeeds(home=node, volumes=[file for file in files if file not in cds])
    if obstacle := can_start.refusal(rest, node, builder.capacity):
        return row.needing(f"Its start fails as long as {node} {obstacle.text}. {obstacle.remedy}")
    return row


def _first_nodes(stranded: Stranded, nodes: Sequence[NodeName]) -> tuple[NodeName, ...]:
    """Return the nodes to prefer. A printed block stays right, so its node is the first."""
    if stranded.earlier is None:
        return tuple(nodes)
    return (stranded.earlier.target, *nodes)


def _placed(
    builder: PlanBuilder, stranded: Stranded, first: tuple[NodeName, ...], only: Sequence[NodeName]
) -> DesiredGuest:
    """Return a managed guest that prefers the nodes ``first``. If there are ``only``, it needs one."""
    want = stranded.want
    assert want is not None, "the guest is managed"
    nodes = only or builder.inputs.desired.cluster.nodes
    allowed = [node for node in nodes if choose_node.is_allowed(want, node)]
    placement = replace(want.placement, allowed=frozenset(allowed) - {stranded.dead})
    if first:
        placement = replace(placement, preferred=first, spread=False)
    return replace(want, placement=placement)
