"""Put a name server between qlop's real HTTP client and the nodes of pvesim.

The client chooses the endpoint, asks for its name, connects and verifies the certificate, all for
real. Only then does pvesim answer the call, in this process, because its delays need virtual time.
"""

import asyncio
import contextlib
import math
import socket
import sys
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import unquote

import pytest
import yaml

from pvesim.http import tls
from pvesim.lab import LOCK_POLL_S
from pvesim.messages import SimRequest
from qlop.adapters.pve.http import no_answer, wire
from qlop.adapters.pve.http.answer import HttpAnswer, NoAnswerError
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.http.session import Exchanges
from qlop.daemon.wiring import reading
from qlop.ports import Method, PveCall
from tests.adapters.pve.http.https_server import Answer, Certificate, serving
from tests.guides.desk import _without_time
from tests.inherited.site import InheritedSite
from tests.scenarios import setup_token

DOMAIN = "hospital.example"
IDLE_S = 5.0
"""PVE closes a connection that is idle for so long."""
_LOOPBACK = "127.0.0.1"
_VERSION = PveCall(method=Method.GET, route="/version")


@contextlib.contextmanager
def by_name(site: InheritedSite, has_name_server: Callable[[], bool]) -> Iterator[None]:
    """Let each later daemon and command know the nodes only by their names."""
    resolve = socket.getaddrinfo

    def ask_name_server(host, *arguments, **named):
        if not str(host).endswith(DOMAIN):
            return resolve(host, *arguments, **named)
        if not has_name_server():
            raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
        return resolve(_LOOPBACK, *arguments, **named)

    certificate = _wildcard_certificate(site.root)
    with contextlib.ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        nodes = {}
        for name, node in site.cluster.world.nodes.items():
            server = stack.enter_context(
                serving(certificate, lambda _: Answer(headers=(("Connection", "close"),)))
            )
            nodes[server.authority.replace(_LOOPBACK, f"{name}.{DOMAIN}")] = name
            node.api_ip = _LOOPBACK
        file = site.root / "qlop.yaml"
        settings = yaml.safe_load(file.read_text())
        settings["api"]["endpoints"] = [f"https://{authority}" for authority in nodes]
        settings["api"]["ca_file"] = str(certificate.ca_file)
        file.write_text(yaml.safe_dump(settings))

        patch.setattr(socket, "getaddrinfo", ask_name_server)
        patch.setattr(Exchanges, "exchange", _exchange_with(site, nodes))
        _use_real_client(site, patch)
        yield


def _wildcard_certificate(directory: Path) -> Certificate:
    """Return a certificate that fits no address."""
    made = tls.self_signed(
        [f"*.{DOMAIN}"],
        [],
        not_before=datetime(2020, 1, 1, tzinfo=UTC),
        valid=timedelta(days=36500),
    )
    file, ca_file = directory / "server.pem", directory / "ca.pem"
    file.write_bytes(made.key_pem + made.certificate_pem)
    ca_file.write_bytes(made.certificate_pem)
    return Certificate(file=file, ca_file=ca_file, fingerprint=made.fingerprint)


def _use_real_client(site: InheritedSite, patch: pytest.MonkeyPatch) -> None:
    stand_in = reading.ProxmoxerApi
    for name, module in [*sys.modules.items()]:
        if name.startswith("qlop.") and vars(module).get("ProxmoxerApi") is stand_in:
            patch.setattr(module, "ProxmoxerApi", ProxmoxerApi)
    patch.setitem(ProxmoxerApi.__init__.__kwdefaults__, "monotonic", lambda: site.seconds)
    patch.setitem(ProxmoxerApi.__init__.__kwdefaults__, "jitter", lambda: 0.5)


def _exchange_with(site: InheritedSite, nodes: dict[str, str]) -> Callable:
    connect = _without_time(Exchanges.exchange)
    used_at: dict[tuple[Exchanges, str], float] = {}

    async def exchange(
        client: Exchanges, authority: str, call: PveCall, timeout_s: float
    ) -> HttpAnswer | NoAnswerError:
        site.cluster.advance(site.now().timestamp())
        if not site.cluster.world.is_reachable(nodes[authority]):
            await asyncio.sleep(min(wire.CONNECT_TIMEOUT_S, timeout_s))
            return no_answer.unsent(authority, no_answer.ConnectTimeoutError())
        idle_s = site.seconds - used_at.get((client, authority), -math.inf)
        if call.is_mutation or idle_s > IDLE_S:
            connected = await connect(client, authority, _VERSION, timeout_s)
            if isinstance(connected, NoAnswerError):
                return connected
        used_at[client, authority] = site.seconds
        try:
            return await asyncio.wait_for(_answer(site, nodes[authority], call), timeout_s)
        except (TimeoutError, ConnectionResetError) as error:
            return no_answer.lost(call, authority, error)

    return exchange


async def _answer(site: InheritedSite, node: str, call: PveCall) -> HttpAnswer:
    params = {name: str(value) for name, value in call.params.items()}
    request = SimRequest(
        method=call.method.value,
        path=unquote(call.path),
        params=params | {name: [*values] for name, values in call.arrays.items()},
        authorization=f"PVEAPIToken={setup_token.TOKEN}",
        node=node,
    )
    response = site.cluster.handle(request, site.now().timestamp())
    while response.blocked:
        await asyncio.sleep(LOCK_POLL_S)
        request = replace(request, waited_s=request.waited_s + LOCK_POLL_S)
        response = site.cluster.handle(request, site.now().timestamp())
    await asyncio.sleep(response.delay_s)
    if response.lost or response.status == 0:
        raise ConnectionResetError
    return HttpAnswer(
        status=response.status,
        reason=response.reason,
        content_type="application/json",
        body=response.body(),
    )
