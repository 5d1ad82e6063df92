"""Measure `qlop plan` of a converged cluster: beside a running daemon, and with ``--fresh``."""

import json
import subprocess
import sys
import time
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from resource import RUSAGE_CHILDREN, getrusage
from statistics import median
from typing import Any

from bench import daemon, serve
from qlop.cli.support import daemon_client

GUESTS = 300
ROUNDS = 9
FRESH_ROUNDS = 3
"""Each takes seconds, and hundreds of calls."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Planned:
    """Medians in seconds. ``cpu`` is that of the command, without the daemon's."""

    guests: int
    plan_s: float
    plan_cpu_s: float
    fresh_s: float
    fresh_cpu_s: float


def measure() -> dict[str, Any]:
    """Return the figures."""
    with serve.serving(GUESTS) as served, daemon.running(served, GUESTS) as running:
        socket = Path(running.environment["QLOP_JOURNAL"]).with_name("qlop.sock")
        _await_converged(socket)
        asked = [_cost(running.environment) for _ in range(ROUNDS)]
        fresh = [_cost(running.environment, "--fresh") for _ in range(FRESH_ROUNDS)]
    return asdict(
        Planned(
            guests=GUESTS,
            plan_s=median(wall for wall, _ in asked),
            plan_cpu_s=median(cpu for _, cpu in asked),
            fresh_s=median(wall for wall, _ in fresh),
            fresh_cpu_s=median(cpu for _, cpu in fresh),
        )
    )


def _await_converged(socket: Path) -> None:
    deadline = time.monotonic() + daemon.TIMEOUT_S
    while time.monotonic() < deadline:
        match daemon_client.ask(socket, "status"):
            case daemon_client.DaemonReply(document={"ready": int() as ready}) if ready == GUESTS:
                return
        time.sleep(0.2)
    raise RuntimeError("the daemon did not see its guests as wanted")


def _cost(environment: Mapping[str, str], *options: str) -> tuple[float, float]:
    """Return the seconds that one plan takes, and those of its processor."""
    before, began = getrusage(RUSAGE_CHILDREN), time.perf_counter()
    command = [sys.executable, "-m", "qlop", "plan", "--json", *options]
    done = subprocess.run(command, env=dict(environment), capture_output=True, check=True)  # noqa: S603 - ours
    wall, after = time.perf_counter() - began, getrusage(RUSAGE_CHILDREN)
    assert json.loads(done.stdout)["actions"] == []
    return wall, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
