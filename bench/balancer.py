"""Compare the generated configuration of HAProxy with a short one written by hand.

Both take turns, and each figure is the median of the ratios (ours / by hand). An application that
needs no time is the worst case. Only ours keeps browsers from repeating a write.
"""

import asyncio
import contextlib
import statistics
import time
from typing import Any

from pvesim.real.network import Network, closed_network
from qlop.model.features.balancer import Server
from tests.features.balancer.machines import WEB, RealBalancer
from tests.features.balancer.manifests import SINGLE, desired

USERS, ROUNDS, ROUND_S = 50, 20, 0.4
OURS, BY_HAND, PORT = "10.0.20.21", "10.0.20.22", 8080
_PAGE = b"HTTP/1.1 200 OK\r\nContent-Length: 4096\r\n\r\n" + b"x" * 4095 + b"\0"
_CONFIG = """\
defaults
  mode http
  option forwardfor
  timeout connect 5s
  timeout client 50s
  timeout server 50s
frontend www
  bind :80
  default_backend web
backend web
  balance roundrobin
  option httpchk GET /healthz
  server web-1 {address} check
  server web-2 {address} check
  server web-3 {address} check
"""


def measure() -> list[dict[str, Any]]:
    """Return a row for each method and speed of the application."""
    with closed_network() as network:
        return asyncio.run(_compare(network))


async def _compare(network: Network) -> list[dict[str, Any]]:
    server = await asyncio.start_server(_answer, network.address, PORT, backlog=1024)
    ours = RealBalancer(network.add_machine("ours", f"{OURS}/24"))
    other = network.add_machine("by-hand", f"{BY_HAND}/24")
    ours.equip(desired(*SINGLE))
    other.write("/root/haproxy.cfg", _CONFIG.format(address=f"{network.address}:{PORT}"))
    other.sh("haproxy -D -f /root/haproxy.cfg")
    ours.set(
        *(Server(service=WEB, index=i, address=network.address, port=PORT) for i in (1, 2, 3))
    )
    with contextlib.closing(server):
        return [await _row(method, delay) for delay in (50, 0) for method in ("GET", "POST")]


async def _row(method: str, delay_ms: int) -> dict[str, Any]:
    request = f"{method} /{delay_ms} HTTP/1.1\r\nHost: web.example\r\nContent-Length: 0\r\n\r\n"
    rounds = []
    for number in range(ROUNDS):
        order = (OURS, BY_HAND) if number % 2 else (BY_HAND, OURS)
        rounds.append({one: await _round(one, request.encode(), delay_ms) for one in order})
    row: dict[str, Any] = {"method": method, "application_ms": delay_ms}
    for at, name in enumerate(("latency_ms", "requests_per_s")):
        row[name] = statistics.median(one[OURS][at] for one in rounds)
        row[f"{name}_ratio"] = statistics.median(
            one[OURS][at] / one[BY_HAND][at] for one in rounds
        )
    return row


async def _round(address: str, request: bytes, delay_ms: int) -> tuple[float, float]:
    """Return the median latency and the throughput. The users begin one after another."""
    starts_s = (delay_ms / 1000 * number / USERS for number in range(USERS))
    users = await asyncio.gather(*(_user(address, request, start) for start in starts_s))
    latency_s = statistics.median(took for user in users for took in user)
    return latency_s * 1000, sum(len(user) / sum(user) for user in users)


async def _user(address: str, request: bytes, start_s: float) -> list[float]:
    await asyncio.sleep(start_s)
    reader, writer = await asyncio.open_connection(address, 80)
    seconds, end = [], time.perf_counter() + ROUND_S
    with contextlib.closing(writer):
        async with asyncio.timeout(30):
            while (began := time.perf_counter()) < end:
                writer.write(request)
                await reader.readuntil(b"\0")  # An error page does not have this end.
                seconds.append(time.perf_counter() - began)
    return seconds


async def _answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    ends = (asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError)
    with contextlib.closing(writer), contextlib.suppress(*ends):
        while True:
            delay_ms = (await reader.readuntil(b"\r\n\r\n")).split(maxsplit=2)[1][1:]
            await asyncio.sleep(int(delay_ms) / 1000 if delay_ms.isdigit() else 0)
            writer.write(_PAGE)
