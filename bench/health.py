"""Measure what health checks cost, and how soon a dead service is restarted.

The checks are real HTTP requests to a server in another process. The restarts happen in simulated
time, so these figures are the same on every machine.
"""

import asyncio
import gc
import multiprocessing
import re
import resource
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from datetime import timedelta
from multiprocessing.connection import Connection
from statistics import quantiles
from typing import Any, override

from qlop.cycle.observer.health.monitor import HealthMonitor
from qlop.cycle.observer.health.network import NetworkProber
from qlop.model.desired.state import Desired, DesiredGuest, DesiredNic
from qlop.model.guest.health import Answer, Condition, HttpCheck, NetworkCheck
from qlop.model.ids import VmId
from qlop.model.observed.state import Observed
from qlop.reporting.telemetry.clock import SystemClock
from tests import builders as b
from tests.scenarios import stage, story

GUESTS = 3000
INTERVAL = timedelta(seconds=10)
MEASURED_S = 30.0
RESTARTS = 40
HUNG_AT_S = 600.0
QUICK = ("interval: 1s", "timeout: 1s", "failures: 2")
PVE_HA_S = "3 to 9"
"""Recorded on a real cluster, for a guest that has stopped. PVE HA never notices a hung service."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthFigures:
    """What was measured.

    ``cpu_share`` is the share of one core at the full rate, also if a busy machine ran fewer checks.
    ``restart_*`` are seconds from the hang of a service to
    the start of its restart, with a check every 10 s that fails after three failures. ``quick_*`` are
    the same with the settings in ``QUICK``.
    """

    guests: int
    checks_per_s: float
    cpu_share: float
    resident_mb: float
    restart_p50_s: float
    restart_p99_s: float
    quick_p50_s: float
    quick_p99_s: float
    pve_ha_stopped_guest_s: str = PVE_HA_S


def measure() -> dict[str, Any]:
    """Return the figures."""
    with _server() as port:
        watched = site((HttpCheck(port=port, interval=INTERVAL),), GUESTS)
        checks_per_s, cpu_s = asyncio.run(run_checks(*watched, MEASURED_S))
    resident_mb = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
    delays, quick = _percentiles(()), _percentiles(QUICK)
    return asdict(
        HealthFigures(
            guests=GUESTS,
            checks_per_s=checks_per_s,
            cpu_share=cpu_s * GUESTS / INTERVAL.total_seconds(),
            resident_mb=resident_mb,
            restart_p50_s=delays[49],
            restart_p99_s=delays[98],
            quick_p50_s=quick[49],
            quick_p99_s=quick[98],
        )
    )


async def run_checks(desired: Desired, observed: Observed, seconds: float) -> tuple[float, float]:
    """Return how many checks the monitor runs in a second, and the CPU seconds of one."""
    prober = _CountingProber()
    monitor = HealthMonitor(_no_api(), prober, SystemClock())
    monitor.health(desired, observed)
    running = asyncio.create_task(monitor.run())
    await asyncio.sleep(INTERVAL.total_seconds() * 1.5)
    gc.collect()
    before, cpu, began = prober.count, time.process_time(), time.perf_counter()
    while time.perf_counter() - began < seconds:
        await asyncio.sleep(INTERVAL.total_seconds() / 2)
        monitor.health(desired, observed)
    took = time.perf_counter() - began
    used = time.process_time() - cpu
    checks = prober.count - before
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)
    await prober.close()
    health = monitor.health(desired, observed)
    bad = [found.message for found in health.values() if found.condition is not Condition.HEALTHY]
    assert not bad, f"{len(bad)} guests are not healthy: {bad[0]}"
    return checks / took, used / checks


class _CountingProber(NetworkProber):
    def __init__(self) -> None:
        super().__init__()
        self.count = 0

    @override
    async def probe(self, address: str, check: NetworkCheck) -> Answer:
        self.count += 1
        return await super().probe(address, check)


def _no_api() -> Any:
    """Return no API: all addresses are in the manifests."""
    return None


def site(
    checks: tuple[NetworkCheck, ...], count: int, address: str = ""
) -> tuple[Desired, Observed]:
    """Return guests with these checks. Without ``address``, each has its own on this machine."""
    wants, guests = [], []
    for number in range(1, count + 1):
        vmid = 10000 + number
        wants.append(_want(number, address))
        guests.append(b.guest(vmid, config=b.config(b.mark("web", number, vmid))))
    desired = b.desired(*wants)
    services = {name: replace(found, checks=checks) for name, found in desired.services.items()}
    return replace(desired, services=services), b.observed(*guests)


def _want(number: int, address: str) -> DesiredGuest:
    high, low = divmod(number, 250)
    address = f"{address}/8" if address else f"127.1.{high}.{low + 1}/8"
    return replace(
        b.desired_guest(
            index=number, name=f"web-{number}", options={"ipconfig0": {"ip": address}}
        ),
        nics=(DesiredNic(slot="net0", mac=None, properties={}),),
        vmid=VmId(10000 + number),
    )


@contextmanager
def _server() -> Iterator[int]:
    """Run a small HTTP server in another process, and yield its port."""
    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.get_context("spawn").Process(target=_serve, args=(theirs,))
    process.start()
    try:
        yield int(ours.recv())
    finally:
        process.terminate()
        process.join()


def _serve(ready: Connection) -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(asyncio.IncompleteReadError):  # The last checks are cancelled.
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
        writer.close()

    async def main() -> None:
        server = await asyncio.start_server(answer, "0.0.0.0", 0, backlog=1000)  # noqa: S104
        ready.send(server.sockets[0].getsockname()[1])
        await server.serve_forever()

    asyncio.run(main())


def _percentiles(settings: tuple[str, ...]) -> list[float]:
    delays = (_restart_delay_s(number, settings) for number in range(RESTARTS))
    return quantiles(delays, n=100, method="inclusive")


def _restart_delay_s(number: int, settings: tuple[str, ...]) -> float:
    """Return the seconds from the hang of a service to the start of its restart."""
    hung_at = HUNG_AT_S + number * INTERVAL.total_seconds() / RESTARTS
    found = story.read("healing-a-hung-application")
    check = "\n      ".join((*settings, "heal:"))
    manifests = {name: text.replace("heal:", check) for name, text in found.manifests.items()}
    found = replace(found, manifests=manifests)
    (step,) = found.script
    transcript = stage.play(replace(found, script=(replace(step, at=hung_at),))).transcript
    started = re.search(r"^ *([\d.]+)  web-2 +action-started", transcript, re.MULTILINE)
    assert started is not None, transcript
    return float(started[1]) - hung_at
