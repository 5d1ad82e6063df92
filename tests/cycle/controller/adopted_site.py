"""Run a daemon with default settings in virtual time, on guests that it is ordered to adopt."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import timedelta

from pvesim.accidents.commands import do
from pvesim.cluster import Cluster
from pvesim.cluster_spec import DEFAULT_TOKEN, GuestSpec, hospital
from qlop.adapters.journal.memory import MemoryJournal
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.observer.cluster.crash_watch import CrashWatch
from qlop.model.ids import VmId
from qlop.model.orders.orders import Adopt, Head
from qlop.model.status.event import Event, EventKind
from qlop.ports import Json, PveCall
from qlop.upkeep.background import in_background
from tests.local_manifests import Manifests
from tests.manifest.trees import cluster, service, tree
from tests.simulated.api import InProcessApi
from tests.simulated.prober import SimProber
from tests.virtual_time import BEGAN, VirtualClock
from tests.whole_daemon import WholeDaemon

FIRST = 500
ANSWER_S = 0.02
"""How long each call takes."""


class AdoptedSite:
    """Three nodes with running guests, the VMs first. It is also the API of its daemon."""

    def __init__(self, vms: int, containers: int = 0) -> None:
        self.vmids = range(FIRST, FIRST + vms + containers)
        self.clock = VirtualClock()
        self.results: list[CycleResult] = []
        self.events: list[Event] = []
        self.errors: list[Exception] = []
        self.has_lease = True
        guests = [_guest(vmid, is_vm=vmid < FIRST + vms) for vmid in self.vmids]
        spec = replace(hospital(), guests=guests)
        self.cluster = Cluster(spec, seed=1, now=BEGAN.timestamp() - 60)
        self.api = InProcessApi(self.cluster, self.clock)
        self._guests = guests
        self._files = tree(cluster(""), *map(_manifest, guests))
        self.daemon = WholeDaemon(
            api=self,
            prober=SimProber(self.cluster, self.clock),
            journal=MemoryJournal(),
            manifests=Manifests(lambda: self._files, self.clock),
            clock=self.clock,
            caller=DEFAULT_TOKEN.partition("=")[0],
            on_cycle=self.results.append,
            on_event=self.events.append,
            on_error=self.errors.append,
            is_leading=lambda: self.has_lease,
            reads_usage=True,
        )
        for vmid in self.vmids:
            name = f"g{vmid}"
            order = Adopt(**self.head(name), vmid=vmid, service=name, index=1, name=name)
            self.daemon.book.append(order)

    def head(self, name: str) -> Head:
        now = self.clock.now()
        return Head(id=name, at=now, by="ani", reason="", until=now + timedelta(hours=1))

    async def call(self, call: PveCall) -> Json:
        await asyncio.sleep(ANSWER_S)
        return await self.api.call(call)

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        runner = self.daemon.cycle_runner

        def read_again(vmid: VmId) -> None:
            runner.observer.touch(vmid)
            self.daemon.triggers.request_cycle()

        watch = CrashWatch(
            self, self.clock, lambda: runner.last and runner.last.inputs, read_again
        )
        async with in_background(watch.run()), in_background(self.daemon.run()):
            yield
        assert self.errors == []

    def commit(self, lines: str) -> None:
        """Add ``lines`` to the manifests of all guests, and tell the daemon."""
        manifests = (_manifest(guest, lines) for guest in self._guests)
        self._files = tree(cluster(""), *manifests)
        self.daemon.triggers.request_read()

    def do(self, command: str) -> None:
        do(self.cluster, command, self.clock.now().timestamp())

    def started(self) -> list[Event]:
        return [one for one in self.events if one.kind is EventKind.ACTION_STARTED]

    async def idle_calls(self, minutes: int) -> tuple[float, float]:
        """Return the mean calls of one minute: those for the cluster, and for single guests."""
        before = Counter(self.api.calls)
        await asyncio.sleep(60 * minutes)
        calls = Counter(self.api.calls) - before
        of_guests = sum(count for route, count in calls.items() if "{vmid}" in str(route))
        return (calls.total() - of_guests) / minutes, of_guests / minutes

    async def reaction_s(self, vmid: int) -> float:
        """Crash a guest, and return the time until its start. Each call meets another phase."""
        self.events.clear()
        crashed_at = self.clock.now()
        self.do(f"guest {vmid} crash")
        await asyncio.sleep(56.8)
        (start,) = self.started()
        assert f"start g{vmid}" in start.message, start
        return (start.at - crashed_at).total_seconds()


def _guest(vmid: int, *, is_vm: bool) -> GuestSpec:
    vm = {"name": f"g{vmid}", "agent": "1", "scsi0": "local-lvm:2"}
    container = {"hostname": f"g{vmid}", "rootfs": "local-lvm:1", "net0": "name=eth0,bridge=vmbr0"}
    return GuestSpec(
        vmid=vmid,
        node=f"pve{vmid % 3 + 1}",
        kind="qemu" if is_vm else "lxc",
        running=True,
        config={"memory": "256", **(vm if is_vm else container)},
    )


def _manifest(guest: GuestSpec, lines: str = "") -> str:
    kind = "vm" if guest.kind == "qemu" else "container"
    spec = f"type: {kind}\nvmid: {guest.vmid}\nsource: {{existing: true}}\nmemory: 256MiB\n"
    return service(spec + lines, f"g{guest.vmid}")
