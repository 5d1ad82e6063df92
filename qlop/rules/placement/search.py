"""Find nodes for many guests at once, so that as few as possible have no place.

Placing one guest after the other often fails although all of them fit. So the first attempt is
followed by an exact search (branch and bound). If that reaches its limit, a local search improves
the result. Limits count steps, not time: the same input always gives the same result.
OR-tools would be large, and slow to import.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field
from itertools import accumulate

from qlop.model.ids import NodeName, ServiceName, StorageId, VmId
from qlop.model.value_class import value_class

EXACT_STEPS = 60_000
"""How many pairs of a guest and a node the exact search tries. Enough for small clusters."""
EXACT_GUESTS_MAX = 40
"""With more guests, the exact search would not end within its steps."""
REPACK_STEPS = 40_000
"""How often the local search places a guest."""


@value_class
class Demand:
    """What a guest needs. ``nodes`` are the possible nodes, each with a rank: lower is better."""

    vmid: VmId
    memory_bytes: int
    nodes: Mapping[NodeName, int]
    space: Mapping[StorageId, int] = field(default_factory=dict)
    space_on: Mapping[NodeName, Mapping[StorageId, int]] = field(default_factory=dict)
    """The space on the nodes that have some of the disks already."""
    service: ServiceName | None = None
    apart_from: frozenset[ServiceName] = frozenset()
    """Services that must be on other nodes. Their demands must name this service too."""

    def space_at(self, node: NodeName) -> Mapping[StorageId, int]:
        """Return the space that the guest needs on a node."""
        return self.space_on.get(node, self.space)


@value_class
class FreeCapacity:
    """The free memory of each node, and the free space of its local storages."""

    memory: Mapping[NodeName, int]
    space: Mapping[tuple[StorageId, NodeName], int] = field(default_factory=dict)


@value_class
class Placed:
    """The node of each guest that has a place. ``is_proven``: no result places more guests."""

    nodes: Mapping[VmId, NodeName]
    is_proven: bool
    left: FreeCapacity


def place(demands: Iterable[Demand], room: FreeCapacity, *, effort: float = 1.0) -> Placed:
    """Return nodes for as many guests as possible. ``effort`` scales the limits of the search."""
    packing = _Packing(room)
    guests = sorted(
        (guest for guest in demands if any(packing.fits(guest, node) for node in guest.nodes)),
        key=lambda guest: (-guest.memory_bytes, guest.vmid),
    )
    most = bisect_right(_sums(guests), sum(packing.memory.values()))
    for guest in guests:
        for node in packing.ranked(guest)[:1]:
            packing.add(guest, node)
    best = packing.nodes
    if len(best) < most and len(guests) <= EXACT_GUESTS_MAX:
        exact = _ExactSearch(guests, room, best, int(EXACT_STEPS * effort))
        exact.visit(0)
        best = exact.best
        if exact.steps > 0:
            most = len(best)
    if len(best) < most:
        best = max(best, _repacked(guests, room, most, int(REPACK_STEPS * effort)), key=len)
    packing = _Packing(room)
    for guest in guests:
        if guest.vmid in best:
            packing.add(guest, best[guest.vmid])
    return Placed(nodes=best, is_proven=len(best) == most, left=packing.left(room))


def _sums(guests: Sequence[Demand]) -> list[int]:
    """Return the memory of the smallest guest, of the two smallest, and so on."""
    return list(accumulate(guest.memory_bytes for guest in reversed(guests)))


class _Packing:
    """Guests on nodes, and the room that is left."""

    def __init__(self, room: FreeCapacity) -> None:
        self.memory = {node: max(0, free) for node, free in room.memory.items()}
        self.nodes: dict[VmId, NodeName] = {}
        self._space = Counter({key: max(0, free) for key, free in room.space.items()})
        self._services = {node: dict[ServiceName | None, int]() for node in room.memory}

    def fits(self, guest: Demand, node: NodeName) -> bool:
        if guest.memory_bytes > self.memory[node] or node not in guest.nodes:
            return False
        if guest.apart_from and any(map(self._services[node].get, guest.apart_from)):
            return False
        return not guest.space or all(
            size <= self._space[name, node] for name, size in guest.space_at(node).items()
        )

    def ranked(self, guest: Demand) -> list[NodeName]:
        """Return the nodes with room for a guest: by rank, replicas, and then free memory."""
        found = sorted(
            (
                rank,
                self._services[node].get(guest.service, 0) if guest.service else 0,
                -self.memory[node],
                node,
            )
            for node, rank in guest.nodes.items()
            if self.fits(guest, node)
        )
        return [choice[-1] for choice in found]

    def left(self, room: FreeCapacity) -> FreeCapacity:
        """Return the rest of ``room``. It stays negative where it was."""
        return FreeCapacity(
            memory={node: min(free, self.memory[node]) for node, free in room.memory.items()},
            space={key: min(free, self._space[key]) for key, free in room.space.items()},
        )

    def add(self, guest: Demand, node: NodeName) -> None:
        self.nodes[guest.vmid] = node
        self._count(guest, node, 1)

    def add_to_first(self, guest: Demand, nodes: Iterable[NodeName]) -> None:
        for node in nodes:
            if self.fits(guest, node):
                self.add(guest, node)
                return

    def remove(self, guests: Iterable[Demand]) -> None:
        for guest in guests:
            if guest.vmid in self.nodes:
                self._count(guest, self.nodes.pop(guest.vmid), -1)

    def _count(self, guest: Demand, node: NodeName, sign: int) -> None:
        self.memory[node] -= sign * guest.memory_bytes
        self._services[node][guest.service] = self._services[node].get(guest.service, 0) + sign
        for name, size in guest.space_at(node).items():
            self._space[name, node] -= sign * size


class _ExactSearch:
    """Tries each node for each guest, largest first, unless the result can't beat ``best``."""

    def __init__(
        self, guests: Sequence[Demand], room: FreeCapacity, best: dict[VmId, NodeName], steps: int
    ) -> None:
        self._guests, self._sums, self._packing = guests, _sums(guests), _Packing(room)
        self.best, self.steps = best, steps

    def visit(self, position: int) -> None:
        packing, left = self._packing, len(self._guests) - position
        usable = sum(free for free in packing.memory.values() if free >= self._sums[0])
        most = len(packing.nodes) + min(left, bisect_right(self._sums, usable))
        if most <= len(self.best) or self.steps <= 0:
            return
        if not left:
            self.best = dict(packing.nodes)
            return
        guest = self._guests[position]
        self.steps -= len(guest.nodes)
        for node in packing.ranked(guest):
            packing.add(guest, node)
            self.visit(position + 1)
            packing.remove([guest])
        self.visit(position + 1)


def _repacked(
    guests: Sequence[Demand], room: FreeCapacity, most: int, steps: int
) -> dict[VmId, NodeName]:
    """Return a result of the local search: empty three nodes and fill them again, many times.

    A change is kept if it places more guests, or collects the free memory on fewer nodes.
    """
    packing, nodes, numbers = _Packing(room), sorted(room.memory), _Numbers()
    for guest in (*guests[-most:], *reversed(guests[:-most])):
        packing.add_to_first(guest, sorted(nodes, key=packing.memory.__getitem__))
    while steps > 0 and len(packing.nodes) < most:
        chosen = [nodes[numbers.below(len(nodes))] for _ in range(3)]
        before = [
            (guest, node)
            for guest in guests
            if (node := packing.nodes.get(guest.vmid)) and node in chosen
        ]
        outside = [guest for guest in guests if guest.vmid not in packing.nodes]
        moved = [
            *(guest for guest, _ in before),
            outside[-1 - numbers.below(numbers.below(len(outside)) + 1)],
        ]
        score = _score(packing)
        packing.remove(moved)
        for guest in sorted(
            moved, key=lambda guest: -guest.memory_bytes * (1 + numbers.below(16))
        ):
            packing.add_to_first(guest, chosen)
        if _score(packing) < score:
            packing.remove(moved)
            for guest, node in before:
                packing.add(guest, node)
        steps -= len(moved)
    return packing.nodes


def _score(packing: _Packing) -> tuple[int, int]:
    return len(packing.nodes), sum(free * free for free in packing.memory.values())


class _Numbers:
    """A fixed sequence of numbers without a visible pattern (a linear congruential generator)."""

    def __init__(self) -> None:
        self._state = 1

    def below(self, limit: int) -> int:
        self._state = (self._state * 6364136223846793005 + 1442695040888963407) % 2**64
        return (self._state >> 33) % limit
