"""Run a load test with a rollout, a node drain and a power cut."""

import os
import tempfile
import time
from collections.abc import Callable
from dataclasses import asdict
from pathlib import Path
from statistics import fmean
from typing import Any

from tests.real_guests.experiment import BALANCED, DIRECT, Experiment, experiment, users

EVENTS_S = 100.0
QUIET_S = 8.0


def measure() -> list[dict[str, Any]]:
    """Return one row for each part of the experiment."""
    with tempfile.TemporaryDirectory() as home, experiment(Path(home)) as site:
        return [
            _run(site, "one server", DIRECT, QUIET_S),
            _run(site, "balancer", BALANCED, QUIET_S),
            _run(site, "rollout and drain", BALANCED, EVENTS_S, site.roll_out, site.drain_node),
            _run(site, "power cut", f"{BALANCED}/slow", 0, site.kill_replica),
        ]


def _run(
    site: Experiment, name: str, url: str, seconds: float, *events: Callable[[], None]
) -> dict[str, Any]:
    """Measure for ``seconds``, or until the events are over. A reboot resets the CPU time."""
    with users(url) as requests:
        began, (cpu_before_s, _) = time.time(), _usage(site)
        for event in events:
            event()
        time.sleep(max(0.0, began + seconds - time.time()))
        seconds, (cpu_s, memory_mib) = time.time() - began, _usage(site)
    measured = [one for one in requests if began <= one.began < began + seconds]
    return {
        "part": name,
        "seconds": seconds,
        "requests": len(measured),
        "latency_ms": fmean(one.waiting_ms for one in measured),
        "per_s": len(measured) / seconds,
        "response_ms": fmean(one.duration_ms for one in measured),
        "slowest_ms": max(one.duration_ms for one in measured),
        "cpu_percent": None if events else 100 * (cpu_s - cpu_before_s) / seconds,
        "memory_mib": memory_mib,
        "losses": {key: count for key, count in asdict(site.losses(requests)).items() if count},
    }


def _usage(site: Experiment) -> tuple[float, float]:
    """Return the CPU seconds and the memory of the application in the first replica."""
    script = "cat /proc/$(systemctl show --value -p MainPID app)/stat"
    fields = site.real.guest("simrs-1").sh(script).split()
    ticks, pages = int(fields[13]) + int(fields[14]), int(fields[23])
    return ticks / os.sysconf("SC_CLK_TCK"), pages * os.sysconf("SC_PAGE_SIZE") / 1024**2
