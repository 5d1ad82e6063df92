"""A cluster with qlop and one service, and how people look at it and act on it."""

import asyncio
import re
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from functools import cache
from typing import override

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.core.state import Guest
from pvesim.messages import ScriptError
from qlop.cycle.command_rules.answers import is_answered
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.desired.state import Desired
from qlop.model.history.records import JournalRecord
from qlop.model.ids import GuestName, OrderId
from qlop.model.orders.orders import Head, Order
from qlop.model.plan.questions import Questions
from qlop.model.verdict import Held, held_in
from qlop.ports import PveCall
from qlop.recovery import restore_orders
from tests.laws.support.closed_loop import GivenManifests, Simulation
from tests.scenarios.invariants import Invariants
from tests.simulated.api import InProcessApi
from tests.simulated.prober import SimProber
from tests.virtual_time import VirtualClock
from tests.whole_daemon import WholeDaemon

FIRST = 10000
_TOKEN = "qlop@pve!daemon=22222222-3333-4444-5555-666666666666"
_CLUSTER = """
base: hospital
guests:
  - {vmid: 9100, node: pve1, os: agent, config: {template: 1, name: debian-13-cloud, memory: 2048,
     agent: 1, scsi0: "nas:3", boot: "order=scsi0"}}
users: [{userid: qlop@pve, tokens: {daemon: 22222222-3333-4444-5555-666666666666}}]
roles:
  Guests: [Sys.Audit, Sys.Syslog, VM.Audit, VM.Backup, VM.Allocate, VM.Clone, VM.PowerMgmt,
           VM.Config.CDROM, VM.Config.CPU, VM.Config.Cloudinit, VM.Config.Disk, VM.Config.HWType,
           VM.Config.Memory, VM.Config.Network, VM.Config.Options, Datastore.Audit,
           Datastore.AllocateSpace, SDN.Use, Pool.Audit, Sys.AccessNetwork, VM.GuestAgent.Audit,
           VM.GuestAgent.Unrestricted, Datastore.AllocateTemplate]
acl: [{path: /, who: qlop@pve, role: Guests}]
"""
_QUICK = """
timing: {start_s: 0.1, stop_s: 0.1, boot_s: 1, guest_shutdown_s: 0.1, lxc_start_s: 0.1,
         lxc_shutdown_s: 0.1, create_s: 0.1, destroy_s: 0.1, config_s: 0.05, allocate_s: 0.05,
         copy_s_per_gib: 0.05, unpack_s: 0.1, backup_s_per_gib: 0.05, install_s: 0.1}
"""
"""Most calls of qlop poll tasks, so short tasks make a sequence cheaper."""
COMMAND = re.compile(r"`qlop (?!explain|status|backups|plan|[^`]*(?:--dry-run|TIME))([^`]+)`")
"""A command that changes something, and needs no time from the person."""


@cache
def _spec(*, is_quick: bool) -> cluster_spec.ClusterSpec:
    return cluster_spec.load(_CLUSTER + _QUICK * is_quick)


class _Watched(Invariants):
    """Also tells the site about each change, before it is sent."""

    on_call: Callable[[PveCall], None]

    @override
    def check(self, call: PveCall, desired: Desired | None) -> None:
        super().check(call, desired)
        self.on_call(call)


class OperatedSite(ABC):
    """The parts of a site that do not depend on the law that it checks."""

    def __init__(self, desired: Desired, *, has_jobs: bool, is_quick: bool = False) -> None:
        token = cluster_spec.DEFAULT_TOKEN if has_jobs else _TOKEN
        self._sim = Simulation(desired, spec=_spec(is_quick=is_quick), token=token)
        self._claimed: set[int] = set()
        self._watch()
        self.reached: Counter[str] = Counter()
        self.log: list[str] = []

    @property
    @abstractmethod
    def name(self) -> str:
        """Return the name of the service."""

    @abstractmethod
    def _note_call(self, call: PveCall) -> None:
        """Check a change before qlop sends it."""

    @abstractmethod
    def _note_backups(self) -> None:
        """Check the backups, which may have changed."""

    def _watch(self) -> None:
        self._world = self._sim.cluster.world
        watched = _Watched(self._world, self._sim.records, lambda: self._claimed)
        watched.on_call = self._note_call
        self._sim.invariants = watched

    async def _look(self, *, with_backups: bool = False) -> CycleResult:
        name = GuestName(self.name)
        return await self._read(
            lambda seen: (
                restore_orders.backup_question(seen, name) if with_backups else Questions()
            )
        )

    async def _read(self, ask: Callable[[CycleResult], Questions]) -> CycleResult:
        """Read the cluster as a command does."""
        clock = VirtualClock()
        runner = WholeDaemon(
            api=InProcessApi(self._sim.cluster, clock, token=self._sim.token),
            prober=SimProber(self._sim.cluster, clock),
            journal=self,
            manifests=GivenManifests(lambda: self._sim.desired),
            clock=clock,
            caller=self._sim.token.partition("=")[0],
            on_cycle=lambda _: None,
            on_error=lambda _: None,
            book=self._sim.book,
        ).cycle_runner
        seen = await runner.cycle(read_manifests=True, act=False)
        while not is_answered(asked := ask(seen), runner.reads.also_read, seen.inputs):
            runner.reads.also_read = runner.reads.also_read.joined(asked)
            seen = await runner.cycle(read_manifests=False, act=False)
        return seen

    def records(self) -> tuple[JournalRecord, ...]:
        return tuple(self._sim.records)

    def append(self, record: JournalRecord) -> None:
        raise AssertionError(f"a command has written {record}")

    def _status(self) -> CycleResult:
        assert self._sim.last is not None
        return self._sim.last

    def _hold(self, seen: CycleResult) -> Held | None:
        """Return the hold of the guest, or else of its backup job."""
        verdicts = seen.plan.all_verdicts if seen.plan is not None else ()
        names = (self.name, f"backup-job/{self.name}")
        holds = {str(one.subject): held_in(one.verdict) for one in verdicts}
        return next(filter(None, map(holds.get, names)), None)

    def _head(self) -> Head:
        now = VirtualClock().now()
        return Head(id=OrderId(""), at=now, by="siti", reason="", until=now + timedelta(hours=3))

    def _order(self, *given: Order) -> None:
        for order in given:
            self._sim.book.append(replace(order, id=OrderId(f"o{len(self._sim.book.records())}")))

    def _guests(self) -> list[Guest]:
        return [guest for vmid, guest in sorted(self._world.guests.items()) if vmid >= FIRST]

    def _notes(self, guest: Guest) -> str:
        return guest.config.get("description", "")

    async def _do(self, command: str, wait_s: float = 15) -> None:
        """Change the cluster by hand, unless PVE refuses it."""
        with suppress(ScriptError):
            commands.do(self._sim.cluster, command, VirtualClock().now().timestamp())
        await self._wait(wait_s)

    async def _wait(self, seconds: float) -> None:
        await asyncio.sleep(seconds)
        self._sim.cluster.advance(VirtualClock().now().timestamp())
        self._note_backups()
