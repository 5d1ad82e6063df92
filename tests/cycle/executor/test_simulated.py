"""Every action on VMs and containers in the simulated cluster, with and without crashes.

The fake cluster of the other tests does only what the executor expects. The simulator also has the
locks, pending changes, task texts and slow reboots of PVE.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field, replace

import pytest

from pvesim.accidents import commands
from pvesim.cluster import Cluster
from pvesim.cluster_spec import GuestSpec, hospital
from pvesim.core.faults import Effect, Fault, Match
from qlop.adapters.journal.memory import MemoryJournal
from qlop.adapters.pve.calls import read_calls
from qlop.model.action import action as act
from qlop.model.action.action import GuestAction
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import GuestKind, MigrationMode
from qlop.model.guest.owner_mark import OwnerMark, signed_description
from qlop.model.history.records import Outcome
from qlop.model.ids import ClusterName, PoolId, ServiceName, StorageId, Upid, VmId
from qlop.model.plan.plan import PlannedAction, Precondition
from qlop.ports import Json, Method, PveCall
from tests.cycle.executor.executor_harness import SUCCEEDED, Harness, result_of
from tests.cycle.executor.fake_cluster import EPOCH, Killed, VirtualClock, now_s
from tests.cycle.executor.planned import CREATING, GUEST_VERBS, NODE, RUNS, action_of, planned
from tests.faults.watched_cluster import with_containers_on_nas
from tests.simulated.api import InProcessApi

VM, CT = GuestKind.VM, GuestKind.CONTAINER
VMID = VmId(110)
UUID, MAC = "11111111-2222-5333-8444-555555555555", "02:11:22:33:44:55"
MARKS = {
    kind: OwnerMark(
        cluster=ClusterName("hospital"),
        service=ServiceName("web"),
        index=0,
        vmid=VMID,
        hardware_id=hardware_id,
    )
    for kind, hardware_id in {VM: f"uuid:{UUID}", CT: f"mac:{MAC.lower()}"}.items()
}
NOTES = {kind: signed_description("", mark) for kind, mark in MARKS.items()}
CONFIGS = {
    VM: {
        "name": "web",
        "memory": "1024",
        "scsihw": "virtio-scsi-single",
        "scsi0": "nas:4,format=qcow2",
        "scsi1": "nas:1,format=qcow2",
        "ide2": "nas:cloudinit",
        "agent": "1",
        "smbios1": f"uuid={UUID}",
        "description": NOTES[VM],
    },
    CT: {
        "hostname": "web",
        "memory": "512",
        "ostype": "debian",
        "unprivileged": "1",
        "rootfs": "local-lvm:4",
        "mp0": "local-lvm:1,mp=/srv",
        "net0": f"name=eth0,bridge=vmbr0,hwaddr={MAC},ip=dhcp",
        "description": NOTES[CT],
    },
}
IN_GUEST = frozenset(
    {
        Verb.RESTART_UNIT,
        Verb.PROVISION,
        Verb.UPDATE_PACKAGES,
        Verb.CHECK_SOFTWARE,
        Verb.GROW_FILE_SYSTEMS,
        Verb.WRITE_FILE,
        Verb.RESTART,
        Verb.RESET,
        Verb.CLEAN_IDENTITY,
    }
)
RUNNING = IN_GUEST | {Verb.RESUME, Verb.SHUTDOWN, Verb.REBOOT, Verb.MIGRATE, Verb.STOP_COPY}
NOT_OF_CONTAINERS = frozenset(
    {
        Verb.RESUME,
        Verb.REGENERATE,
        Verb.RESTART_UNIT,
        Verb.PROVISION,
        Verb.UPDATE_PACKAGES,
        Verb.CHECK_SOFTWARE,
        Verb.GROW_FILE_SYSTEMS,
        Verb.WRITE_FILE,
        Verb.RESET,
        Verb.CLEAN_IDENTITY,
        Verb.MAKE_TEMPLATE,
    }
)
CASES = [
    pytest.param(kind, verb, id=f"{kind.value}-{verb.value}")
    for kind in GuestKind
    for verb in GUEST_VERBS
    if verb is not Verb.SET_SERVERS  # It needs HAProxy: see the story balancer-rollout.
    if kind is VM or verb not in NOT_OF_CONTAINERS
]


@dataclass(slots=True)
class Simulated:
    """A simulated cluster with a guest for ``planned``. It can simulate a crash of qlop."""

    cluster: Cluster
    api: InProcessApi
    planned: PlannedAction
    crash: str = ""
    answered: list[PveCall] = field(default_factory=list)
    upids: list[Upid] = field(default_factory=list)

    async def call(self, call: PveCall) -> Json:
        if self.crash == "sending" and call.is_mutation:
            raise Killed
        answer = await self.api.call(call)
        if call.is_mutation:
            self.answered.append(call)
            self.upids += [Upid(answer)] if isinstance(answer, str) else []
        polled = call.route.endswith("{upid}/status")
        if (self.crash == "sent" and call.is_mutation) or (self.crash == "awaiting" and polled):
            raise Killed
        return answer


async def simulated(kind: GuestKind, verb: Verb) -> Simulated:
    source = GuestSpec(vmid=9100, node="pve1", kind="lxc", config=CONFIGS[CT] | {"template": "1"})
    guest = GuestSpec(
        vmid=110, node="pve1", kind=kind.value, running=verb in RUNNING, config=CONFIGS[kind]
    )
    spec = with_containers_on_nas(hospital())
    successor = GuestSpec(vmid=111, node="pve1", kind=kind.value, config=successor_config(kind))
    is_new = verb in CREATING - {Verb.RESTORE}
    there = (guest, successor) if verb is Verb.HAND_OVER else () if is_new else (guest,)
    guests = (*spec.guests, source, *there)
    spec = replace(spec, guests=guests, pools=("ward",))
    cluster = Cluster(spec, now=EPOCH.timestamp())
    api = InProcessApi(cluster, VirtualClock())
    await asyncio.sleep(30)
    digest = await prepared(api, kind, verb)
    action = specialized(action_of(verb), kind, digest)
    if isinstance(action, act.DeleteBackup | act.ProtectBackup):
        action = replace(action, volume=await backed_up(api))
    if isinstance(action, act.DeleteOldDisk):
        action = replace(action, volume=cluster.world.guests[110].config["unused0"])
    if isinstance(action, act.RestoreGuest):
        action = replace(action, volume=backup_and_delete(cluster))
    precondition = planned(verb).precondition
    if precondition is not None:
        other_guest = precondition.other_guest and replace(
            precondition.other_guest,
            kind=kind,
            mark=successor_mark(kind),
            hardware_id=successor_mark(kind).hardware_id,
        )
        precondition = Precondition(
            mark=MARKS[kind],
            hardware_id=MARKS[kind].hardware_id,
            power=precondition.power,
            digest=digest,
            other_guest=other_guest or None,
        )
    planned_action = replace(planned(verb), action=action, precondition=precondition)
    if verb in CREATING:
        planned_action = replace(planned_action, hardware_id=MARKS[kind].hardware_id)
    api.calls.clear()
    return Simulated(cluster, api, planned_action)


def backup_and_delete(cluster: Cluster) -> str:
    """Back the guest up, delete it, and return the volume id of the backup."""
    commands.do(cluster, "backup 110 nas", cluster.world.now)
    commands.do(cluster, "guest 110 destroy", cluster.world.now)
    (volume,) = [one.volid for one in cluster.world.volumes.values() if "vzdump" in one.volid]
    return volume


def successor_mark(kind: GuestKind) -> OwnerMark:
    """Return the owner mark of the guest that gets the disk."""
    hardware_id = MARKS[kind].hardware_id[:-1] + "6"
    return replace(MARKS[kind], vmid=VmId(111), generation=1, hardware_id=hardware_id)


def successor_config(kind: GuestKind) -> dict[str, str]:
    """Return the configuration of the same guest without its second disk."""
    config = {key: value for key, value in CONFIGS[kind].items() if key not in {"scsi1", "mp0"}}
    config["description"] = signed_description("", successor_mark(kind))
    if kind is VM:
        return config | {"smbios1": f"uuid={UUID[:-1]}6"}
    return config | {"net0": f"name=eth0,bridge=vmbr0,hwaddr={MAC[:-1]}6,ip=dhcp"}


async def prepared(api: InProcessApi, kind: GuestKind, verb: Verb) -> str:
    """Prepare the guest for an action, and return the digest of its configuration."""
    if verb in CREATING:
        return ""
    if verb is Verb.RESUME:
        await api.call(on_guest(kind, Method.POST, "/status/suspend"))
    if verb in {Verb.DELETE_SNAPSHOT, Verb.ROLLBACK}:
        await api.call(on_guest(kind, Method.POST, "/snapshot", snapname="old"))
    if verb is Verb.DELETE_OLD_DISK:
        slot = "scsi1" if kind is VM else "mp0"
        await api.call(on_guest(kind, Method.PUT, "/config", delete=slot))
    await asyncio.sleep(30)
    config = await api.call(read_calls.guest_config(kind, NODE, VMID))
    assert isinstance(config, dict)
    return str(config["digest"])


async def backed_up(api: InProcessApi) -> str:
    """Back up the guest, and return the volume."""
    backup = {"vmid": "110", "storage": "nas"}
    route, at = "/nodes/{node}/vzdump", {"node": "pve1"}
    await api.call(PveCall(method=Method.POST, route=route, at=at, params=backup))
    await asyncio.sleep(120)
    listed = await api.call(read_calls.guest_backups(NODE, StorageId("nas"), VMID))
    assert isinstance(listed, list)
    assert isinstance(listed[0], dict)
    return str(listed[0]["volid"])


def on_guest(kind: GuestKind, method: Method, suffix: str, **params: str) -> PveCall:
    route = f"/nodes/{{node}}/{kind.value}/{{vmid}}{suffix}"
    return PveCall(method=method, route=route, at={"node": "pve1", "vmid": 110}, params=params)


def specialized(action: GuestAction, kind: GuestKind, digest: str) -> GuestAction:
    action = replace(action, kind=kind)
    match action:
        case act.CreateGuest():
            params = dict(CONFIGS[kind])
            if kind is CT:
                params["ostemplate"] = "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"
            return replace(action, params=params)
        case act.RestoreGuest():
            options = {} if kind is CT else action.params
            storage = StorageId("local-lvm") if kind is CT else None
            params = {**options, "description": NOTES[kind]}
            return replace(action, params=params, storage=storage)
        case act.CloneGuest():
            # A container's volumes are local: it can't be cloned to another node.
            source, target = (9000, action.target) if kind is VM else (9100, NODE)
            storage = None if kind is VM else StorageId("local-lvm")
            return replace(
                action,
                source=VmId(source),
                target=target,
                storage=storage,
                description=NOTES[kind],
            )
        case act.ConfigureGuest():
            return replace(action, digest=digest, set={"memory": "2048"})
        case act.MarkForReplacement():
            mark = replace(MARKS[kind], next_build=action.build, moved_disks=action.moved_disks)
            writes = {"description": signed_description("", mark)}
            return replace(action, digest=digest, writes=writes)
        case act.ReassignDisk():
            return replace(action, digest=digest, slot="scsi1" if kind is VM else "mp0")
        case act.MoveDisk() if kind is CT:
            return replace(action, digest=digest, slot="rootfs", storage=StorageId("nas"))
        case act.MoveDisk() | act.DeleteOldDisk():
            return replace(action, digest=digest)
        case act.ResizeDisk():
            slot = "scsi0" if kind is VM else "rootfs"
            return replace(action, digest=digest, slot=slot, size_bytes=8 << 30)
        case act.MigrateGuest() if kind is CT:
            return replace(action, mode=MigrationMode.RESTART)
        case act.AssignPool():
            return replace(action, pool=PoolId("ward"))
        case _:
            return action


def calls_of(kind: GuestKind, verb: Verb) -> int:
    """Return how many changes an action sends. A container reboots by a shutdown and a start."""
    return 2 if kind is GuestKind.CONTAINER and verb in {Verb.REBOOT, Verb.RESTART} else 1


def mutations(simulation: Simulated) -> int:
    """Return the number of changes. Programs that only read in a guest do not count."""
    calls_sent = simulation.api.calls.items()
    sent = sum(count for name, count in calls_sent if not name.startswith("GET"))
    return sent - sum(is_lookup(call) for call in simulation.answered)


def is_lookup(call: PveCall) -> bool:
    command = call.arrays.get("command", ())
    return command[:1] == ("date",) or command[:2] == ("systemctl", "show")


@pytest.mark.parametrize(("kind", "verb"), CASES)
async def test_every_action_succeeds(kind: GuestKind, verb: Verb) -> None:
    simulation = await simulated(kind, verb)

    end = await Harness(simulation).carry_out(simulation.planned)

    assert result_of(end) == SUCCEEDED
    assert mutations(simulation) == calls_of(kind, verb)


async def run_again(simulation: Simulated, journal: MemoryJournal) -> Harness:
    """Start a new process, and settle actions by the requests that reached the cluster."""
    harness = Harness(simulation, MemoryJournal(journal.records()))
    async with harness.resumed():
        for _ in range(3):
            await asyncio.sleep(5)
            for left in harness.ledger.history().inflight.values():
                if left.ambiguous:
                    harness.executor.settle(
                        left.intended.action,
                        left.intended.attempt,
                        Outcome.SUCCEEDED if simulation.answered else Outcome.FAILED,
                        "seen",
                        upid=simulation.upids[0] if simulation.upids else None,
                    )
            if not mutations(simulation):
                harness.start(simulation.planned)
    return harness


@pytest.mark.parametrize(("kind", "verb"), CASES)
@pytest.mark.parametrize("crash", ["sending", "sent", "awaiting"])
async def test_action_is_sent_only_once_despite_a_crash(
    kind: GuestKind, verb: Verb, crash: str
) -> None:
    simulation = await simulated(kind, verb)
    simulation.crash = crash
    first = Harness(simulation)
    with suppress(Killed):
        try:
            await first.carry_out(simulation.planned)
        except BaseExceptionGroup as group:
            raise Killed from group
    simulation.crash = ""
    has_no_result = crash != "awaiting" or bool(simulation.upids)
    assert (first.results == []) is has_no_result

    second = await run_again(simulation, MemoryJournal(first.journal.records()))

    if verb in RUNS and crash == "sending":  # The guest shows that the run did not arrive.
        assert (mutations(simulation), second.steps()[-1]) == (0, "failed")
        return
    assert mutations(simulation) == calls_of(kind, verb)
    assert second.ledger.history().inflight == {}
    assert second.ledger.history().failures == {}
    assert second.steps()[-1] == "succeeded"


@pytest.mark.parametrize(("kind", "verb"), CASES)
async def test_action_without_answer_is_not_sent_again(kind: GuestKind, verb: Verb) -> None:
    simulation = await simulated(kind, verb)
    routes = [f"{method} *" for method in ("POST", "PUT", "DELETE")]
    for route in routes:
        simulation.cluster.arm(Fault(match=Match(route=route), effect=Effect.LOSE))
    harness = Harness(simulation)

    async with harness.resumed():
        harness.start(simulation.planned)
        await asyncio.sleep(120)
        again = () if verb in RUNS else harness.start(simulation.planned)

    outcome = ["dispatched", "succeeded"] if verb in RUNS else ["unknown"]  # A run has a record.
    assert (harness.steps(), again) == (["intended", *outcome], ())
    assert mutations(simulation) == 1


async def test_task_is_followed_through_an_outage_of_its_node() -> None:
    simulation = await simulated(VM, Verb.CLONE)
    harness = Harness(simulation)

    async with harness.resumed():
        began_s = now_s()
        harness.start(simulation.planned)
        await asyncio.sleep(3)
        simulation.cluster.world.nodes["pve1"].proxy_up = False
        await asyncio.sleep(120)
        simulation.cluster.world.nodes["pve1"].proxy_up = True

    assert result_of(harness.results[-1]) == SUCCEEDED
    assert now_s() - began_s > 120
    assert mutations(simulation) == 1


async def test_configuration_with_an_old_digest_is_not_written() -> None:
    simulation = await simulated(VM, Verb.CONFIGURE)
    await simulation.api.call(on_guest(VM, Method.PUT, "/config", cores="3"))

    end = await Harness(simulation).carry_out(simulation.planned)

    assert (end.outcome, end.error) == (Outcome.FAILED, "conflict")
    assert "file change by other user" in end.message


async def test_creation_with_a_used_vmid_is_a_conflict() -> None:
    simulation = await simulated(VM, Verb.CREATE)
    body = {"vmid": "110", "name": "other"}
    await simulation.api.call(
        PveCall(method=Method.POST, route="/nodes/{node}/qemu", at={"node": "pve2"}, params=body)
    )
    await asyncio.sleep(5)

    end = await Harness(simulation).carry_out(simulation.planned)

    assert (end.outcome, end.error) == (Outcome.FAILED, "conflict")


async def test_reboot_has_ended_when_the_guest_runs_again() -> None:
    simulation = await simulated(VM, Verb.REBOOT)

    await Harness(simulation).carry_out(simulation.planned)

    status = await simulation.api.call(read_calls.guest_status(VM, NODE, VMID))
    assert isinstance(status, dict)
    assert status["status"] == "running"
    assert isinstance(status["uptime"], int)
    assert status["uptime"] < 5
