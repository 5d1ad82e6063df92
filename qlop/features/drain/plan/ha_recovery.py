"""Find the nodes on which PVE HA would start the guests of a dead node.

PVE HA looks only at its rules (``select_service_node``, PVE/HA/Manager.pm). It chooses among the
remaining nodes by their load at that time, so a guest must be able to run on each of them.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from qlop.features.drain.plan import quorum, targets
from qlop.features.drain.plan.move import Move
from qlop.model.features.drain import HaRecovery
from qlop.model.guest import hotplug
from qlop.model.guest.guest import Disk, Power
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.ceph import is_on_ceph
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known, Unknown
from qlop.model.units import MIB, rounded_size
from qlop.rules.builder.capacity import promised_bytes
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import power, replication_targets
from qlop.rules.config import can_start
from qlop.rules.ownership.marks import config_of

_NOT_RECOVERED = frozenset({"disabled", "freeze"})


def recoveries(
    builder: PlanBuilder, moves: Sequence[Move], free: Mapping[NodeName, int]
) -> dict[VmId, HaRecovery]:
    """Return the result for the HA guests among the ``moves`` of one node."""
    observed = builder.inputs.observed
    chosen = {
        one: power.ha_targets(one.guest, observed) for one in moves if one.guest.is_ha_managed
    }
    needed = Counter[tuple[NodeName, ...]]()
    for move, nodes in chosen.items():
        needed[nodes] += start_bytes(move)
    found, overloads = {}, overloaded(chosen, free, observed)
    for move, nodes in chosen.items():
        certain, doubts = _of_nodes(builder, move, chosen)
        ceph = observed.ceph if observed.ceph and is_on_ceph(move.guest, observed) else None
        if isinstance(ceph, Unknown):
            why = f"The state of Ceph could not be read: {ceph.reason}."
            doubts.append((why, "Run `ceph status` on a node."))
        elif ceph and move.guest.node in ceph.value:
            certain.append(ceph.value[move.guest.node])
        crowded = [one[move] for one in overloads if move in one]
        problems = (
            *_of_services(move.guest, nodes, observed),
            *_of_cluster(builder, move.guest, nodes),
            *_of_guest(move.guest, observed),
            *certain,
            *_of_memory(start_bytes(move), nodes, needed, free),
            *(crowded if len(crowded) > 1 else ()),
        )
        reason, remedy = problems[0] if problems else ("", "")
        needs_copy = bool(local_disks(move.guest, observed))
        found[move.guest.vmid] = HaRecovery(
            nodes=nodes,
            needs_copy=needs_copy,
            reason=reason,
            remedy=remedy,
            doubt=next(iter((*_unread(observed), *doubts, *crowded)), None),
        )
    return found


def free_memory(builder: PlanBuilder) -> dict[NodeName, int]:
    """Return the free memory of each node. After a failure, its reserve may be used."""
    observed, policy = builder.inputs.observed, builder.inputs.desired.cluster.policy
    share = max(1, policy.memory_overcommit)
    free = {name: int(node.memory_bytes * share) for name, node in observed.nodes.items()}
    for guest in observed.guests.values():
        if guest.power is not Power.STOPPED and guest.node in free:
            free[guest.node] -= guest.memory_bytes
    return free


def local_disks(guest: ObservedGuest, observed: Observed) -> list[Disk]:
    """Return the disks and CDs on local storages. PVE writes a cloud-init drive at each start."""
    return [
        disk
        for _, disk in sorted(config_of(guest).disks.items())
        if disk.storage is not None
        and "cloudinit" not in disk.volume
        and disk.properties.get("shared") != "1"
        and not ((found := observed.storages.get((disk.storage, guest.node))) and found.shared)
    ]


def _unread(observed: Observed) -> Iterator[tuple[str, str]]:
    for what, found in (("state of PVE HA", observed.ha_services), ("votes", observed.votes)):
        if isinstance(found, Unknown):
            yield f"The {what} could not be read: {found.reason}.", "Run `qlop doctor`."


def _of_services(
    guest: ObservedGuest, nodes: Sequence[NodeName], observed: Observed
) -> Iterator[tuple[str, str]]:
    """Yield why PVE HA would do nothing. It also chooses a node whose local manager is dead."""
    if not isinstance(observed.ha_services, Known):
        return
    if problem := power.ha_problem(observed):
        yield problem
    for node in sorted({guest.node, *nodes} - observed.ha_services.value.working):
        yield (
            f"The HA service of {node} does not report.",
            (
                f"After a boot of {node}, wait two minutes. Otherwise run `systemctl start pve-ha-lrm` on"
                f" {node}, and check its clock."
            ),
        )


def _of_cluster(
    builder: PlanBuilder, guest: ObservedGuest, nodes: Sequence[NodeName]
) -> Iterator[tuple[str, str]]:
    observed = builder.inputs.observed
    is_judged = isinstance(observed.votes, Known) or not all(
        map(observed.is_online, observed.nodes)
    )
    if is_judged and (lost := quorum.lost_without(guest.node, observed)):
        yield lost
    if not nodes:
        yield (
            "The rules of PVE HA allow no other node that is online and not in maintenance.",
            "Check the nodes, and the rules under Datacenter > HA.",
        )
    if guest.ha_state == "error":
        yield "Its state in PVE HA is error.", power.ha_error_remedy_with_start(builder, guest)
    elif guest.ha_state in _NOT_RECOVERED:
        yield (
            f"Its state in PVE HA is {guest.ha_state}.",
            "Run `ha-manager status` on a node, and read the last tasks of the guest.",
        )


def _of_guest(guest: ObservedGuest, observed: Observed) -> Iterator[tuple[str, str]]:
    for disk in local_disks(guest, observed):
        if not (disk.is_cdrom or replication_targets.is_in_jobs(disk, guest, observed)):
            yield (
                f"Disk {disk.slot} on the local storage {disk.storage} can't be replicated.",
                "Move it to a shared storage, or to a ZFS pool without replicate=0.",
            )


def _of_nodes(
    builder: PlanBuilder, move: Move, chosen: Mapping[Move, Sequence[NodeName]]
) -> tuple[list[tuple[str, str]], list[tuple[str, str]]]:
    """Return the known obstacles and the doubts. Other guests of the dead node may come first."""
    certain, doubts = list[tuple[str, str]](), list[tuple[str, str]]()
    needs = targets.needs_of(builder, move)
    others = (
        [one for one in chosen if one is not move and one.is_recovery] if needs.mappings else []
    )
    for node in chosen[move]:
        rivals = [one.guest for one in others if node in chosen[one]]
        if found := can_start.obstacle(needs, node, builder.capacity, rivals):
            remedy = f"{found.remedy} Or exclude {node} with spec.placement.nodes."
            into = doubts if found.weight is can_start.Weight.UNKNOWN else certain
            into.append((f"PVE HA may choose {node}, which {found.text}.", remedy))
    for node in (move.guest.node, *chosen[move]):
        who = (
            "The shared storage" if node == move.guest.node else f"PVE HA may choose {node}, which"
        )
        for found in can_start.of_shared_disks(move.guest, node, builder.capacity):
            into = doubts if found.weight is can_start.Weight.UNKNOWN else certain
            into.append((f"{who} {found.text}.", found.remedy))
    refused = can_start.of_config(move.guest, builder.capacity)
    certain += [(f"Each node {lack.text}.", lack.remedy) for lack in refused]
    return certain, doubts


def _of_memory(
    size: int,
    nodes: tuple[NodeName, ...],
    needed: Mapping[tuple[NodeName, ...], int],
    free: Mapping[NodeName, int],
) -> Iterator[tuple[str, str]]:
    """Yield the nodes that are too small for a guest and those that have no other choice."""
    # A guest that has only one node is already part of what that node needs.
    added = size if len(nodes) > 1 else 0
    lacking = {node: needed.get((node,), 0) + added - free[node] for node in nodes}
    together = sum(total for others, total in needed.items() if {*others} <= {*nodes})
    lacking[NodeName(" or ".join(nodes))] = together - sum(free[node] for node in nodes)
    for where, lack in lacking.items():
        if size and lack > 0:
            yield (
                f"PVE HA may choose {where}, where {rounded_size(lack)} of memory would be missing.",
                f"Free {rounded_size(lack)} of memory on {where}.",
            )


# Follow the scheduler of PVE HA, to find the nodes that would get more guests than fit.
#
# It takes the guests in the order of their ids. By default, each goes to the node with the fewest
# guests (PVE/HA/Usage/Basic.pm). Older versions count only HA guests, so both ways are tried.

_Choices = Mapping[Move, Sequence[NodeName]]
_Problems = dict[Move, tuple[str, str]]


def start_bytes(move: Move) -> int:
    """Return the memory of a guest after a failover, which also applies a pending value."""
    size, have = promised_bytes(move.guest, move.want), config_of(move.guest)
    is_pending = size and "memory" in have.pending
    return max(size, hotplug.number(have.options, "memory") * MIB) if is_pending else size


def overloaded(
    chosen: _Choices, free: Mapping[NodeName, int], observed: Observed
) -> list[_Problems]:
    """Return the guests on a full node: for both ways to count, or one estimate by the load."""
    if len(chosen) < 2:
        return []
    if isinstance(observed.ha_services, Known) and not observed.ha_services.value.counts_guests:
        return [_scheduled(chosen, dict(free), observed, None)]
    active = [
        one
        for one in observed.guests.values()
        if one.power is not Power.STOPPED or one.ha_state in {"started", "error", "freeze"}
    ]
    return [
        _scheduled(chosen, dict(free), observed, Counter(one.node for one in counted))
        for counted in ([one for one in active if one.is_ha_managed], active)
    ]


def _scheduled(
    chosen: _Choices,
    free: dict[NodeName, int],
    observed: Observed,
    counts: Counter[NodeName] | None,
) -> _Problems:
    def load(node: NodeName, size: int) -> float:
        share = (size - free[node]) / observed.nodes[node].memory_bytes
        return share if counts is None else counts[node]

    placed, bound = dict[Move, NodeName](), dict[VmId, NodeName]()
    for move in sorted(filter(chosen.get, chosen), key=lambda one: power.ha_id(one.guest)):
        vmid, size = move.guest.vmid, start_bytes(move)
        node = bound.get(vmid) or min((load(one, size), one) for one in chosen[move])[1]
        placed[move] = node
        free[node] -= size
        if counts is not None:
            counts[node] += 1
        for group in observed.node_limits.together.values():
            bound |= dict.fromkeys(group if vmid in group else (), node)
    hint = " Or choose the static scheduler: Datacenter > Options > Cluster Resource Scheduling."
    return {
        move: (
            f"PVE HA may send several guests to {node}, where {lack} of memory would be missing.",
            f"Free {lack} of memory on {node}.{hint if counts and move.guest.vmid not in bound else ''}",
        )
        for move, node in placed.items()
        if free[node] < 0 and move.is_recovery and (lack := rounded_size(-free[node]))
    }
