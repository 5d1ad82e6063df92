"""Connect leases to a simulated cluster, over a network and with clocks that can fail."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import timedelta

from pvesim.cluster import Cluster
from pvesim.cluster_spec import DEFAULT_TOKEN, ClusterSpec, GuestSpec, NodeSpec, root
from pvesim.core.access import Token
from qlop.model.cluster.privileges import LEASE_FREE, LEASE_MAP, LEASE_MAPPING
from qlop.ports import ErrorKind, Json, Method, PortError, PveApi, PveCall
from qlop.upkeep.lease.cluster_lease import ClusterLease
from qlop.upkeep.lease.fence import Fence
from qlop.upkeep.lease.lease_setup import MappingStore
from qlop.upkeep.lease.quorate_api import QuorateApi
from tests.simulated.api import InProcessApi
from tests.virtual_time import BEGAN, VirtualClock, now_s

NODES = ("pve1", "pve2", "pve3")
EMPTY = ClusterSpec(nodes=[NodeSpec(name=name) for name in NODES], users=[root()])
GUESTS = {node: vmid for vmid, node in enumerate(NODES, start=101)}
WITH_GUESTS = replace(
    EMPTY, guests=[GuestSpec(vmid=vmid, node=node, config={}) for node, vmid in GUESTS.items()]
)
PAIR = ("root@pam!first", "root@pam!second")
"""The API tokens of a daemon and its hot standby."""


def set_lease(cluster: Cluster, text: str = LEASE_FREE, name: str = LEASE_MAPPING) -> None:
    """Create or edit a directory mapping, as root does."""
    cluster.world.mappings.setdefault("dir", {})[name] = {"map": LEASE_MAP, "description": text}


def lease_text(cluster: Cluster) -> str:
    return cluster.world.mappings["dir"][LEASE_MAPPING]["description"]


def cluster_with_lease(spec: ClusterSpec = EMPTY) -> Cluster:
    cluster = Cluster(spec, seed=1, now=BEGAN.timestamp() - 30)
    set_lease(cluster)
    for name in ("first", "second"):
        cluster.world.access.users["root@pam"].tokens[name] = Token(secret="s", privsep=False)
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
        pair: tuple[str, str] | None = None,
    ) -> None:
        self.node, self.pair = node, pair
        self.api = InProcessApi(cluster, VirtualClock(), node=node, token=token)
        self.speed, self.offset_s = 1.0, 0.0
        self.delay_s = 0.02
        """The time of a request on its way, and of its answer."""
        self.paused_until = self.cut_until = self.loses_answers_until = 0.0
        self.on_send: Callable[[PveCall], None] = lambda _: None
        self.on_arrival: Callable[[PveCall], None] = lambda _: None
        """Called when PVE has accepted a call."""
        self.lease = ClusterLease(
            MappingStore(self, LEASE_MAPPING),
            fence=Fence(api=self, own=pair[0], peer=pair[1]) if pair else None,
            holder="mgmt, process 700",
            standby_wait=timedelta(seconds=standby_wait_s),
            steady=lambda: now_s() * self.speed + self.offset_s,
        )
        self._acting: PveApi = self
        if pair is not None:
            nodes = sorted(NODES, key=lambda name: name != node)
            own = (
                InProcessApi(cluster, VirtualClock(), node=name, token=f"{pair[0]}=s")
                for name in nodes
            )
            self._acting = QuorateApi(
                self, (_WithToken(self, api) for api in own), self.lease.obstacle
            )

    async def stop_guest(self, node: str | None = None) -> None:
        """Make a change that a node also accepts without quorum."""
        node, route = node or self.node or NODES[0], "/nodes/{node}/qemu/{vmid}/status/stop"
        await self._acting.call(
            PveCall(method=Method.POST, route=route, at={"node": node, "vmid": GUESTS[node]})
        )

    def pause(self, seconds: float, *, stops_clock: bool) -> None:
        """Pause the process, or its whole VM with its clock."""
        if now_s() >= self.paused_until:
            self.paused_until = now_s() + seconds
            self.offset_s -= seconds * self.speed if stops_clock else 0

    async def awake(self) -> None:
        if now_s() < self.paused_until:
            await asyncio.sleep(self.paused_until - now_s())

    async def call(self, call: PveCall, api: PveApi | None = None) -> Json:
        self.on_send(call)
        await self.awake()
        await asyncio.sleep(self.delay_s)
        try:
            answer = await self._exchange(call, api or self.api)
        except PortError:
            await self.awake()
            raise
        await self.awake()
        return answer

    async def _exchange(self, call: PveCall, api: PveApi) -> Json:
        if now_s() < self.cut_until:
            raise PortError(ErrorKind.TRANSIENT, "no route to host")
        answer = await api.call(call)
        self.on_arrival(call)
        if call.is_mutation and now_s() < self.loses_answers_until:
            raise PortError(ErrorKind.AMBIGUOUS, "the answer was lost")
        await asyncio.sleep(self.delay_s)
        return answer


@dataclass(frozen=True, slots=True)
class _WithToken:
    machine: Machine
    api: PveApi

    async def call(self, call: PveCall) -> Json:
        return await self.machine.call(call, self.api)
