"""A small site on which people type real commands, in virtual time and without a daemon."""

import re
import shlex
import shutil
from pathlib import Path

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.cluster import Cluster
from pvesim.messages import SimRequest, SimResponse
from tests.laws.blindness.virtual_machine import Machine
from tests.laws.support.data_record import name_in, volume_of, with_name
from tests.scenarios import pool_token, setup_token
from tests.virtual_time import BEGAN

DAY_S = 86400
ALL = "restore --all --yes --old-servers-off"
RESTORE = "restore db --wait"
SWAP = "restore db --swap --yes --wait"
UNDO = "restore db --undo --yes --wait"
BACKUP = "backup: {schedule: '02:30', storage: pbs, keep: {last: 2}},"

_PVE = """
base: hospital
nodes:
  - {name: pve1, memory_gib: 32, bridges: [vmbr0, vmbr9], isolated: [vmbr9]}
  - {name: pve2, memory_gib: 24, vlan_aware: [vmbr0]}
  - {name: pve3, memory_gib: 24}
guests:
  - {vmid: 800, node: pve1, running: true, config: {name: test-runner, memory: 512, agent: 1,
     scsi0: "local-lvm:4", net0: "virtio,bridge=vmbr9"}}
more_storages:
  - {name: pbs, type: pbs, content: [backup], total_gib: 4000, shared: true}
  - {name: zfs, type: zfspool, content: [images, rootdir], total_gib: 500}
"""
_OFFSITE = "  - {name: offsite, type: pbs, content: [backup], total_gib: 4000, shared: true}\n"
_CLUSTER = """
apiVersion: qlop/v1
kind: Cluster
metadata: {name: clinic}
spec:
  nodes: [pve1, pve2, pve3]
  storages: [local, local-lvm, nas, pbs, zfs]
  vmidRange: 10000-10999
  interval: 30s
"""


def vm(name="db", more=BACKUP, storage="local-lvm"):
    """Return the manifest of a VM with its data on ``scsi1``."""
    return (
        f"---\napiVersion: qlop/v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{{more}"
        f" type: vm, source: {{clone: {{template: debian-12-cloud, storage: {storage}}}}},"
        f" disks: [{{slot: scsi1, storage: {storage}, size: 1GiB, persistent: true}}],"
        " memory: 1GiB, networks: [{bridge: vmbr0}]}\n"
    )


class _WatchedCluster(Cluster):
    """Notes how many of qlop's guests have run at the same time."""

    most_running = 0

    def handle(self, request: SimRequest, now: float) -> SimResponse:
        answer = super().handle(request, now)
        running = sum(one.is_running for one in self.world.guests.values() if one.vmid >= 10000)
        self.most_running = max(self.most_running, running)
        return answer


class Clinic:
    """The guests of ``manifests`` run, and PVE has their backup jobs."""

    def __init__(
        self,
        root: Path,
        manifests: str = vm(),
        *,
        in_pool: bool = False,
        offsite: bool = False,
        with_jobs: bool = True,
    ) -> None:
        text = _CLUSTER + manifests
        pve = cluster_spec.load(_PVE + _OFFSITE * offsite)
        spec = setup_token.set_up(pve, {"all.yaml": text}, ["BACKUP_JOBS"] * with_jobs)
        if in_pool:
            spec, text = pool_token.limited(spec), pool_token.with_pool(text)
        self._open(root, _WatchedCluster(spec, seed=1, now=BEGAN.timestamp() - 60), text)

    def _open(self, root: Path, cluster: Cluster, text: str) -> None:
        self._cluster, self._state = cluster, root / "state"
        self.world, self.machine = cluster.world, Machine(cluster, root)
        self._file = root / "desired" / "all.yaml"
        self._file.parent.mkdir()
        self._file.write_text(text)
        self.qlop("apply")

    @property
    def cluster(self) -> Cluster:
        return self._cluster

    def qlop(self, command: str, code: int | tuple[int, ...] | None = 0) -> str:
        """Run a command, check its exit code, and return its output as one line."""
        ended = self.machine.run(shlex.split(command))
        output = re.sub(r"\x1b\[[\d;]*m", "", ended.output)
        codes = (code,) if isinstance(code, int) else code or (0, 2, 3)
        assert ended.code in codes, output
        self.wait(30)
        return " ".join(output.split())

    def work(self, seconds: float) -> str:
        """Run `qlop apply`, and interrupt it if it takes longer."""
        return self.machine.run(["apply"], patience_s=seconds).output

    def follow(self, text: str, beginning: str, more: str = "--yes --wait") -> str:
        """Run the command with this beginning that a text recommends."""
        found = re.search(f"`qlop ({beginning}[^`]*)`", text)
        assert found, text
        return self.qlop(f"{found[1]} {more}")

    def edit(self, old: str, new: str) -> None:
        assert old in self._file.read_text()
        self._file.write_text(self._file.read_text().replace(old, new))

    def do(self, *accidents: str) -> None:
        for one in accidents:
            commands.do(self._cluster, one, self.machine.now().timestamp())
            self.wait(30)

    def call(self, method: str, path: str, /, **params: str) -> None:
        """Use the API as root does."""
        self.begin(method, path, **params)
        self.wait(30)

    def begin(self, method: str, path: str, /, **params: str) -> None:
        """Make a call as root, and let no time pass."""
        token = f"PVEAPIToken={cluster_spec.DEFAULT_TOKEN}"
        request = SimRequest(method=method, path=path, params=params, authorization=token)
        answer = self._cluster.handle(request, self.machine.now().timestamp())
        assert answer.status == 200, answer.reason

    def configure(self, vmid: int, **params: str) -> None:
        self.call("PUT", f"/nodes/{self.world.guests[vmid].node}/qemu/{vmid}/config", **params)

    def delete_disk(self, vmid: int = 10000) -> None:
        self.configure(vmid, delete="scsi1")
        self.configure(vmid, delete="unused0")

    def wait(self, seconds: float) -> None:
        self.machine.seconds += seconds
        self._cluster.advance(self.machine.now().timestamp())

    def days(self, *written: str) -> None:
        """On each day, users write this to the disks, and PVE's jobs save them. qlop is off."""
        for name in written:
            self.write(name)
            self.wait(DAY_S)

    def write(self, name: str) -> None:
        for volume in filter(None, self._disks()):
            volume.software = with_name(volume.software, name)

    def starts(self) -> int:
        """Return how often a VM has booted."""
        kinds = {"qmstart", "qmreboot", "qmreset"}
        return sum(one.type in kinds and one.exit == "OK" for one in self.world.tasks.values())

    @property
    def most_running(self) -> int:
        return self._cluster.most_running

    def _disks(self):
        running = (one for one in self.guests() if one.is_running)
        return [volume_of(self.world, one, "scsi1") for one in running]

    def guests(self):
        return [one for vmid, one in sorted(self.world.guests.items()) if vmid >= 10000]

    def in_use(self) -> list[str | None]:
        """Return the data of each running guest, None if it lacks the disk."""
        return [one and name_in(one.software) for one in self._disks()]

    def backups(self):
        found = (one for one in self.world.volumes.values() if one.content == "backup")
        return sorted(found, key=lambda one: one.ctime)

    def saved(self) -> list[str]:
        """Return the data in the good backups, oldest first."""
        good = (one.saved for one in self.backups() if not one.damaged)
        return [name_in(one["scsi1"].software) for one in good if "scsi1" in one]

    def damage_newest(self) -> None:
        self.do(f"archive {self.backups()[-1].volid} damage")

    def journal(self) -> dict[str, bytes]:
        return {one.name: one.read_bytes() for one in self._state.iterdir()}

    def lose_journal(self, old: dict[str, bytes] | None = None) -> None:
        shutil.rmtree(self._state)
        self._state.mkdir()
        for name, content in (old or {}).items():
            (self._state / name).write_bytes(content)

    def lose_site(self, old_journal: dict[str, bytes] | None = None) -> None:
        self.do(*(f"guest {one.vmid} destroy" for one in self.guests()))
        for job in [*self.world.jobs]:
            self.call("DELETE", f"/cluster/backup/{job}")
        self.world.tasks.clear()
        self.lose_journal(old_journal)
        self.wait(1000)

    def lose_node(self, node: str) -> None:
        self.do(f"node {node} down", f"node {node} remove", f"node {node} forget")
