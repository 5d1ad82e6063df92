"""Run health checks against the guests of a simulated cluster, in virtual time."""

import asyncio
import errno
import os
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import override

from pvesim.cluster import Cluster
from pvesim.core.software import Protocol
from pvesim.guests import connections, units
from pvesim.guests.applications import guest_at, is_unplugged
from pvesim.guests.connections import Accepted
from pvesim.serve.guest_network import node_accepts
from qlop.features.firewall.run.path_prober import SiteProber
from qlop.model.guest.health import (
    GOOD,
    Answer,
    Certificate,
    HttpCheck,
    NetworkCheck,
    ProtocolCheck,
    Reply,
    TcpCheck,
)
from qlop.model.guest.http_answers import TITLE_END, missing_text, title_in
from qlop.ports import Clock, Prober, PveCall
from tests.simulated.mirrors import SimMirrors

_CONNECT_S = 0.01
OWN_ADDRESS = "10.10.10.10"
_GREETING = frozenset({Protocol.SSH, Protocol.SMTP, Protocol.IMAP, Protocol.MYSQL})
"""The server speaks first."""
_MUTE = frozenset({Protocol.DICOM, Protocol.HL7, Protocol.PRINTER, Protocol.OTHER})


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
        accepted = connections.connect(world, OWN_ADDRESS, address, check.port, guest)
        await self._clock.sleep(timedelta(seconds=_CONNECT_S))
        if guest is None and node_accepts(world, (address, check.port)):
            return GOOD
        if accepted == errno.ETIMEDOUT:
            await asyncio.get_running_loop().create_future()
        if isinstance(accepted, int):
            # The stories have one text for both errors.
            is_exact = guest is not None and units.has_protocols(world, guest)
            why = os.strerror(accepted).lower() if is_exact else "connection refused"
            return Answer(
                reply=Reply.SILENT, text=f"{address}:{check.port}: {why}", errno=accepted
            )
        if isinstance(check, TcpCheck):
            return GOOD
        if isinstance(check, HttpCheck):
            accepted = accepted.at(check.path)
        if accepted.protocol is None and isinstance(check, HttpCheck):
            if accepted.served.status is None:
                await asyncio.get_running_loop().create_future()
            await self._clock.sleep(timedelta(seconds=accepted.served.delay_s))
        elif _is_silent(accepted, check):
            await self._clock.sleep(0.96 * check.timeout)
            text = (
                f"accepts connections, but does not answer in {check.timeout.total_seconds():g} s"
            )
            return Answer(
                reply=Reply.SILENT, text=f"{address}:{check.port} {text}", has_connected=True
            )
        return _answer(accepted, check)


def _spoken(check: HttpCheck | ProtocolCheck) -> Protocol:
    return Protocol(check.scheme if isinstance(check, HttpCheck) else check.protocol.value)


def _is_silent(accepted: Accepted, check: HttpCheck | ProtocolCheck) -> bool:
    """Return whether the server does not work, or waits for words that the client never sends."""
    if accepted.served.status is None or accepted.served.delay_s or accepted.protocol in _MUTE:
        return True
    if _spoken(check) is Protocol.SSH and accepted.protocol in _GREETING:
        return accepted.protocol is not Protocol.SSH  # Other lines may precede its banner.
    return _spoken(check) in _GREETING and accepted.protocol not in {*_GREETING, None}


def _answer(accepted: Accepted, check: HttpCheck | ProtocolCheck) -> Answer:
    """Return what a server answers. A port without a protocol speaks all, and is trusted."""
    spoken, own = _spoken(check), accepted.protocol
    uses_tls = spoken in {Protocol.TLS, Protocol.HTTPS}
    if own not in {spoken, None} and (spoken, own) != (Protocol.TLS, Protocol.HTTPS):
        return Answer(reply=Reply.WRONG, text=f"the server does not speak {spoken.value}")
    if uses_tls and own is not None and check.verify:
        return Answer(reply=Reply.WRONG, text="certificate verify failed: self-signed certificate")
    begins_at, ends_at = (datetime.fromtimestamp(at, UTC) for at in accepted.certificate)
    certificate = Certificate(begins_at=begins_at, ends_at=ends_at) if uses_tls else None
    status, fault = accepted.served.status, ""
    if isinstance(check, ProtocolCheck):
        fault = "" if status == 200 or (uses_tls and own is not None) else "error"
    elif not check.lowest <= status <= check.highest:
        fault = f"{check.path} answers {status}"
    elif check.contains not in (accepted.page if status == 200 else ""):
        fault = missing_text(check)
    answer = Answer(
        reply=Reply.WRONG if fault else Reply.GOOD, text=fault, certificate=certificate
    )
    if isinstance(check, ProtocolCheck):
        return answer
    title = title_in(accepted.page) if check.contains == TITLE_END and status == 200 else ""
    return replace(answer, status=status, is_file=bool(accepted.headers), title=title)


class SimSiteProber(SiteProber):
    """Probes firewall rules from the simulated machine of qlop."""

    @override
    def own_address(self, target: str) -> str:
        return OWN_ADDRESS


def is_probe(call: PveCall) -> bool:
    """Return whether a call only tries a connection from a guest."""
    return call.arrays.get("command", ())[:3] == ("curl", "-q", "--noproxy")
