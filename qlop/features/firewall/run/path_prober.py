"""Try TCP connections from real places: this machine, a VM, or an SSH server."""

import socket
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import override

from qlop.adapters.pve.reads.guest_prober import GuestProber
from qlop.adapters.remote import tcp_probe
from qlop.adapters.settings.connections import ProbeSshSettings, SimulatedNetworkSettings
from qlop.adapters.system import silence
from qlop.model.features.firewall import ProbePath
from qlop.model.guest.health import Answer, Reply, TcpCheck
from qlop.ports import Clock, PathProber, Prober, PveApi

TEXT_MAX = 300


@dataclass(frozen=True, kw_only=True)
class SiteProber(PathProber):
    """Sends each probe from its place. ``own`` connects from this machine."""

    api: PveApi
    clock: Clock
    own: Prober
    ssh: ProbeSshSettings | None = None
    simulated: SimulatedNetworkSettings | None = None
    timeout_s: float = 4.0
    """TCP tries three times in four seconds."""

    @override
    async def probe(self, path: ProbePath) -> Answer:
        place, check = (
            path.place,
            TcpCheck(port=path.port, timeout=timedelta(seconds=self.timeout_s)),
        )
        if place.ssh is not None:
            answer = await tcp_probe.probe(
                self.ssh, place.ssh, (path.address, path.port), self.timeout_s
            )
        elif place.guest is not None:
            in_guest = GuestProber(self.api, self.clock, (place.guest.node, place.guest.vmid))
            answer = await in_guest.connect(path.address, check)
        else:
            try:
                async with silence.timeout(self.timeout_s):
                    answer = await self.own.probe(path.address, check)
            except TimeoutError:
                answer = Answer(reply=Reply.SILENT, text="no answer")
        return replace(answer, text="".join(filter(str.isprintable, answer.text[:TEXT_MAX])))

    @override
    def own_address(self, target: str) -> str:
        if self.simulated is not None:
            return self.simulated.address
        try:
            with socket.socket(
                socket.AF_INET6 if ":" in target else socket.AF_INET, socket.SOCK_DGRAM
            ) as route:
                route.connect((target, 9))  # This chooses a route, and sends nothing.
                return str(route.getsockname()[0])
        except OSError:
            return ""
