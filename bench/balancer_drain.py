"""Measure how soon a server has left or joined a real HAProxy, after the daemon has decided so.

The time ends when qlop has read the result. HAProxy has changed before that.
"""

import statistics
import tempfile
from pathlib import Path
from typing import Any

from tests.features.balancer.published_site import published_site

ROLLOUTS = 4


def measure() -> dict[str, Any]:
    """Return the figures."""
    with tempfile.TemporaryDirectory() as home, published_site(Path(home)) as site:
        process = site.balancer.process()
        changes = [change for version in range(ROLLOUTS) for change in site.roll_out(version)]
        figures: dict[str, Any] = {"reloaded": site.balancer.process() != process}
    for name, word in (("leave", "drained"), ("join", "joins")):
        seconds = [took for reason, took in changes if word in reason]
        figures |= {f"{name}_p50_s": statistics.median(seconds), f"{name}_max_s": max(seconds)}
    return figures
