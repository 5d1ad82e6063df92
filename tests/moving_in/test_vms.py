"""VMs of another cluster are copied by backup and restore. A VM and its copy never both run."""

import asyncio
import shlex
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.accidents.commands import do
from pvesim.cluster import Cluster
from pvesim.cluster_spec import ClusterSpec, GuestSpec
from pvesim.messages import SimRequest, SimResponse
from qlop.adapters.pve.reads.limits import WantedReads
from qlop.cycle.observer.observer import Observer
from qlop.model.ids import StorageId, VmId
from qlop.model.plan.questions import Questions
from qlop.moving_in import vm_copy, vm_plan
from qlop.moving_in.failure import CopyError
from qlop.moving_in.vm_copy import VmCopies
from qlop.moving_in.vm_plan import VmRecord, VmRequest, VmStep
from tests import builders
from tests.e2e import served
from tests.e2e.served import RecordingCluster
from tests.guides.guide import Guide
from tests.simulated.api import InProcessApi
from tests.virtual_time import VirtualClock


class KilledError(Exception):
    """The process has ended."""


def old_vm(vmid: int, **changes: str) -> GuestSpec:
    config = {
        "name": f"old{vmid}",
        "memory": "512",
        "onboot": "1",
        "scsi0": "local-lvm:8",
        "smbios1": f"uuid=00000000-0000-4000-8000-{vmid:012}",
        "net0": f"virtio=02:00:00:00:00:{vmid % 100:02},bridge=vmbr0",
    }
    return GuestSpec(vmid=vmid, node=f"pve{vmid % 3 + 1}", running=True, config=config | changes)


def old_spec(*guests: GuestSpec) -> ClusterSpec:
    return replace(served.spec(), guests=guests)


def share_nas(other: Cluster, here: Cluster) -> None:
    backups = other.world.volumes.items()
    here.world.volumes |= {key: one for key, one in backups if one.content == "backup"}


class TwoClusters:
    """Two simulated clusters with one NAS, and the records that survive a kill."""

    def __init__(self, *guests: GuestSpec) -> None:
        self.clock = VirtualClock()
        now = self.clock.now().timestamp() - 20
        self.other = RecordingCluster(old_spec(*guests), now=now)
        self.here = RecordingCluster(served.spec(), now=now)
        self.other.answer = self.here.answer = self._watch
        self.vmids = [VmId(one.vmid) for one in guests]
        self.records: dict[VmId, VmRecord] = {}
        self.after_change: Callable[[SimRequest], None] = lambda _: None
        self.most_down = 0

    def run(self) -> VmCopies:
        return VmCopies(
            other=InProcessApi(self.other, self.clock),
            here=InProcessApi(self.here, self.clock),
            clock=self.clock,
            records=self.records,
            save=lambda _: None,
            say=lambda _: None,
            check_allowed=lambda: None,
        )

    async def planned(self) -> list[VmRecord]:
        run, asked = (
            self.run(),
            Questions(site=True, vmid_uses=True, vmids=frozenset(self.vmids)),
        )
        wanted = WantedReads(cluster=served.CLUSTER, snapshots_of=frozenset(), questions=asked)
        source = builders.plan_input(
            builders.desired(), await Observer(run.here, self.clock).observe(wanted)
        )
        request = VmRequest(
            id="a1",
            vmids={one: one for one in self.vmids},
            backup_storage=StorageId("nas"),
            storage=StorageId("local-lvm"),
        )
        return vm_plan.planned(request, await vm_copy.observe(run.other, self.clock), source)

    def do(self, cluster: Cluster, command: str) -> None:
        do(cluster, command, self.clock.now().timestamp())

    def states(self, vmid: int) -> list[tuple[bool, str] | None]:
        """Return whether the old VM and its copy run, and their option onboot."""
        guests = (one.world.guests.get(vmid) for one in (self.other, self.here))
        return [(one.is_running, one.config.get("onboot", "0")) if one else None for one in guests]

    def _watch(self, request: SimRequest, response: SimResponse) -> SimResponse:
        share_nas(self.other, self.here)
        running = [sum(one[0] for one in self.states(vmid) if one) for vmid in self.vmids]
        assert max(running) <= 1
        self.most_down = max(self.most_down, running.count(0))
        if request.method != "GET":
            self.after_change(request)
        return response


ON, OFF = (True, "1"), (False, "0")


@pytest.mark.slow  # copies twelve VMs
async def test_eight_vms_are_copied_at_a_time() -> None:
    site = TwoClusters(*map(old_vm, range(301, 313)))
    site.do(site.here, "fault slow route=POST*/nodes/{node}/qemu seconds=900 times=all")

    assert await site.run().copy(await site.planned()) == []

    assert [site.states(vmid) for vmid in site.vmids] == [[OFF, ON]] * 12
    assert site.most_down == 8


async def test_copy_and_undo_continue_if_killed_after_each_call() -> None:
    site = TwoClusters(old_vm(301))
    planned = await site.planned()

    def kill(_: SimRequest) -> None:
        raise KilledError

    site.after_change = kill
    for work, calls, states in ((VmCopies.copy, 6, [OFF, ON]), (VmCopies.undo, 4, [ON, OFF])):
        await asyncio.sleep(60)  # A VM that boots ignores a shutdown.
        for _ in range(calls):
            with pytest.raises(
                ExceptionGroup, check=lambda group: bool(group.subgroup(KilledError))
            ):
                await work(site.run(), [*site.records.values()] or planned)
        assert await work(site.run(), [*site.records.values()]) == []
        assert site.states(301) == states


async def test_call_with_a_lost_answer_is_not_repeated() -> None:
    site = TwoClusters(old_vm(301))
    site.do(site.other, "fault lose-answer route=POST*/nodes/{node}/vzdump")
    site.do(site.here, "fault lose-answer route=POST*/nodes/{node}/qemu")

    assert await site.run().copy(await site.planned()) == []

    assert len(site.other.changes) == len(site.here.changes) == 3


@pytest.mark.parametrize("task", ["qmshutdown", "vzdump", "qmrestore", "qmstart"])
async def test_failure_starts_the_old_vm_and_leaves_the_next_running(task: str) -> None:
    site = TwoClusters(old_vm(301), old_vm(302))
    site.do(
        site.here if task in {"qmrestore", "qmstart"} else site.other,
        f"fault task-fails task={task} seconds=0.1",
    )

    (problem,) = await replace(site.run(), at_once=1).copy(await site.planned())

    assert "has failed" in problem
    assert [site.states(301)[0], *site.states(302)] == [ON, ON, None]
    assert [one.step for one in site.records.values()] == [VmStep.UNDONE]


async def test_copy_is_not_started_if_its_source_has_run_since_the_backup() -> None:
    site = TwoClusters(old_vm(301))

    def start_source(request: SimRequest) -> None:
        if "archive" in request.params:
            start = replace(request, path="/nodes/pve2/qemu/301/status/start", params={})
            site.other.handle(start, site.clock.now().timestamp())

    site.after_change = start_source
    (problem,) = await site.run().copy(await site.planned())

    assert "out of date" in problem
    assert site.states(301) == [ON, OFF]


async def test_copy_that_has_run_is_not_undone_after_a_later_start_fails() -> None:
    site = TwoClusters(old_vm(301))
    assert await site.run().copy(await site.planned()) == []
    record = site.records[VmId(301)] = replace(site.records[VmId(301)], step=VmStep.START)
    site.do(site.here, "guest 301 crash")
    site.do(site.here, "fault task-fails task=qmstart seconds=0.1")
    await asyncio.sleep(60)

    (problem,) = await site.run().copy([record])

    assert "has failed" in problem
    assert site.states(301)[0] == OFF


@pytest.mark.parametrize(
    ("guest", "reason"),
    [
        (old_vm(301, scsi1="local-lvm:1,backup=0"), "scsi1 has backup=0"),
        (old_vm(301, usb0="host=1234:5678"), "usb0 needs a device"),
        (old_vm(301, net1="virtio=02:00:00:00:01:01,bridge=vmbr77"), "no bridge vmbr77"),
        (old_vm(301, memory="9000000"), "lacks memory"),
        (old_vm(9001), "VMID 9001 is in use"),
        (served.managed_vm("web", 301), "another qlop manages"),
    ],
)
async def test_obstacle_is_found_before_anything_changes(guest: GuestSpec, reason: str) -> None:
    with pytest.raises(CopyError, match=reason):
        await TwoClusters(replace(guest, running=False)).planned()


@pytest.mark.real
@pytest.mark.slow  # starts the daemon
@pytest.mark.guide("adopting.md#move-servers-in", "Copy VMs of another PVE")
def test_command_copies_vms_and_goes_back(guide: Guide, tmp_path: Path) -> None:
    with (
        served.serve_site(tmp_path / "old", old_spec(old_vm(301), old_vm(302)), speed=100) as old,
        served.serve_site(tmp_path, served.spec(), speed=100) as site,
    ):

        def share(_: SimRequest, response: SimResponse) -> SimResponse:
            share_nas(old.cluster, site.cluster)
            return response

        old.cluster.answer = share
        site.declare(served.service("web"))
        examples = {
            "https://old-pve:8006": old.environment["QLOP_API_ENDPOINTS"],
            "move@pve!qlop": old.environment["QLOP_API_TOKEN_ID"],
            "/root/old-token": old.environment["QLOP_API_TOKEN_SECRET_FILE"],
            "/root/old-ca.pem": old.environment["QLOP_API_CA_FILE"],
        }
        words = [examples.get(one, one) for one in shlex.split(guide.take().replace("\\", ""))[1:]]
        assert "no record of a copy" in site.qlop(*words, "--undo").stderr
        assert "No daemon is running" in site.qlop(*words, "--yes").stderr
        with served.run_daemon(site) as daemon:
            served.wait_until(daemon.is_converged)
            assert "becomes VM 4302" in site.qlop(*words, "--dry-run").stdout
            assert old.cluster.changes == []
            assert site.qlop(*words, "--yes").stderr == ""
        source, copy = old.cluster.world.guests[302], site.cluster.world.guests[4302]
        assert (source.is_running, copy.is_running) == (False, True)

        assert site.qlop(*words, "--undo", "--yes").stderr == ""
        assert (source.is_running, copy.is_running) == (True, False)
        assert "may be an earlier copy" in site.qlop(*words).stderr
