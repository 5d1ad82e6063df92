"""Follow the scheduler of PVE HA, to find the nodes that would get more guests than fit.

It takes the guests in the order of their ids. By default, each goes to the node with the fewest
guests (PVE/HA/Usage/Basic.pm). Older versions count only HA guests, so both ways are tried.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from qlop.features.drain.plan.move import Move
from qlop.guests.builder.capacity import promised_bytes
from qlop.guests.changes import power
from qlop.guests.ownership.marks import config_of
from qlop.model.guest import hotplug
from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import Observed
from qlop.model.reading import Known
from qlop.model.units import MIB, rounded_size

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
        for counted in ([*filter(power.is_ha_managed, active)], active)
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
