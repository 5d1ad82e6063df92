"""Choose the nodes for guests that move, and explain why a guest has none."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from qlop.features.drain.plan.move import Move, blocked, how_to_end, waiting
from qlop.model.guest.guest import MigrationMode
from qlop.model.guest.start_needs import StartNeeds
from qlop.model.ids import NodeName
from qlop.model.plan import newer_data
from qlop.model.reading import Known
from qlop.model.units import rounded_size
from qlop.model.verdict import Held
from qlop.rules.builder.capacity import promised_bytes, storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import ha_move, migration, older_nodes, replication_targets, ways_to_move
from qlop.rules.changes.ways_to_move import Processor
from qlop.rules.config import can_start
from qlop.rules.ownership import ha
from qlop.rules.ownership.marks import config_of
from qlop.rules.placement import choose_node, search
from qlop.rules.placement.search import Demand, FreeCapacity, Placed

WITHOUT_JOB = 1_000_000
"""Added to the rank of a node that is not a replication target of a replicated guest."""
FAILED = 2 * WITHOUT_JOB
"""The best rank of a node to which the migration has failed."""
RESTART = 2 * FAILED
"""The best rank of a node to which a running VM can't move live."""
_OTHER_PROCESSOR = 1_000
"""A restart on the way back costs more than the preferences of a manifest."""


def free_capacity(builder: PlanBuilder) -> FreeCapacity:
    """Return the free memory and space of the nodes that can get guests."""
    observed, capacity = builder.inputs.observed, builder.capacity
    memory = {
        node: capacity.memory_free(node)
        for node in sorted(builder.inputs.desired.cluster.nodes)
        if not choose_node.unavailable(node, observed, capacity)
    }
    space = {key: capacity.storage_free(storage) for key, storage in observed.storages.items()}
    return FreeCapacity(memory=memory, space=space)


def demand_of(builder: PlanBuilder, move: Move, nodes: Iterable[NodeName]) -> Demand:
    """Return what a guest needs, and which of ``nodes`` could run it if they had room."""
    guest, service = move.guest, move.want.service if move.want is not None else None
    needs, observed = needs_of(builder, move), builder.inputs.observed
    jobs = replication_targets.jobs_of(guest, observed)
    return Demand(
        vmid=guest.vmid,
        memory_bytes=promised_bytes(guest, move.want),
        nodes={
            node: _rank(builder, move, node) + (WITHOUT_JOB if jobs and node not in jobs else 0)
            for node in nodes
            if node != guest.node
            and not (
                _rule_refusal(builder, move, node)
                or can_start.refusal(needs, node, builder.capacity)
            )
            and not (jobs and job_refusal(builder, move, node))
        },
        space=migration.bytes_copied(guest, config_of(guest), observed),
        space_on={
            node: migration.bytes_copied(guest, config_of(guest), observed, node) for node in jobs
        },
        service=service,
        apart_from=builder.capacity.apart_from(service) if service is not None else frozenset(),
    )


def by_processor(
    builder: PlanBuilder, move: Move, ranks: Mapping[NodeName, int]
) -> dict[NodeName, int]:
    """Return the ranks of nodes for a live move, which prefers an equal processor."""
    if move.mode is not MigrationMode.ONLINE:
        return dict(ranks)
    changed = {}
    for node, rank in ranks.items():
        processor = ways_to_move.processor_on(builder, move.guest, node)
        changed[node] = rank + processor * _OTHER_PROCESSOR
        if processor is Processor.LESSER:
            changed[node] = RESTART + max(0, rank)
    return changed


def place_live_first(demands: Sequence[Demand], room: FreeCapacity) -> Placed:
    """Return nodes for the guests. None gets the room that another needs for its live move."""
    narrowed = []
    for demand in demands:
        live = {node: rank for node, rank in demand.nodes.items() if rank < RESTART}
        narrowed.append(replace(demand, nodes=live or demand.nodes))
    placed = search.place(narrowed, room)
    if narrowed == demands:
        return placed
    return max(placed, search.place(demands, room), key=lambda result: len(result.nodes))


def reserve(builder: PlanBuilder, move: Move, node: NodeName) -> None:
    """Reserve the memory and the space of a guest on the node to which it moves."""
    guest, observed = move.guest, builder.inputs.observed
    if (
        move.want is None or move.in_flight is None
    ):  # ``in_flight.hold_if_busy`` has counted the others.
        builder.capacity.add_guest(node, move.replica[0], promised_bytes(guest, move.want))
    if isinstance(guest.config, Known):
        copied = migration.bytes_copied(guest, guest.config.value, observed, node)
        for name, size in copied.items():
            if (storage := storage_on(observed, name, node)) is not None:
                builder.capacity.reserve_space(storage, size)


def no_place(
    builder: PlanBuilder, move: Move, nodes: Iterable[NodeName], left: FreeCapacity
) -> Held:
    """Return why none of ``nodes`` can run a guest, in the room that the other guests have left."""
    observed, capacity = builder.inputs.observed, builder.capacity
    refusals, lacking, remedies, needs = {}, [], [], needs_of(builder, move)
    for node in sorted({*nodes} - {move.guest.node}):
        found = can_start.refusal(needs, node, capacity)
        why = (
            choose_node.unavailable(node, observed, capacity)
            or ("" if node in left.memory else "is not in spec.nodes")
            or _rule_refusal(builder, move, node)
            or (found.text if found else "")
            or job_refusal(builder, move, node)
        )
        if found and why == found.text:
            remedies.append(found.remedy)
        if node in move.check.too_old and why == move.check.refused[node]:
            remedies.append(older_nodes.remedy(node))
        if not why:
            size, what = _lack(builder, move, node, left)
            if size > 0:
                why = f"lacks {rounded_size(size)} of {what}"
                lacking.append((size, node, what))
        refusals[node] = why or "is needed for other guests"
    stale = [node for node, why in refusals.items() if why == ha_move.NO_FRESH_COPY]
    if soon := [node for node in stale if ha_move.is_copy_due(builder, move.guest, node)]:
        return waiting(f"The guest moves when {soon[0]} has a fresh copy of its disks.")
    is_own = ha.is_own(builder, move.guest)
    remedy = _own_ha_remedy(builder, move, stale) if is_own else _remedy(builder, move, refusals)
    if newer_data.nodes_of(builder.inputs, move.guest) & refusals.keys() and not move.is_recovery:
        remedy = newer_data.way_to_give_up(builder.inputs, move.guest)
    remedy = " ".join([remedy, *remedies[:1]])
    if lacking:
        size, node, what = min(lacking)
        remedy = f"Free {rounded_size(size)} of {what} on {node}."
        if what == "memory":
            remedy += (
                " Or stop this guest, or raise policy.memoryOvercommit in the Cluster document."
            )
        else:
            remedy += _space_advice(builder, move, node)
    if move.is_return:
        remedy += f" To leave the guests where they are: `qlop revoke {move.drain} --stay`."
    detail = choose_node.refusals_text(refusals) or "the cluster has no other node"
    head = "The guest can't return" if move.is_return else "No node can run the guest"
    return blocked(f"{head}: {detail}.", remedy)


def _space_advice(builder: PlanBuilder, move: Move, node: NodeName) -> str:
    """Explain how a nearly empty storage can lack space. Nobody could free any there."""
    observed = builder.inputs.observed
    advice = " After a move, a thin disk may use its full size."
    copied = migration.bytes_copied(move.guest, config_of(move.guest), observed, node)
    for name, size in copied.items():
        storage = observed.storages[name, node]
        if size <= builder.capacity.storage_unused(storage):
            continue
        if storage.plugin == "lvmthin":
            return f"{advice} {migration.KEEP_THIN}"
        return advice
    return f"{advice} To accept a fuller storage, lower policy.storageReserve in the Cluster document."


def _remedy(builder: PlanBuilder, move: Move, refusals: Mapping[NodeName, str]) -> str:
    without_job = [node for node, why in refusals.items() if why == replication_targets.NO_TARGET]
    if without_job:
        return replication_targets.remedy(move.guest, builder.inputs.observed, without_job[0])
    if (rule := move.check.rule) is not None:
        change = "Remove a node from" if rule.is_negative else "Add a node to"
        return f"{change} the HA {rule.kind} {rule.name}, or remove another reason."
    if move.want is not None and move.want.placement.allowed is not None:
        return "Add a node to spec.placement.nodes, or remove another reason."
    return "Remove the obstacle on one of these nodes."


def _own_ha_remedy(builder: PlanBuilder, move: Move, stale: Sequence[NodeName]) -> str:
    """Return how a guest gets a node. qlop would undo a change of its rules or jobs by hand."""
    if stale:
        return f"Repair the replication to {stale[0]}. `pvesr status` on {move.guest.node} shows the error."
    copies = replication_targets.nodes_with_copy(move.guest, builder.inputs.observed)
    if drained := sorted({*copies} & builder.capacity.drained):
        end = how_to_end(builder.inputs, drained[0])
        return f"Node {drained[0]} has a copy of the guest. End its drain: {end}."
    return (
        "Remove the obstacle on one of these nodes. Change HA rules and replication jobs in the"
        " manifest, because qlop writes them."
    )


def _lack(builder: PlanBuilder, move: Move, node: NodeName, left: FreeCapacity) -> tuple[int, str]:
    guest, observed = move.guest, builder.inputs.observed
    copied = migration.bytes_copied(guest, config_of(guest), observed, node)
    for name, size in sorted(copied.items()):
        if size > max(0, left.space[name, node]):
            return size - left.space[name, node], f"space in {name}"
    return promised_bytes(guest, move.want) - left.memory[node], "memory"


def _rule_refusal(builder: PlanBuilder, move: Move, node: NodeName) -> str:
    """Return which rule of a manifest or of PVE excludes a node, as a text after its name."""
    want, rule = move.want, move.check.rule
    if rule is not None and not rule.allows(node):
        return _awaited_copy(builder, move, node) or f"is excluded by the {rule.title}"
    if want is not None and not choose_node.is_allowed(want, node):
        return "is excluded by spec.placement"
    if (
        want is not None
        and builder.capacity.apart_from(want.service)
        and (clashing := choose_node.conflicts(want, node, builder.capacity))
    ):
        return f"runs {', '.join(clashing)} (apartFrom)"
    return move.check.refused.get(node, "")


def _awaited_copy(builder: PlanBuilder, move: Move, node: NodeName) -> str:
    """Return a refusal if qlop adds a node to the rule of a guest after its first copy."""
    guest = move.guest
    has_job = node in replication_targets.jobs_of(guest, builder.inputs.observed)
    if move.is_recovery or not (has_job and ha.is_own(builder, guest)):
        return ""
    return ha_move.copy_refusal(builder, guest, node)


def job_refusal(builder: PlanBuilder, move: Move, node: NodeName) -> str:
    """Return why the replication of a guest excludes a node, as a text after its name."""
    guest, is_own = move.guest, ha.is_own(builder, move.guest)
    is_bound = move.is_recovery or is_own or move.mode is MigrationMode.ONLINE
    why = newer_data.move_refusal(builder.inputs, guest, node) or replication_targets.refusal(
        guest, builder.inputs.observed, node, is_bound=is_bound
    )
    return why or (
        ha_move.copy_refusal(builder, guest, node) if is_own and not move.is_recovery else ""
    )


def needs_of(builder: PlanBuilder, move: Move) -> StartNeeds:
    """Return what a guest needs on its next node. A stopped one needs no file that it lacks now."""
    node, capacity = move.guest.node, builder.capacity
    if (needs := capacity.start_needs.get(move.guest.vmid)) is None:
        needs = capacity.start_needs[move.guest.vmid] = can_start.needs_of(move.guest, move.want)
    if needs.runs:
        is_counted = move.in_flight and not move.is_recovery
        return replace(needs, runs=False) if is_counted else needs
    kept = (
        one
        for one in needs.volumes
        if not can_start.refusal(StartNeeds(volumes=[one]), node, capacity)
    )
    return replace(needs, volumes=[*kept])


def _rank(builder: PlanBuilder, move: Move, node: NodeName) -> int:
    """Return how good a node is, lower is better: the home, togetherWith, spread, preferred."""
    home = builder.inputs.history.drains.homes.get(move.guest.vmid)
    if home is not None and home.node == node:
        return 0
    if move.want is None:
        return 1
    placement, services = move.want.placement, builder.capacity.services(node)
    if any(map(services.get, placement.together_with)):
        return 1
    replicas = services.get(move.want.service, 0) if placement.spread else 0
    return 2 + 2 * replicas + (node not in placement.preferred)
