"""A node's pvedaemon has three workers. If all are busy, other calls wait."""

import asyncio
from collections.abc import Awaitable
from datetime import UTC, datetime, timedelta
from typing import override

import pytest

from pvesim.http.http import HttpAnswer, HttpRequest
from pvesim.http.proxy import Proxy
from pvesim.lab import AUTHORIZATION, Lab
from qlop.ports import Clock

AGENT = "/nodes/pve1/qemu/101/agent/info"
STATUS = "/nodes/pve1/qemu/101/status/current"
AGENT_S = 3.0
"""How long a call to an agent takes that does not answer."""


class LoopClock(Clock):
    """The time of the event loop, which is virtual in tests."""

    def __init__(self, began: float) -> None:
        self._began = began - asyncio.get_running_loop().time()

    @override
    def now(self) -> datetime:
        return datetime.fromtimestamp(self._began + asyncio.get_running_loop().time(), UTC)

    @override
    async def sleep(self, span: timedelta) -> None:
        await asyncio.sleep(span.total_seconds())


async def nothing() -> None:
    """Update no ports: there are none."""


class Node:
    """The proxy of ``pve1``. On this node, guest 101 runs with an agent that does not answer."""

    def __init__(self) -> None:
        lab = Lab()
        guest = lab.clone()
        lab.do("POST", f"{guest}/status/start")
        lab.later(20)
        lab.by_hand("guest 101 agent hang")
        self.cluster = lab.cluster
        self.clock = LoopClock(lab.now)
        self.proxy = Proxy(lab.cluster, self.clock, speed=1, update_ports=nothing)
        self.proxy.ports["pve1"] = 1

    async def ask(
        self, path: str, authorization: str = AUTHORIZATION, *, method: str = "GET", body: str = ""
    ) -> tuple[int, float]:
        """Return the status of the answer, and the seconds until it came."""
        began = self.clock.now()
        reply = self.proxy.answer(
            HttpRequest(
                method=method,
                target=f"/api2/json{path}",
                headers={
                    "authorization": authorization,
                    "content-type": "application/x-www-form-urlencoded",
                    "content-length": str(len(body)),
                },
                body=body.encode(),
                port=1,
            )
        )
        answer = await reply if isinstance(reply, Awaitable) else reply
        assert isinstance(answer, HttpAnswer)
        return answer.status, round((self.clock.now() - began).total_seconds(), 1)

    async def with_agents(self, count: int, *paths: str) -> list[tuple[int, float]]:
        """Call the agent ``count`` times, then ``paths``. Return the answers to ``paths``."""
        async with asyncio.TaskGroup() as group:
            for _ in range(count):
                group.create_task(self.ask(AGENT))
            await asyncio.sleep(0.1)
            asked = [group.create_task(self.ask(path)) for path in paths]
        return [one.result() for one in asked]


async def test_two_blocked_workers_leave_one_for_other_calls() -> None:
    assert await Node().with_agents(2, STATUS) == [(200, 0.0)]


async def test_three_blocked_workers_delay_other_calls() -> None:
    assert await Node().with_agents(3, STATUS) == [(200, AGENT_S - 0.1)]


async def test_calls_of_the_proxy_need_no_worker() -> None:
    asked = ("/cluster/resources", "/version", "/nodes/pve1/qemu/101/config")

    assert await Node().with_agents(3, *asked) == [(200, 0.0)] * 3


async def test_other_node_has_separate_workers() -> None:
    assert await Node().with_agents(3, "/nodes/pve2/qemu") == [(200, 0.0)]


@pytest.mark.parametrize(("calls", "seconds"), [(3, 3.0), (4, 6.0), (6, 6.0), (7, 9.0)])
async def test_calls_are_served_three_at_a_time(calls: int, seconds: float) -> None:
    node = Node()
    async with asyncio.TaskGroup() as group:
        asked = [group.create_task(node.ask(AGENT)) for _ in range(calls)]

    assert max(one.result()[1] for one in asked) == seconds


async def test_unauthenticated_calls_block_no_worker() -> None:
    node = Node()
    async with asyncio.TaskGroup() as group:
        wrong = [group.create_task(node.ask(STATUS, "PVEAPIToken=a@pve!b=c")) for _ in range(5)]
        await asyncio.sleep(0.1)
        asked = group.create_task(node.ask(STATUS))

    assert [one.result() for one in wrong] == [(401, 3.0)] * 5
    assert asked.result() == (200, 0.0)


async def test_cancelled_call_keeps_no_worker() -> None:
    node = Node()
    async with asyncio.TaskGroup() as group:
        for _ in range(3):
            group.create_task(node.ask(AGENT))
        await asyncio.sleep(0.1)
        gone = group.create_task(node.ask(STATUS))
        await asyncio.sleep(0.1)
        gone.cancel()

    assert await node.with_agents(2, STATUS) == [(200, 0.0)]
    assert await node.with_agents(3, STATUS) == [(200, AGENT_S - 0.1)]


async def test_proxy_times_out_after_thirty_seconds_but_call_is_carried_out() -> None:
    """``timeout => 30`` in ``proxy_request`` of pve-http-server's ``AnyEvent.pm``."""
    node = Node()
    config = "/nodes/pve1/qemu/101/config"
    async with asyncio.TaskGroup() as group:
        for _ in range(33):  # Eleven rounds of three seconds.
            group.create_task(node.ask(AGENT))
        await asyncio.sleep(0.1)
        asked = group.create_task(node.ask(config, method="PUT", body="cores=3"))

    assert asked.result() == (596, 30.0)
    assert node.cluster.world.guests[101].config["cores"] == "2"
    await asyncio.sleep(5)
    assert node.cluster.world.guests[101].pending["cores"] == "3"
