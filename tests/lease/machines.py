"""Connect leases to a simulated cluster, over a network and with clocks that can fail."""

import asyncio
from datetime import timedelta

from pvesim.cluster import Cluster
from pvesim.cluster_spec import DEFAULT_TOKEN, ClusterSpec, NodeSpec, root
from qlop.controller.cluster_lease import ClusterLease
from qlop.model.privileges import LEASE_FREE, LEASE_MAP, LEASE_MAPPING
from qlop.ports import ErrorKind, Json, PortError, PveCall
from tests.simulated.api import InProcessApi
from tests.virtual_time import BEGAN, VirtualClock, now_s

NODES = ("pve1", "pve2", "pve3")
EMPTY = ClusterSpec(nodes=[NodeSpec(name=name) for name in NODES], users=[root()])


def set_lease(cluster: Cluster, text: str = LEASE_FREE, name: str = LEASE_MAPPING) -> None:
    """Create or edit a directory mapping, as root does."""
    cluster.world.mappings.setdefault("dir", {})[name] = {"map": LEASE_MAP, "description": text}


def lease_text(cluster: Cluster) -> str:
    return cluster.world.mappings["dir"][LEASE_MAPPING]["description"]


def cluster_with_lease(spec: ClusterSpec = EMPTY) -> Cluster:
    cluster = Cluster(spec, seed=1, now=BEGAN.timestamp() - 30)
    set_lease(cluster)
    return cluster


class Machine:
    """A process with a lease. All have the same name, like copies of one VM."""

    def __init__(
        self,
        cluster: Cluster,
        *,
        node: str | None = None,
        token: str = DEFAULT_TOKEN,
        standby_wait_s: float = 600,
    ) -> None:
        self.node = node
        self.api = InProcessApi(cluster, VirtualClock(), node=node, token=token)
        self.speed, self.offset_s = 1.0, 0.0
        self.delay_s = 0.02
        """The time of a request on its way, and of its answer."""
        self.paused_until = self.cut_until = self.loses_answers_until = 0.0
        self.lease = ClusterLease(
            self,
            mapping=LEASE_MAPPING,
            holder="mgmt, process 700",
            standby_wait=timedelta(seconds=standby_wait_s),
            steady=lambda: now_s() * self.speed + self.offset_s,
        )

    def pause(self, seconds: float, *, stops_clock: bool) -> None:
        """Pause the process, or its whole VM with its clock."""
        if now_s() >= self.paused_until:
            self.paused_until = now_s() + seconds
            self.offset_s -= seconds * self.speed if stops_clock else 0

    async def awake(self) -> None:
        if now_s() < self.paused_until:
            await asyncio.sleep(self.paused_until - now_s())

    async def call(self, call: PveCall) -> Json:
        await self.awake()
        await asyncio.sleep(self.delay_s)
        try:
            answer = await self._exchange(call)
        except PortError:
            await self.awake()
            raise
        await self.awake()
        return answer

    async def _exchange(self, call: PveCall) -> Json:
        if now_s() < self.cut_until:
            raise PortError(ErrorKind.TRANSIENT, "no route to host")
        answer = await self.api.call(call)
        if call.is_mutation and now_s() < self.loses_answers_until:
            raise PortError(ErrorKind.AMBIGUOUS, "the answer was lost")
        await asyncio.sleep(self.delay_s)
        return answer
