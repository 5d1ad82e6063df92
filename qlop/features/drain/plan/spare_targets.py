"""Search targets for a drain that leave room for the failure of another node.

A drain prefers the emptiest nodes. That can use up the only place of a large guest.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations, islice, product

from qlop.features.drain.plan import targets
from qlop.features.drain.plan.move import Move
from qlop.features.drain.plan.node_failures import after_moves, unplaced_count
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.placement import search
from qlop.guests.placement.search import Demand
from qlop.model.ids import NodeName, VmId
from qlop.model.plan.plan import PlanInput

CHECKED_GUESTS_MAX = 10_000
"""Each candidate costs a check of all guests: 250 candidates in a cluster of 40 guests."""
CANDIDATES_MAX = 2_000
"""How many variants are tried for one improvement, including those that do not fit."""

Targets = Mapping[VmId, NodeName]


def best_targets(source: PlanInput, moves: Sequence[Move]) -> Targets:
    """Return the targets of ``moves``, or others with which fewer guests would have no place."""
    best: Targets = {move.guest.vmid: move.target for move in moves if move.target}
    builder = PlanBuilder(source)
    room = targets.room_of(builder)
    if len(room.memory) < 3:  # After a failure, one node must run all guests in any case.
        return best
    demands = [  # PVE HA chooses the nodes of its guests.
        targets.demand_of(builder, move, [move.target] if move.is_moved_by_ha else room.memory)
        for move in sorted(moves, key=lambda move: -move.guest.memory_bytes)
        if move.target
    ]
    fewest, checks = (
        unplaced_count(after_moves(source, best)),
        CHECKED_GUESTS_MAX // (1 + len(source.observed.guests)),
    )
    variants = islice(_variants(best, demands), CANDIDATES_MAX)
    while fewest and checks and (tried := next(variants, None)) is not None:
        fixed = [replace(one, nodes={tried[one.vmid]: 0}) for one in demands]
        if search.place(fixed, room, effort=0).nodes != tried:
            continue
        checks -= 1
        if (count := unplaced_count(after_moves(source, tried))) < fewest:
            best, fewest = tried, count
            variants = islice(_variants(best, demands), CANDIDATES_MAX)
    return best


def _variants(first: Targets, demands: Sequence[Demand]) -> Iterator[Targets]:
    """Yield all other targets: first with one guest changed, then with two, and so on."""
    others = {
        one.vmid: nodes
        for one in demands
        if one.memory_bytes and (nodes := [node for node in one.nodes if node != first[one.vmid]])
    }
    for count in range(1, len(others) + 1):
        for changed in combinations(others, count):
            for chosen in product(*(others[vmid] for vmid in changed)):
                yield {**first, **dict(zip(changed, chosen, strict=True))}
