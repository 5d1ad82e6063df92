"""Measure ``qlop doctor`` on a healthy cluster, against ``qlop plan --fresh``."""

import subprocess
import sys
import time
from collections.abc import Mapping
from statistics import median

from bench import daemon, serve

GUESTS = 300
ROUNDS = 3


def measure() -> dict[str, float]:
    """Return the medians in seconds."""
    with serve.serving(GUESTS) as served, daemon.running(served, GUESTS) as running:
        plan_s = median(_seconds(running.environment, "plan", "--fresh") for _ in range(ROUNDS))
        doctor_s = median(_seconds(running.environment, "doctor") for _ in range(ROUNDS))
    return {"guests": GUESTS, "doctor_s": doctor_s, "plan_s": plan_s, "ratio": doctor_s / plan_s}


def _seconds(environment: Mapping[str, str], *arguments: str) -> float:
    command, began = [sys.executable, "-m", "qlop", *arguments], time.monotonic()
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)  # noqa: S603 - ours
    if done.returncode != 0:
        raise RuntimeError(f"the cluster is not healthy: {done.stdout[-3000:]}{done.stderr}")
    return time.monotonic() - began
