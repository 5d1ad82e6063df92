"""Measure the first commands on an existing cluster, and how they grow with its size."""

import shutil
from typing import Any

from bench import commands, serve, turns
from bench.turns import Cost, Job, Programs

SIZES = (1000, 3000)
ADOPT = "adopt --all"


def measure(*sizes: int) -> list[dict[str, Any]]:
    """Return a row for each command and size.

    ``growth`` is the CPU for one guest, compared with the first size. Linear growth gives 1 or less.
    """
    costs = {guests: _costs(guests) for guests in sizes or SIZES}
    first = next(iter(costs))
    return [
        {
            "qlop": cost.name,
            "guests": guests,
            "cpu_s": cost.cpu_s,
            "calls": cost.calls,
            "growth": (cost.cpu_s / guests) / (base.cpu_s / first),
            "wanted": "growth 1" + (", 20 s for 1,000" if cost.name == ADOPT else ""),
        }
        for guests, found in costs.items()
        for cost, base in zip(found, costs[first], strict=True)
    ]


def _costs(guests: int) -> list[Cost]:
    with serve.vms(guests) as served:
        programs, cache = Programs(served), served.directory / "cache"
        adopt = Job(
            name=ADOPT,
            run=lambda: programs.qlop("adopt", "--all"),
            is_done=lambda said: "adopted" in said,  # The exit code and the plan prove the rest.
        )
        plan = commands.plan(programs, "plan, empty cache", lambda: shutil.rmtree(cache))
        return turns.in_turns(served, 1, commands.import_jobs(programs, guests)[0], adopt, plan)
