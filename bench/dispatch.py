"""Measure the time from saving a manifest to sending the first change.

The daemon is a process of its own, as installed; so is the cluster.
"""

import statistics
import time
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from bench import daemon, serve

GUESTS = 30
SAVES = 20


@dataclass(frozen=True, slots=True, kw_only=True)
class Dispatch:
    """Seconds from the rename that saves a manifest until PVE has accepted the action."""

    guests: int
    saves: int
    p50_s: float
    p95_s: float


def measure() -> dict[str, Any]:
    """Return the figures."""
    with serve.serving(GUESTS) as served, daemon.running(served, GUESTS) as running:
        seconds = [_save(served.directory, running.log, number) for number in range(SAVES)]
    ordered = sorted(seconds)
    return asdict(
        Dispatch(
            guests=GUESTS,
            saves=SAVES,
            p50_s=statistics.median(ordered),
            p95_s=ordered[int(0.95 * len(ordered)) - 1],
        )
    )


def _save(directory: Path, log: Path, number: int) -> float:
    """Change the description of one service, and wait until the change is sent."""
    file = directory / "desired-state" / "services" / "0" / f"s{number % 10}.yaml"
    text = file.read_text().replace("description: ", f"description: v{number} ", 1)
    fresh = file.with_name(".new")
    fresh.write_text(text)
    before = log.stat().st_size
    fresh.rename(file)
    saved_at = time.time()
    at = daemon.await_event(log, before, "action dispatched")
    time.sleep(0.5)
    return at - saved_at
