"""Measure the time from the pasted block of ``qlop restore --node`` until a guest answers.

The command, the daemon and the block are real. The cluster and the time are simulated.
"""

import io
import statistics
import sys
import tempfile
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Any, override

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.cluster import Cluster
from tests.faults.accidents.harm import answers
from tests.guides.desk import Desk
from tests.scenarios import setup_token
from tests.simulated.pasted_block import block_in, paste
from tests.virtual_time import BEGAN

WANTED_S = 60
PAUSES_S = (20.0, 53.0, 86.0, 119.0, 292.0)
"""The times from the start of the command to the paste. They are spread over qlop's intervals."""

TITLE = "seconds from the paste until a guest of a dead node answers, in simulated time"
ASSUMPTIONS = f"""\
The median and the slowest of {len(PAUSES_S)} runs in pvesim.
- The guest is a VM on shared storage, and not in PVE HA. It boots in {cluster_spec.Timing().boot_s:g} s.
- A person runs `qlop restore --node` ten minutes after the node has died. The command waits.
- The person pastes the block {min(PAUSES_S):g} to {max(PAUSES_S):g} s later. The block itself takes no time."""

_DEAD_FOR_S = 600.0
_LOOK_S = 0.2
_VMID = 10000
_INTERVALS = {"default": "", "2m, the longest": ", interval: 2m"}
_MANIFESTS = """\
apiVersion: qlop/v1
kind: Cluster
metadata: {name: bench}
spec: {nodes: [pve1, pve2, pve3], storages: [local, nas], vmidRange: 10000-10999%s}
---
apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  memory: 2GiB
  networks: [{bridge: vmbr0, address: 10.0.20.11/24, gateway: 10.0.20.1}]
  cloudInit: {user: admin}
  agent: true
  onBoot: true
  health: [{http: {port: 8080, path: /health}}]
"""


class _Person(Desk):
    """Pastes the block while the command waits, and then watches the guest."""

    _paste_at_s: float | None = None
    _took_s: float | None = None

    def recover(self, pause_s: float) -> float:
        """Let the node of the guest die. Return the seconds from the paste until it answers."""
        self.wait(60)
        assert self._works(), "the guest must work before the fault"
        node = self.cluster.world.guests[_VMID].node
        commands.do(self.cluster, f"node {node} down", self.now().timestamp())
        self.wait(_DEAD_FOR_S)
        self._paste_at_s = self.seconds + pause_s
        shown = self.type(f"qlop restore --node {node}", f"{node} is off")
        assert self._took_s is not None, shown
        return self._took_s

    @override
    def wait(self, seconds: float) -> None:
        end_s = self.seconds + seconds
        if self._paste_at_s is not None and self._paste_at_s <= end_s:
            super().wait(self._paste_at_s - self.seconds)
            self._paste_at_s = None
            self._paste()
            seconds = end_s - self.seconds
        super().wait(seconds)

    def _paste(self) -> None:
        assert isinstance(sys.stdout, io.StringIO), "the command must wait for the paste"
        assert not self._works(), "the guest must be down before the paste"
        living = next(name for name, node in self.cluster.world.nodes.items() if node.up)
        pasted = paste(self.cluster, block_in(sys.stdout.getvalue()), living)
        assert pasted.status == 0, pasted.output
        self._watch(self.cluster.world.now)

    def _watch(self, since: float) -> None:
        if self._works():
            self._took_s = self.cluster.world.now - since
        else:
            self.cluster.world.schedule(_LOOK_S, lambda: self._watch(since))

    def _works(self) -> bool:
        return answers(self.cluster.world, self.cluster.world.guests[_VMID])


def measure(pauses_s: Sequence[float] = PAUSES_S) -> list[dict[str, Any]]:
    """Return a row for each interval, with a daemon and without one."""
    rows = []
    for has_daemon in (True, False):
        for interval, key in _INTERVALS.items():
            took_s = [_seconds(_MANIFESTS % key, one, has_daemon=has_daemon) for one in pauses_s]
            rows.append(
                {
                    "daemon": "runs" if has_daemon else "none",
                    "interval": interval,
                    "median_s": round(statistics.median(took_s), 1),
                    "slowest_s": round(max(took_s), 1),
                    "wanted_s": WANTED_S,
                }
            )
    return rows


def _seconds(manifests: str, pause_s: float, *, has_daemon: bool) -> float:
    spec = setup_token.set_up(cluster_spec.hospital(), {"all.yaml": manifests}, [])
    with tempfile.TemporaryDirectory(prefix="qlop-bench-") as name:
        person = _Person(Cluster(spec, seed=1, now=BEGAN.timestamp() - 60), Path(name), 0)
        with person.opened():
            (person.clone / "all.yaml").write_text(manifests)
            person.type("qlop apply")
            with person.with_daemon() if has_daemon else nullcontext():
                return person.recover(pause_s)
