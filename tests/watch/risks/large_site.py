"""Run a daemon in virtual time on many adopted VMs with backups, of which 5 % are in PVE HA."""

import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from datetime import timedelta
from uuid import UUID

from pvesim.accidents.commands import do
from pvesim.backup import archives
from pvesim.cluster import Cluster
from pvesim.cluster_spec import (
    DEFAULT_TOKEN,
    LOCAL,
    LOCAL_LVM,
    NAS,
    PBS,
    ClusterSpec,
    GuestSpec,
    NodeSpec,
    root,
)
from qlop.adapters.journal.memory import MemoryJournal
from qlop.model.ids import VmId
from qlop.model.status.event import Event
from qlop.recovery.site_restore.rehearsal import rehearse
from qlop.upkeep.background import in_background
from qlop.watch.risks.run.kept_rehearsal import Rehearse
from tests.local_manifests import Manifests
from tests.manifest.trees import service, tree
from tests.simulated.api import InProcessApi
from tests.simulated.prober import SimProber
from tests.virtual_time import BEGAN, VirtualClock
from tests.whole_daemon import WholeDaemon

FIRST = 1000
_CLUSTER = """\
apiVersion: qlop/v1
kind: Cluster
metadata: {name: large}
spec:
  nodes: [%s]
  storages: [local, local-lvm, nas, pbs]
"""


def large_spec(guests: int, nodes: int = 3) -> ClusterSpec:
    """Return a cluster whose guests use half of its memory."""
    names = [f"pve{number + 1}" for number in range(nodes)]
    return ClusterSpec(
        name="large",
        nodes=[NodeSpec(name=name, cores=64, memory_gib=4 * guests // nodes) for name in names],
        storages=[replace(one, total_gib=10**6) for one in (LOCAL, LOCAL_LVM, NAS, PBS)],
        guests=[_guest(FIRST + number, names[number % nodes]) for number in range(guests)],
        users=(root(),),
        backup_jobs={"nightly": {"all": "1", "schedule": "12:00", "storage": "pbs"}},
    )


def _guest(vmid: int, node: str) -> GuestSpec:
    is_in_ha, uuid = vmid % 20 == 0, UUID(int=vmid)
    mark = f"qlop/v1 cluster=large service=g{vmid} index=1 vmid={vmid} witness=uuid:{uuid}"
    config = {
        "name": f"g{vmid}",
        "memory": "2048",
        "scsi0": "nas:2" if is_in_ha else "local-lvm:2",
        "net0": "virtio,bridge=vmbr0",
        "smbios1": f"uuid={uuid}",
        "description": mark,
    }
    return GuestSpec(vmid=vmid, node=node, running=True, config=config, ha=is_in_ha, used_gib=0.1)


def _manifest(guest: GuestSpec) -> str:
    spec = f"type: vm\nvmid: {guest.vmid}\nsource: {{existing: true}}\n"
    return service(f"{spec}memory: {guest.config['memory']}MiB\n", f"g{guest.vmid}")


class LargeSite:
    """A cluster with the backups of some ``days``, and its daemon."""

    def __init__(self, spec: ClusterSpec, days: int = 1, planner: Rehearse = rehearse) -> None:
        self.clock = VirtualClock()
        self.cluster = Cluster(spec, seed=1, now=BEGAN.timestamp() - 60)
        self.cluster.advance(BEGAN.timestamp())
        world = self.cluster.world
        for guest in world.guests.values():
            for day in range(days):
                at = BEGAN - timedelta(days=day, hours=16)
                archives.write(world, guest, world.storages["pbs"], at)
        self.errors: list[Exception] = []
        self.on_event: Callable[[Event], None] = lambda _: None
        adopted = [guest for guest in spec.guests if "description" in guest.config]
        nodes = ", ".join(node.name for node in spec.nodes)
        files = tree(_CLUSTER % nodes, **{f"g{one.vmid}": _manifest(one) for one in adopted})
        self.daemon = WholeDaemon(
            api=InProcessApi(self.cluster, self.clock),
            prober=SimProber(self.cluster, self.clock),
            journal=MemoryJournal(),
            manifests=Manifests(lambda: files, self.clock),
            clock=self.clock,
            caller=DEFAULT_TOKEN.partition("=")[0],
            on_cycle=lambda _: None,
            on_event=lambda event: self.on_event(event),  # noqa: PLW0108 - callers replace it
            on_error=self.errors.append,
        )
        self.runner = self.daemon.cycle_runner
        self.runner.features.rehearse, self.runner.features.lists_backups = planner, True
        self.runner.features.report_risks()

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        task = self.runner.features.rehearsals(self.daemon.triggers.request_cycle)
        async with in_background(task.run()), in_background(self.daemon.run()):
            yield

    def crash(self, vmid: int) -> None:
        """Crash a guest, and let the daemon notice that at once."""
        do(self.cluster, f"guest {vmid} crash", self.clock.now().timestamp())
        self.runner.observer.touch(VmId(vmid))
        self.daemon.triggers.request_cycle()
