"""Make problems of placement, and solve them with OR-tools."""

import random
from collections.abc import Mapping, Sequence

from ortools.sat.python import cp_model

from qlop.model.ids import NodeName, ServiceName, StorageId, VmId
from qlop.rules.placement.search import Demand, FreeCapacity

LOCAL = StorageId("local")


def problem(nodes: int, guests: int, seed: int) -> tuple[list[Demand], FreeCapacity]:
    """Return the guests of a failed node, and other nodes with about as much room as they need."""
    draw = random.Random(f"{nodes} {guests} {seed}")
    names = [NodeName(f"pve{number}") for number in range(1, nodes)]
    demands = [
        Demand(
            vmid=VmId(number),
            memory_bytes=draw.choice([1, 2, 2, 3, 4, 4, 6, 8, 8, 12, 16, 24, 32]),
            nodes={name: 0 for name in names if number % 4 or draw.random() < 0.7},
            space={LOCAL: draw.randint(10, 90)} if number % 3 == 0 else {},
            service=ServiceName(f"s{number}"),
            apart_from=frozenset({ServiceName(f"s{number ^ 1}")} if number % 8 < 2 else ()),
        )
        for number in range(guests)
    ]
    shares = {name: draw.uniform(0.3, 1.7) for name in names}
    unit = sum(one.memory_bytes for one in demands) * draw.uniform(0.9, 1.2) / sum(shares.values())
    return demands, FreeCapacity(
        memory={name: round(unit * share) for name, share in shares.items()},
        space={(LOCAL, name): 50 + 20 * guests // len(names) for name in names},
    )


def most_placed(
    demands: Sequence[Demand],
    room: FreeCapacity,
    fixed: Mapping[VmId, NodeName] | None = None,
    *,
    limit: float = 5,
) -> int:
    """Return how many guests can have a place, -1 if the nodes in ``fixed`` break a rule.

    If the solver reaches its ``limit`` of work, this is its upper bound.
    """
    model = cp_model.CpModel()
    on = {(one.vmid, node): model.new_bool_var("") for one in demands for node in one.nodes}
    for one in demands:
        model.add_at_most_one(on[one.vmid, node] for node in one.nodes)
    for node, free in room.memory.items():
        here = {one.service: (one, on[one.vmid, node]) for one in demands if node in one.nodes}
        model.add(sum(one.memory_bytes * is_on for one, is_on in here.values()) <= free)
        model.add(
            sum(one.space.get(LOCAL, 0) * is_on for one, is_on in here.values())
            <= room.space[LOCAL, node]
        )
        for one, is_on in here.values():
            for other in one.apart_from & here.keys():
                model.add_at_most_one(is_on, here[other][1])
    model.add_bool_and(on[key] for key in (fixed or {}).items())
    model.maximize(sum(on.values()))
    solver = cp_model.CpSolver()
    solver.parameters.num_workers, solver.parameters.max_deterministic_time = 1, limit
    return -1 if solver.solve(model) == cp_model.INFEASIBLE else int(solver.best_objective_bound)
