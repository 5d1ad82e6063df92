"""A site whose node dies during a task of qlop, and a person who does what qlop prints."""

import asyncio
import re
from dataclasses import replace
from pathlib import Path

from pvesim import cluster_spec
from pvesim.accidents import commands, failures
from pvesim.cluster import Cluster
from pvesim.guests import power
from pvesim.messages import SimRequest, SimResponse
from qlop.model.action.verb import Verb
from qlop.model.verdict import held_in
from tests.faults.action_cases import VM, ServiceSpec
from tests.faults.dead_nodes.cases import Case
from tests.laws.recovery.clinic import Clinic
from tests.laws.support.data_record import name_in, volume_of, with_name
from tests.scenarios import setup_token
from tests.simulated import node_commands
from tests.virtual_time import BEGAN

_PVE = """
base: hospital
nodes:
  - {name: pve1, memory_gib: 32, bridges: [vmbr0, vmbr9], isolated: [vmbr9]}
  - {name: pve2, memory_gib: 24}
  - {name: pve3, memory_gib: 24}
pools: [ward]
more_storages:
  - {name: ceph, type: rbd, content: [images, rootdir], total_gib: 500, shared: true}
guests:
  - {vmid: 800, node: pve1, running: true, config: {name: test-runner, memory: 512, agent: 1,
     onboot: 1, scsi0: "local-lvm:2", net0: "virtio,bridge=vmbr9"}}
  - {vmid: 9100, node: pve1, kind: lxc, config: {hostname: debian-12-ct, template: 1, memory: 256,
     ostype: debian, unprivileged: 1, rootfs: "ceph:1", net0: "name=eth0,bridge=vmbr0,ip=dhcp"}}
"""
_TEST_NETWORK = "  testNetwork: {bridge: vmbr9, storage: ceph, vmids: 9900-9949, runner: 800}\n"
_BACKUP = "  backup: {schedule: '02:30', storage: nas, keep: {last: 2}}\n"
_OFTEN = "  backup: {schedule: hourly, storage: nas, keep: {last: 1}}\n"
_CHECK = "  health: [{http: {port: 80}}]\n"
_VOLUME_KEY = re.compile(r"(scsi|mp)\d+|rootfs")


def _works(run) -> bool:
    return run is not None and run.paused != power.INCOMING


class _DyingCluster(Cluster):
    """Cuts the power of a node during a task. It notes qlop's changes, and guests that run twice."""

    case: Case | None = None
    cut = None
    """The task that was running at the power cut."""
    most_running = 0

    def handle(self, request: SimRequest, now: float) -> SimResponse:
        answer = super().handle(request, now)
        world, case = self.world, self.case
        task = world.tasks.get(answer.data) if isinstance(answer.data, str) else None
        if case is not None and task is not None and task.type == case.task:
            self.case = None
            self._await(case, task)
        runs = [one.run for one in world.guests.values() if one.vmid >= 10000]
        running = sum(map(_works, (*runs, *world.left_running.values())))
        self.most_running = max(self.most_running, running)
        return answer

    def _await(self, case: Case, task) -> None:
        if case.dies_in and all(one.type != case.dies_in for one in self.world.tasks.values()):
            self.world.schedule(0.2, lambda: self._await(case, task))
        else:
            self.world.schedule(case.after_s, lambda: self._die(case.dies, task))

    def _die(self, node, task) -> None:
        self.cut = replace(task)
        failures.power_off(self.world, node)


class Site(Clinic):
    """The guest of a case has a backup with the data ``saved``, and ``newer`` data since."""

    def __init__(self, root: Path, case: Case) -> None:
        self.case, self.said = case, []
        everything = {"all.yaml": self._text(case.after if case.after.exists else case.before)}
        more = [] if case.makes_backups else ["BACKUP_JOBS"]
        spec = setup_token.set_up(cluster_spec.load(_PVE), everything, more)
        cluster = _DyingCluster(spec, seed=1, now=BEGAN.timestamp() - 60)
        text = self._text(case.before)
        self._open(root, cluster, text.replace("  survive: {maxDataLoss: 5m}\n", ""))
        if case.survives:
            self._file.write_text(text)
            self.follow(self.qlop("apply", 3), "approve", "")
            self.run_for(120)
        if case.before.exists:
            self.write("saved")
            self.qlop("backup web --wait")
            self.write("newer")

    def _text(self, spec: ServiceSpec) -> str:
        text = spec.text(self.case.kind).replace("local-lvm, nas]", "local-lvm, nas, ceph]")
        text = text.replace("{path: /srv,", "{path: /srv, backup: true,")
        if self.case.has_local_disk:
            text = text.replace("storage: nas, format: qcow2", "storage: local-lvm")
            text = text.replace("cloudInit: {storage: nas", "cloudInit: {storage: local-lvm")
        elif spec.clone and spec.allowed:
            text = text.replace("storage: local-lvm", "storage: ceph")
        if self.case.command.startswith("restore-test"):
            text = text.replace("  interval:", _TEST_NETWORK + "  interval:") + _CHECK
        text += "  survive: {maxDataLoss: 5m}\n" * self.case.survives
        return text + (_OFTEN if self.case.makes_backups else _BACKUP) * spec.exists

    @property
    def cut(self):
        return self._cluster.cut

    def cause(self) -> None:
        """Cause the action. It starts when qlop runs next."""
        case = self.case
        self._cluster.case = None if case.makes_backups else case
        self._file.write_text(self._text(case.after))
        if case.accident:
            self.do(case.accident)
        if case.command:
            self.qlop(
                case.command, 1 if case.command.startswith("drain") else 0
            )  # No daemon runs.
        if case.makes_backups:
            self.wait(3600), self.qlop("apply"), self.wait(3600)
            self._cluster.case = case
        if case.verb is Verb.RESUME:
            self.call("POST", "/nodes/pve1/qemu/10000/status/suspend")

    def append(self, manifest: str) -> None:
        self._file.write_text(self._file.read_text() + manifest)

    def now_do(self, *lines: str) -> None:
        for line in lines:
            commands.do(self._cluster, line, self.machine.now().timestamp())

    def remove_node(self) -> None:
        """Follow steps 4 and 5 of "A dead node" in the manual."""
        dead = self.case.dies
        other = next(name for name in self.world.nodes if name != dead)
        for guest in [one for one in self.world.guests.values() if one.node == dead]:
            keys = filter(_VOLUME_KEY.fullmatch, guest.config)
            storages = {guest.config[key].partition(":")[0] for key in keys}
            if storages and all(self.world.storages[name].shared for name in storages):
                self.now_do(f"guest {guest.vmid} move {other}")
        self.now_do(f"node {dead} remove", f"node {dead} forget")
        text = self._file.read_text().replace(f"{dead}, ", "").replace(f", nodes: [{dead}]", "")
        text = text.replace(f"preferred: [{dead}]", f"preferred: [{other}]")
        self._file.write_text(text)

    def write(self, name: str) -> None:
        for guest in self.guests():
            volume = volume_of(self.world, guest, self._slot())
            volume.software = with_name(volume.software, name)

    def _slot(self) -> str:
        persistent, system = ("scsi1", "scsi0") if self.case.kind is VM else ("mp0", "rootfs")
        return persistent if self.case.before.persistent else system

    def data(self, *, running: bool) -> list[str | None]:
        """Return the data of the guests that run, or of the others. None: it lacks the disk."""
        guests = (one for one in self.guests() if _works(one.run) == running)
        found = (volume_of(self.world, one, self._slot()) for one in guests)
        return [one and name_in(one.software) for one in found]

    def run_for(self, seconds: float):
        """Start qlop, and return its last status after this time."""
        last = []

        async def course(cycles):
            await asyncio.sleep(seconds)
            last.append(cycles[-1].status)

        self.machine.serve(course)
        return last[0]

    def follow_remedies(self, status) -> bool:
        """Do what the holds of the guests say. Return whether there was a command."""
        before = len(self.said)
        for held in filter(None, (held_in(one.verdict) for one in status.subjects)):
            for command in re.findall(r"`([^`]+)`", f"{held.message} {held.remedy}"):
                node = re.findall(r"on (pve\d)", held.remedy.partition(command)[0])[-1:]
                if command not in self.said and self._type(command, *node):
                    self.said.append(command)
                    if command.startswith("qlop"):
                        break
        return len(self.said) > before

    def _type(self, command: str, node: str = "") -> bool:
        if " && " in command:
            return all(self._type(one, node) for one in command.split(" && "))
        match command.split():
            case ["qm" | "pct", "unlock", vmid]:
                self.do(f"unlock {vmid}")
            case ["qm" | "pct", "destroy", vmid, *_]:
                self.do(f"guest {vmid} destroy")
            case ["qm" | "pct", "delsnapshot", vmid, name, "--force"]:
                guest = self.world.guests[int(vmid)]
                path = f"/nodes/{guest.node}/{guest.kind.value}/{vmid}/snapshot/{name}"
                self.call("DELETE", path, force="1")
            case ["qm" | "pct", "rescan", *_, vmid]:
                self.do(f"guest {vmid} rescan")
            case ["pvesm", "free", _] | ["pkill", "-F", _] if node:
                node_commands.run(self._cluster, command, node)
            case ["pvesh", "delete", path]:
                self.call("DELETE", path.strip("'"))
            case ["qlop", "approve", key]:
                self.qlop(f"approve {key}")
            case ["qlop", "restore", "web", *more]:
                self.qlop(" ".join(["restore web --yes --no-wait", *more]))
            case _:
                return False
        return True
