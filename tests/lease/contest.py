"""Let three daemons compete for the lease during accidents, and count how often two of them act.

python -m tests.lease.contest 2000
"""

import asyncio
import random
import sys
from collections import Counter
from dataclasses import dataclass, field
from statistics import quantiles

from pvesim.accidents.commands import do
from tests import virtual_time
from tests.lease.machines import NODES, Machine, cluster_with_lease, set_lease
from tests.virtual_time import BEGAN, now_s

ACTION_S = 8.0
"""The longest time from the last check of the lease until PVE has the change."""
ACCIDENTS = (
    "kill",
    "stop",
    "pause",
    "pause-vm",
    "cut",
    "isolate",
    "lost",
    "slow",
    "digest",
    "edit",
)


@dataclass(slots=True)
class Result:
    """The sums of all runs."""

    actions: int = 0
    overlaps: int = 0
    """Actions that began while another daemon was acting, or had taken over."""
    paused_in_action: int = 0
    """The same, by a VM that was paused together with its clock during that very action."""
    takeovers_s: list[float] = field(default_factory=list)
    accidents: Counter[str] = field(default_factory=Counter)


class Contest:
    """One run. The same seed gives the same accidents."""

    def __init__(self, seed: int, group: asyncio.TaskGroup, result: Result) -> None:
        self._random, self._group, self._result = random.Random(seed), group, result
        self._cluster = cluster_with_lease()
        self._tasks: dict[Machine, list[asyncio.Task[None]]] = {}
        self._acted_at: dict[Machine, float] = {}

    async def run(self) -> None:
        for node in NODES:
            self._start(node)
        for _ in range(3):
            await asyncio.sleep(self._random.uniform(1, 40))
            await self._accident(self._random.choice(ACCIDENTS))
        ends = [
            max(one.paused_until, one.cut_until, one.loses_answers_until) for one in self._tasks
        ]
        await asyncio.sleep(max(*ends, now_s()) - now_s() + self._random.uniform(15, 20))
        self._kill(await self._next_holder())
        killed_at = now_s()
        await self._next_holder()
        self._result.takeovers_s.append(now_s() - killed_at)
        for machine in list(self._tasks):
            self._kill(machine)

    def _holder(self) -> Machine | None:
        awake = (one for one in self._tasks if one.paused_until <= now_s())
        return next((one for one in awake if not one.lease.obstacle()), None)

    async def _next_holder(self) -> Machine:
        async with asyncio.timeout(120):
            while (found := self._holder()) is None:  # noqa: ASYNC110 - virtual time
                await asyncio.sleep(0.25)
        return found

    def _start(self, node: str | None) -> None:
        machine = Machine(self._cluster, node=node, standby_wait_s=30)
        machine.speed = self._random.uniform(0.97, 1.03)
        machine.offset_s = self._random.uniform(-1e6, 1e6)
        work = (machine.lease.run(), self._act(machine))
        self._tasks[machine] = [self._group.create_task(one) for one in work]

    def _kill(self, machine: Machine) -> None:
        for task in self._tasks.pop(machine):
            task.cancel()

    async def _act(self, machine: Machine) -> None:
        """Make changes as the executor does. Each daemon always has something to change."""
        while True:
            await asyncio.sleep(self._random.uniform(1, ACTION_S))
            await machine.awake()
            offset_s = machine.offset_s
            if machine.lease.obstacle() or await machine.lease.confirm():
                continue
            await asyncio.sleep(
                3 * machine.delay_s
            )  # The executor reads the guest and the quorum.
            await machine.awake()
            if machine.lease.obstacle():
                continue
            self._result.actions += 1
            others = (at for one, at in self._acted_at.items() if one is not machine)
            overlaps = any(now_s() - at < ACTION_S for at in others)
            if machine.offset_s != offset_s:
                self._result.paused_in_action += overlaps
            else:
                self._result.overlaps += overlaps
                self._acted_at[machine] = now_s()

    async def _accident(self, name: str) -> None:
        self._result.accidents[name] += 1
        anyone, seconds = self._random.choice([*self._tasks]), self._random.uniform(5, 60)
        machine = self._random.choice([anyone, *[self._holder() or anyone] * 3])
        match name:
            case "kill" | "stop":
                self._kill(machine)
                if name == "stop":
                    await asyncio.sleep(ACTION_S)
                    await machine.lease.release()
                self._start(machine.node)
            case "pause" | "pause-vm":
                machine.pause(self._random.choice([seconds, 600]), stops_clock=name == "pause-vm")
            case "cut":
                machine.cut_until = now_s() + seconds
            case "lost":
                machine.loses_answers_until = now_s() + seconds
            case "isolate":
                do(self._cluster, f"node {machine.node} isolate", BEGAN.timestamp() + now_s())
                await asyncio.sleep(seconds)
                do(self._cluster, f"node {machine.node} rejoin", BEGAN.timestamp() + now_s())
            case "slow":
                before, machine.delay_s = machine.delay_s, seconds / 4
                await asyncio.sleep(60)
                machine.delay_s = before
            case "digest":
                for number in range(200):
                    set_lease(self._cluster, str(number), "other")
                    await asyncio.sleep(self._random.uniform(0, 0.1))
            case _:
                set_lease(self._cluster, "edited by hand")


def contests(seeds: range) -> Result:
    """Run one contest for each seed."""
    result = Result()

    async def one(seed: int) -> None:
        async with asyncio.TaskGroup() as group:
            await Contest(seed, group, result).run()

    for seed in seeds:
        virtual_time.run(one(seed))
    return result


def main() -> int:
    result = contests(range(int(sys.argv[1])))
    times = quantiles(result.takeovers_s, n=100)
    sys.stdout.write(
        f"{len(result.takeovers_s)} runs, {result.actions} actions, {dict(result.accidents)}\n"
        f"two daemons acted: {result.overlaps}; after a VM was paused in the middle of an action:"
        f" {result.paused_in_action}\ntakeover: p50 {times[49]:.1f} s, p99 {times[98]:.1f} s\n"
    )
    return bool(result.overlaps)


if __name__ == "__main__":
    sys.exit(main())
