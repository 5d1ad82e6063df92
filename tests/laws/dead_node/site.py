"""A site whose guest ``db`` is on pve3, and a person who brings it back with real commands."""

import contextlib
import re
import shlex
import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import pytest

from pvesim import cluster_spec
from pvesim.accidents import commands
from tests.guides.desk import _Screen
from tests.laws.blindness.virtual_machine import Machine
from tests.laws.dead_node.witness import FIRST_VMID, WitnessedCluster
from tests.scenarios import setup_token
from tests.simulated import node_commands
from tests.simulated.pasted_block import block_in, paste
from tests.virtual_time import BEGAN

DAY_S = 86400
PASTING_S = 5


@dataclass(frozen=True)
class Disks:
    """The storages of the two disks. The plan must say ``promise``, which means this ``data``."""

    system: str
    second: str
    promise: str
    data: str
    keys: str = ""
    by_hand: str = ""
    options: str = ""


_REPLICATED = "replication: {every: 15m, nodes: [pve2, pve3]}"
_FROM_REPLICA = "--from-replica db@pve2"
"""No daemon has seen the node fail, so qlop does not know the time of the replica, and asks."""
DISKS = {
    "shared": Disks("san", "san", "shared storage", "last"),
    "replica": Disks("zfs", "zfs", "replica", "copied", _REPLICATED, options=_FROM_REPLICA),
    "hand-made-replica": Disks(
        "zfs",
        "zfs",
        "replica",
        "copied",
        by_hand=f"pvesr create-local-job {FIRST_VMID}-0 pve2",
        options=_FROM_REPLICA,
    ),
    "unused-replica": Disks(
        "zfs", "zfs", "backup", "saved", _REPLICATED, options="--from-backup db"
    ),
    "local": Disks("local-lvm", "local-lvm", "backup", "saved"),
    "mixed": Disks("local-lvm", "san", "backup", "saved", options="--from-backup db"),
    "kept": Disks("local-lvm", "san", "backup", "saved", options="--keep-disks db"),
}
KINDS = {
    "vm": """source: {clone: {template: debian-12-cloud, storage: SYSTEM}}
  cloudInit: {user: admin}
  disks: [{slot: scsi1, storage: SECOND, size: 1GiB, persistent: true}]""",
    "container": """source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  rootfs: {storage: SYSTEM, size: 2GiB}
  mountPoints: [{path: /srv, storage: SECOND, size: 1GiB, persistent: true, backup: true}]""",
}
_PVE = """
base: hospital
more_storages:
  - {name: pbs, type: pbs, content: [backup], total_gib: 4000, shared: true}
  - {name: zfs, type: zfspool, content: [images, rootdir], total_gib: 500}
  - {name: san, type: nfs, content: [images, rootdir], total_gib: 500, shared: true}
"""
_MANIFESTS = """
apiVersion: qlop/v1
kind: Cluster
metadata: {name: clinic}
spec:
  nodes: [pve1, pve2, pve3]
  storages: [local, local-lvm, nas, pbs, san, zfs]
  vmidRange: 10000-10999
  interval: 30s
  policy: {prune: {mode: destroy, grace: 1d, backup: notNeeded}}
---
apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  memory: 1GiB
  onBoot: true
  placement: {preferred: [pve3]}
  networks: [{bridge: vmbr0, address: 10.0.20.11/24}]
  backup: {schedule: '04:30', storage: pbs, keep: {last: 2}}
"""


class Site(Machine):
    """The backup has the word ``saved``, a replica also ``copied``, and the guest also ``last``.

    ``steps`` are the moments since then at which something can happen, and ``at`` says what.
    """

    def __init__(self, root: Path, kind: str, disks: str) -> None:
        self.disks = DISKS[disks]
        own = KINDS[kind].replace("SYSTEM", self.disks.system).replace("SECOND", self.disks.second)
        text = f"{_MANIFESTS}  type: {kind}\n  {own}\n  {self.disks.keys}\n"
        spec = setup_token.set_up(cluster_spec.load(_PVE), {"all.yaml": text}, ["BACKUP_JOBS"])
        super().__init__(WitnessedCluster(spec, seed=1, now=BEGAN.timestamp() - 60), root)
        self.world, self.story = self.cluster.world, ""
        self.steps: list[str] = []
        self.at: dict[int, Callable[[Site], object]] = {}
        self._paste_at: float | None = None
        self._awaits_block = False
        (root / "desired").mkdir()
        (root / "desired/all.yaml").write_text(text)
        self._live()
        self.cluster.on_step = self._step

    def _live(self) -> None:
        self.qlop("apply")
        if self.disks.by_hand:
            self.as_root(self.disks.by_hand)
        self.cluster.write("saved")
        self.wait(2400)
        self.cluster.write("copied")
        self.wait(1500)
        self.qlop("apply")
        self.cluster.write("last")
        assert [one.node for one in self.cluster.serving()] == ["pve3"], self.story

    def qlop(self, command: str, *, pastes: bool = False, patience_s: float = 600) -> str:
        """Run a command. With ``pastes``, root pastes its block while it waits."""
        self._awaits_block, self._paste_at = pastes, None
        self.story += f"\n{self.now():%d %T} $ qlop {command}\n"
        ended = self.run(shlex.split(command), patience_s=patience_s)
        self._awaits_block, self.code = False, ended.code
        self.story += f"{_plain(ended.output)}[{ended.code}]\n"
        if self.cluster.is_deaf:
            shutil.rmtree(self.root / "state")
            (self.root / "at-the-kill").rename(self.root / "state")
            self.cluster.is_deaf = False
        self.wait(15)
        return _plain(ended.output)

    @contextlib.contextmanager
    def _edges(self, api, **others):
        with super()._edges(api, **others), pytest.MonkeyPatch.context() as patch:
            if self._awaits_block:  # qlop waits for the paste only at a terminal.
                patch.setattr(sys, "stdin", _Screen())
            yield

    def restore(self, *, waits: bool = True) -> str:
        command = f"restore --node pve3 --node-is-off {self.disks.options}"
        return self.qlop(command if waits else f"{command} --no-wait", pastes=waits)

    def failback(self, options: str = "") -> str:
        return self.qlop(f"failback pve3 --yes {options}", pastes=True, patience_s=1800)

    def let_pass(self, seconds: float) -> None:
        super().let_pass(seconds)
        if self._awaits_block and "( node=" in (screen := sys.stdout.getvalue()):
            self._paste_at = self._paste_at or self.seconds + PASTING_S
            if self.seconds >= self._paste_at:
                self._awaits_block = False
                self.paste(_plain(screen))

    def paste(self, screen: str) -> None:
        self.cluster.advance(self.now().timestamp())
        self._step("before the paste")
        node = re.search(r"Paste this as root on (\w+)", screen)[1]
        pasted = paste(self.cluster, block_in(screen), node, after=self._step, wait=self.wait)
        self.story += pasted.output

    def _step(self, name: str) -> None:
        self.steps.append(name)
        if event := self.at.pop(len(self.steps) - 1, None):
            self.story += f"*** {event.__name__}: {name}\n"
            event(self)

    def kill(self) -> None:
        """End the command. Nothing that it still does reaches its files or the cluster."""
        shutil.copytree(self.root / "state", self.root / "at-the-kill")
        self.cluster.is_deaf, self._limit_s = True, 0.0

    def lose_journal(self) -> None:
        shutil.rmtree(self.root / "state")
        (self.root / "state").mkdir()

    def boot(self) -> None:
        self.do("node pve3 up")

    def do(self, accident: str) -> None:
        self.story += f"{self.now():%d %T} {accident}\n"
        commands.do(self.cluster, accident, self.now().timestamp())

    def as_root(self, command: str, node: str = "pve1") -> None:
        self.story += f"{node}# {command}\n"
        node_commands.run(self.cluster, command, node)
        self.wait(20)

    def wait(self, seconds: float) -> None:
        """Let time pass while qlop is off, and check the law."""
        self.seconds += seconds
        self.cluster.advance(self.now().timestamp())
        self.cluster.look()
        assert not self.cluster.violations, self.story


def _plain(output: str) -> str:
    return re.sub(r"\x1b\[[\d;]*m", "", output)
