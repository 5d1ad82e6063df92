"""Let daemons compete for the lease during accidents, and count how often two of them act.

python -m tests.upkeep.lease.contest 2000             three daemons with the lease alone
python -m tests.upkeep.lease.contest 2000 --standby   a daemon and its hot standby

A term lasts as long as one process writes the lease. A change is late if PVE accepts it after a
daemon of a later term was allowed to act.
"""

import asyncio
import random
import sys
from collections import Counter
from dataclasses import dataclass, field
from functools import partial
from statistics import quantiles

from pvesim.accidents.commands import do
from qlop.adapters.pve.calls import lease_calls
from qlop.ports import PortError, PveCall
from tests import virtual_time
from tests.upkeep.lease.machines import (
    NODES,
    PAIR,
    WITH_GUESTS,
    Machine,
    cluster_with_lease,
    set_lease,
)
from tests.virtual_time import BEGAN, now_s

ACTION_S = 8.0
"""The longest time from the last check of the lease until PVE has the change."""
PAUSED = "paused"
ACCIDENTS = (
    "kill",
    "stop",
    "pause",
    "pause-vm",
    "pause-at-change",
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
    late: Counter[str] = field(default_factory=Counter)
    """Late changes, by what had happened to their sender."""
    fenced: int = 0
    """Changes that were sent late, and that PVE refused because of their token."""
    takeovers_s: list[float] = field(default_factory=list)
    accidents: Counter[str] = field(default_factory=Counter)


class Contest:
    """One run. The same seed gives the same accidents."""

    def __init__(
        self, seed: int, group: asyncio.TaskGroup, result: Result, *, is_hot: bool
    ) -> None:
        self._random, self._group, self._result = random.Random(seed), group, result
        self._cluster = cluster_with_lease(WITH_GUESTS)
        self._is_hot = is_hot
        self._tasks: dict[Machine, list[asyncio.Task[None]]] = {}
        self._terms: dict[Machine, int] = {}
        self._acting_term = 0
        self._began: dict[Machine, tuple[int, float]] = {}
        """The term and the time in which the last change of each machine was allowed."""
        self._next_pause_s = 0.0

    async def run(self) -> None:
        for node, pair in zip(
            NODES, [PAIR, PAIR[::-1]] if self._is_hot else [None] * 3, strict=False
        ):
            self._start(node, pair)
        for _ in range(3):
            await asyncio.sleep(self._random.uniform(1, 40))
            await self._accident(self._random.choice(ACCIDENTS))
        await asyncio.sleep(ACTION_S)
        self._next_pause_s = 0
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

    def _start(self, node: str | None, pair: tuple[str, str] | None) -> None:
        machine = Machine(self._cluster, node=node, standby_wait_s=30, pair=pair)
        machine.on_send = partial(self._on_send, machine)
        machine.on_arrival = partial(self._on_arrival, machine)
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
            began_at = now_s()
            if machine.lease.obstacle() or await machine.lease.confirm():
                continue
            term = self._terms[machine]
            self._began[machine], self._acting_term = (
                (term, began_at),
                max(term, self._acting_term),
            )
            await asyncio.sleep(3 * machine.delay_s)  # The executor reads the guest.
            await machine.awake()
            try:
                if not machine.lease.obstacle():
                    await machine.stop_guest(self._random.choice([machine.node, *NODES]))
            except PortError as error:
                self._result.fenced += error.status == 401 and term < self._acting_term

    def _on_send(self, machine: Machine, call: PveCall) -> None:
        """Pause a VM at the worst moment: after all checks, before it changes a guest or token."""
        if self._next_pause_s and call.is_mutation and call.route != lease_calls.ROUTE:
            machine.pause(self._next_pause_s, stops_clock=True)
            self._next_pause_s = 0

    def _on_arrival(self, machine: Machine, call: PveCall) -> None:
        if call.is_mutation and call.route == lease_calls.ROUTE:
            newest = max(self._terms.values(), default=0)
            self._terms[machine] = newest + (self._terms.get(machine) != newest)
        elif "vmid" in call.at:
            self._result.actions += 1
            term, began_at = self._began[machine]
            if term < self._acting_term:
                self._result.late[PAUSED if machine.paused_until > began_at else "other"] += 1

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
                self._start(machine.node, machine.pair)
            case "pause" | "pause-vm":
                machine.pause(self._random.choice([seconds, 600]), stops_clock=name == "pause-vm")
            case "pause-at-change":
                self._next_pause_s = self._random.choice([seconds, 600])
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


def contests(seeds: range, *, is_hot: bool) -> Result:
    """Run one contest for each seed."""
    result = Result()

    async def one(seed: int) -> None:
        async with asyncio.TaskGroup() as group:
            await Contest(seed, group, result, is_hot=is_hot).run()

    for seed in seeds:
        virtual_time.run(one(seed))
    return result


def main() -> int:
    is_hot = "--standby" in sys.argv
    result = contests(range(int(sys.argv[1])), is_hot=is_hot)
    times = quantiles(result.takeovers_s, n=100)
    sys.stdout.write(
        f"{len(result.takeovers_s)} runs, {result.actions} actions, {dict(result.accidents)}\n"
        f"late changes: {dict(result.late)}; refused by PVE: {result.fenced}\n"
        f"takeover: p50 {times[49]:.1f} s, p99 {times[98]:.1f} s\n"
    )
    return bool(result.late["other"] or (is_hot and result.late[PAUSED]))


if __name__ == "__main__":
    sys.exit(main())
