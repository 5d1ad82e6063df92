"""Run health checks against the guests of a simulated cluster, in virtual time."""

import asyncio
import errno
from datetime import timedelta

from typing_extensions import override

from pvesim.cluster import Cluster
from pvesim.firewall import incoming
from pvesim.guests.applications import guest_at, is_unplugged, serves
from pvesim.serve.guest_network import node_accepts
from qlop.features.firewall.run.path_prober import SiteProber
from qlop.model.guest.health import GOOD, Answer, NetworkCheck, ProtocolCheck, Reply, TcpCheck
from qlop.ports import Clock, Prober, PveCall
from tests.simulated.mirrors import SimMirrors

_CONNECT_S = 0.01
OWN_ADDRESS = "10.10.10.10"


class SimProber(Prober):
    """Checks the guests of a simulated cluster on any port, in the time of ``clock``."""

    def __init__(self, cluster: Cluster, clock: Clock, vmid: int | None = None) -> None:
        """Check the guest ``vmid``, by default the one with the address of each check."""
        self.mirrors = SimMirrors(cluster.mirror)
        self._vmid = vmid
        self._cluster = cluster
        self._clock = clock

    @override
    async def probe(self, address: str, check: NetworkCheck) -> Answer:
        self._cluster.advance(self._clock.now().timestamp())
        world = self._cluster.world
        named = world.guests.get(self._vmid) if self._vmid is not None else None
        guest = named or guest_at(world, address)
        if named is not None and is_unplugged(named, "net0"):
            guest = None
        node_is_up = guest is not None and world.nodes[guest.node].up
        served = serves(world, guest, check.port) if guest is not None and node_is_up else None
        await self._clock.sleep(timedelta(seconds=_CONNECT_S))
        if guest is None and node_accepts(world, (address, check.port)):
            return GOOD
        if served is None:
            return Answer(
                reply=Reply.SILENT,
                text=f"{address}:{check.port}: connection refused",
                errno=errno.ECONNREFUSED if node_is_up else errno.EHOSTUNREACH,
            )
        if not served.connects or (
            guest and not incoming.connect(world, guest, OWN_ADDRESS, address, check.port)
        ):
            await asyncio.get_running_loop().create_future()
        if isinstance(check, TcpCheck):
            return GOOD
        if isinstance(check, ProtocolCheck):
            if served.status is not None and not served.delay_s:
                return GOOD if served.status == 200 else Answer(reply=Reply.WRONG, text="error")
            await self._clock.sleep(0.9 * check.timeout)
            return Answer(reply=Reply.SILENT, text="no answer", has_connected=True)
        if served.status is None:
            await asyncio.get_running_loop().create_future()
        await self._clock.sleep(timedelta(seconds=served.delay_s))
        status = served.status or 0
        if check.lowest <= status <= check.highest:
            return GOOD
        return Answer(reply=Reply.WRONG, text=f"{check.path} answers {status}")


class SimSiteProber(SiteProber):
    """Probes firewall rules from the simulated machine of qlop."""

    @override
    def own_address(self, target: str) -> str:
        return OWN_ADDRESS


def is_probe(call: PveCall) -> bool:
    """Return whether a call only tries a connection from a guest."""
    return call.arrays.get("command", ())[:3] == ("curl", "-q", "--noproxy")
