"""Measure ``qlop discover`` for guests whose ports all drop packets, in a network of its own."""

import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from pvesim.cluster_spec import GuestSpec
from tests.e2e import served

GUESTS = 25
LIMIT_S = 30
_NETWORK = "10.99.0"
_DROPPING = f"ip link set lo up && ip route add {_NETWORK}.0/24 dev lo"
"""The loopback device takes packets for these addresses, and nobody answers."""


def measure() -> dict[str, float]:
    """Return the time of the whole command, without a daemon."""
    inside = ["sh", "-c", f'{_DROPPING} && exec "$0" -m bench.discover', sys.executable]
    command = ["unshare", "--map-root-user", "--net", *inside]
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True)  # noqa: S603 - ours
    figures: dict[str, float] = json.loads(done.stdout.splitlines()[-1])
    return figures


def _guest(number: int) -> GuestSpec:
    config = {
        "name": f"app{number}",
        "scsi0": "local-lvm:1",
        "memory": "512",
        "agent": "1",
        "net0": "virtio,bridge=vmbr0",
        "ide2": "local-lvm:cloudinit",
        "ipconfig0": f"ip={_NETWORK}.{number}/24",
    }
    return GuestSpec(vmid=number, node="pve1", running=True, config=config)


def _inside() -> dict[str, float]:
    spec = served.spec(*map(_guest, range(100, 100 + GUESTS)))
    with tempfile.TemporaryDirectory() as home, served.serve_site(Path(home), spec) as site:
        site.declare()
        settings = {**site.environment, "QLOP_SIMULATED_GUESTS_ARE_REAL": "true"}
        command, began = (
            [sys.executable, "-m", "qlop", "discover", "--yes", "--json"],
            time.monotonic(),
        )
        done = subprocess.run(  # noqa: S603 - ours
            command, env=served.clean_environment(settings), stdout=subprocess.PIPE, check=False
        )
        seconds = time.monotonic() - began
    result = json.loads(done.stdout)
    silent = [one for one in result["problems"] if one["reason"].startswith("Nothing answers")]
    if len(silent) != GUESTS:
        raise RuntimeError(f"not all guests were probed: {result}")
    return {
        "guests": GUESTS,
        "ports": len(result["ports"]),
        "seconds": seconds,
        "limit_s": LIMIT_S,
    }


if __name__ == "__main__":
    sys.stdout.write(json.dumps(_inside()) + "\n")
