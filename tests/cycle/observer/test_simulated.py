"""The observer with the simulated cluster, including calls and parsers."""

import asyncio
from typing import override

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.cluster import Cluster
from qlop.adapters.pve.calls.action_calls import call_for
from qlop.adapters.pve.reads.limits import WantedReads
from qlop.cycle.observer.observer import Observer
from qlop.model.action.action import CloneGuest, ConfigureGuest, ShutdownGuest, StartGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.owner_mark import OwnerMark, mark_text
from qlop.model.ids import GuestName, NodeName, ServiceName, VmId
from qlop.model.observed.state import GuestConfig, Observed
from qlop.model.reading import Known, Unknown
from qlop.ports import RemoteShell
from tests.cycle.observer.fake_cluster import EPOCH, LAB, NO_EXTRAS, VirtualClock
from tests.simulated.api import InProcessApi

WEB, VMID, NODE = GuestName("web"), VmId(10000), NodeName("pve1")
TEMPLATE = VmId(9001)
MARK = OwnerMark(
    cluster=LAB, service=ServiceName("web"), index=1, vmid=VMID, hardware_id="uuid:not-set-yet"
)


class Files(RemoteShell):
    """Prints the two version files of the simulated cluster."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    @override
    async def run(self, command: str, *, timeout_s: float) -> str:
        del command, timeout_s
        return self._cluster.version_text() + self._cluster.vmlist_text()


class Setup:
    """A simulated cluster and its observer."""

    def __init__(self, *, ssh: bool = False) -> None:
        self.clock = VirtualClock()
        self.cluster = Cluster(cluster_spec.hospital(), now=EPOCH.timestamp())
        self.api = InProcessApi(self.cluster, self.clock)
        shell = Files(self.cluster) if ssh else None
        self.reader = Observer(self.api, self.clock, shell=shell)

    async def observe(self, wanted: WantedReads = NO_EXTRAS) -> Observed:
        return await self.reader.observe(wanted)

    async def clone(self) -> None:
        clone = CloneGuest(
            subject=WEB,
            vmid=VMID,
            kind=GuestKind.VM,
            node=NODE,
            source=TEMPLATE,
            target=NODE,
            full=True,
            name="web",
            description=mark_text(MARK),
        )
        await self.api.call(call_for(clone))

    def do(self, command: str) -> None:
        commands.do(self.cluster, command, self.clock.now().timestamp())


def config_of(observed: Observed) -> GuestConfig:
    reading = observed.guests[VMID].config
    assert isinstance(reading, Known), reading
    return reading.value


def node_of_template(observed: Observed) -> NodeName:
    return observed.guests[TEMPLATE].node


async def test_clone_is_observed_during_and_after_its_task() -> None:
    setup = Setup()
    first = await setup.observe()
    await setup.clone()
    await asyncio.sleep(1)

    running = await setup.observe()
    await asyncio.sleep(600)
    done = await setup.observe()

    assert node_of_template(first) == NODE
    assert (running.guests[VMID].lock, config_of(running).mark) == ("clone", None)
    assert [task.verb for task in running.tasks if not task.exit_status] == ["qmclone"]
    assert (done.guests[VMID].lock, config_of(done).mark) == ("", MARK)
    assert done.guests[VMID].name == "web"
    assert config_of(done).hardware_id.startswith("uuid:")
    assert done.complete


async def test_start_change_and_shutdown_are_observed_after_a_touch() -> None:
    setup = Setup()
    await setup.observe()
    await setup.clone()
    await asyncio.sleep(600)
    stopped = await setup.observe()

    start = StartGuest(subject=WEB, vmid=VMID, kind=GuestKind.VM, node=NODE)
    await setup.api.call(call_for(start))
    await asyncio.sleep(8)
    setup.reader.touch(VMID)
    started = await setup.observe()
    change = ConfigureGuest(
        subject=WEB,
        vmid=VMID,
        kind=GuestKind.VM,
        node=NODE,
        digest=config_of(started).digest,
        set={"memory": "4096"},
    )
    await setup.api.call(call_for(change))
    changed = await setup.observe()
    stop = ShutdownGuest(
        subject=WEB, vmid=VMID, kind=GuestKind.VM, node=NODE, grace_s=60, force_stop=True
    )
    await setup.api.call(call_for(stop))
    await asyncio.sleep(90)
    setup.reader.touch(VMID)
    ended = await setup.observe()

    assert stopped.guests[VMID].power is Power.STOPPED
    assert started.guests[VMID].power is Power.RUNNING
    assert config_of(changed).options["memory"] == "4096"
    assert config_of(changed).pending == {"memory"}
    assert ended.guests[VMID].power is Power.STOPPED
    assert config_of(ended).pending == frozenset()


async def test_observation_without_quorum_is_incomplete() -> None:
    setup = Setup()
    await setup.observe()
    setup.do("node pve2 down")
    setup.do("node pve3 down")
    await asyncio.sleep(60)

    seen = await setup.observe()

    assert seen.quorate == Known(value=False)
    assert not seen.complete


async def test_power_on_a_dead_node_is_unknown() -> None:
    setup = Setup()
    await setup.observe()
    setup.do("node pve2 down")
    await asyncio.sleep(60)

    seen = await setup.observe()

    assert seen.complete
    assert not seen.nodes[NodeName("pve2")].online
    on_node = [guest for guest in seen.guests.values() if guest.node == "pve2"]
    assert [guest.power for guest in on_node] == [Power.UNKNOWN] * len(on_node) != []


async def test_change_by_hand_is_noticed_at_once_only_with_an_ssh_key() -> None:
    seen = {}
    for ssh in (True, False):
        setup = Setup(ssh=ssh)
        await setup.observe()
        setup.do(f"guest {TEMPLATE} set cores=7")
        observed = await setup.observe()
        reading = observed.guests[TEMPLATE].config
        assert not isinstance(reading, Unknown)
        assert isinstance(reading, Known)
        seen[ssh] = reading.value.options.get("cores")

    assert seen[True] == "7"
    assert seen[False] != "7"
