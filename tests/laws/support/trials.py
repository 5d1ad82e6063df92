"""Simulate risky changes, and everything that can go wrong during them.

A service runs and is healthy. Then its manifest changes. Meanwhile its guests fail, the daemon is
killed, or people change things. The simulator knows the real state of each guest, and judgments
are compared with it.
"""

import asyncio
import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import timedelta
from enum import Enum

from hypothesis import strategies as st

from pvesim.accidents import commands
from pvesim.core.faults import Effect, Fault, Match
from pvesim.guests.applications import serves
from qlop.model.desired.change_policy import Rollback, RollbackMode, Update
from qlop.model.desired.state import Desired, DesiredGuest
from qlop.model.guest.guest import GuestKind, OptionValue
from qlop.model.guest.health import AgentCheck, Check, HttpCheck
from qlop.model.history.records import Intended, JournalRecord
from qlop.model.history.trial import TrialJudged, TrialResult, TrialRole
from qlop.model.ids import GuestName, OrderId
from qlop.model.orders.orders import Freeze, Head
from qlop.ports import Method, PortError, PveCall
from tests import builders as b
from tests.laws.support.closed_loop import Simulation
from tests.laws.support.guest_strategies import WIRE, container, vm, wanted
from tests.simulated.api import InProcessApi
from tests.virtual_time import VirtualClock

VM, CT = GuestKind.VM, GuestKind.CONTAINER
FIRST_VMID = 10000
GOOD, RISKY, THIRD = "cafe0001", "cafe0002", "cafe0003"
SHORT = {"interval": timedelta(seconds=5), "failures": 2, "start_period": timedelta(seconds=20)}
HTTP = HttpCheck(port=80, timeout=timedelta(seconds=2), **SHORT)  # type: ignore[arg-type]  # fields
AGENT = AgentCheck(timeout=timedelta(seconds=5), **SHORT)  # type: ignore[arg-type]  # fields
TIMEOUT_S = 200.0
"""Longer than any generated observation period, including the start before it."""
DISRUPTIONS_S = 260.0
"""All temporary disruptions end so long after the change."""
MINE = "mine"
"""Name of a snapshot that a person created."""


class Event(Enum):
    """What can happen to a guest or to calls about it."""

    CRASHED = "guest {vmid} crash"
    STOPPED = "guest {vmid} stop"
    DESTROYED = "guest {vmid} destroy"
    APP_DOWN = "guest {vmid} app down"
    APP_WELL = "guest {vmid} app ok"
    AGENT_HANGS = "guest {vmid} agent hang"
    DEAF = "guest {vmid} acpi deaf"
    FULL = "storage local-lvm fill 100%"
    FULL_NAS = "storage nas fill 100%"
    NODE_DOWN = "node {node} down"
    NODES_UP = "node pve1 up; node pve2 up; node pve3 up"
    FILE_EDITED = "guest {vmid} set cpuunits=99"
    HAND_MEMORY = "memory"
    HAND_ONBOOT = "onboot"
    HAND_BALLOON = "balloon"
    HAND_PROTECTS = "protection"
    HAND_REPAIRS = "guest {vmid} app needs {new}"
    SHORT_FREEZE = "200"
    LONG_FREEZE = "1100"
    HAND_SNAPSHOT = "snapshot"
    HAND_MIGRATES = "migrate"
    SNAPSHOT_REFUSED = "POST */snapshot"
    AGENT_UNASKED = "GET */agent/*"
    REBOOT_LOST = "POST */status/reboot"
    SNAPSHOT_FAILS = "*snapshot"
    REBOOT_FAILS = "*reboot"
    ROLLBACK_FAILS = "*rollback"


@dataclass(frozen=True, slots=True, kw_only=True)
class Disruption:
    """An event that happens to one guest, so many seconds after the change of the manifest."""

    at_s: float
    what: Event
    index: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """A service, a change of it, and what happens meanwhile."""

    kind: GuestKind
    replicas: int
    rollback: Rollback
    update: Update
    asks_agent: bool
    needs: tuple[str, ...]
    """The option that the application of each guest needs: ``old``, ``new``, ``other``, or none."""
    disruptions: tuple[Disruption, ...]
    kills: tuple[int, ...]
    """The daemon is killed after so many more records. It restarts each time."""
    second_change: tuple[float, str] | None
    """When the manifest changes again, and how: ``back``, ``third`` or ``plain``."""
    foreign_snapshots: tuple[str, ...]
    """Names of snapshots that people have created before."""
    off_s: float = 3
    """How long the daemon stays off after a kill."""

    def desired(self, revision: str, *, mode: RollbackMode = RollbackMode.AUTO) -> Desired:
        """Return the desired state of a revision."""
        found = wanted(*(self.guest(index, revision) for index in range(1, self.replicas + 1)))
        checks: tuple[Check, ...] = (HTTP, AGENT) if self.asks_agent else (HTTP,)
        services = {
            name: replace(
                service,
                update=self.update,
                checks=checks,
                rollback=replace(self.rollback, mode=mode),
                fingerprint=revision,
            )
            for name, service in found.services.items()
        }
        return replace(found, services=services)

    def guest(self, index: int, revision: str) -> DesiredGuest:
        """Return a guest of a revision."""
        made = self._vm(index, revision) if self.kind is VM else self._container(index, revision)
        return replace(
            made,
            index=index,
            name=GuestName(f"web-{index}"),
            change_policy=b.ALLOW_ALL_CHANGES,
            may_stop=True,
        )

    def _vm(self, index: int, revision: str) -> DesiredGuest:
        options: dict[str, OptionValue] = {
            "name": f"web-{index}",
            "memory": MEMORY[revision],
            "agent": {"enabled": "1"},
            "ipconfig0": {"ip": address(index)},
        }
        return vm("web", options=options)

    def _container(self, index: int, revision: str) -> DesiredGuest:
        nic = replace(container("x").nics[0], properties={**WIRE, "ip": address(index)})
        options: dict[str, OptionValue] = {
            "hostname": f"web-{index}",
            "memory": "512",
            "unprivileged": "1",
            "features": FEATURES[revision],
        }
        return container("web", options=options, nics=(nic,))

    def needed(self, index: int) -> str:
        """Return the option that an application needs, in the format of ``pvesim do``."""
        need = self.needs[index - 1]
        if self.kind is VM:
            return {"old": "memory=512", "new": "memory=1024", "other": "memory=7"}.get(need, "")
        values = {"old": "features=nesting=1", "new": "features=nesting=0", "other": "features=x"}
        return values.get(need, "")


NEW = {VM: "memory=1024", CT: "features=nesting=0"}
MEMORY = {GOOD: "512", RISKY: "1024", THIRD: "768"}
FEATURES = {
    GOOD: {"nesting": "1"},
    RISKY: {"nesting": "0"},
    THIRD: {"nesting": "1"},
}


def address(index: int) -> str:
    return f"10.0.20.{10 + index}/24"


DISRUPTIONS = st.builds(
    Disruption,
    at_s=st.one_of(st.floats(0.5, 40), st.floats(0.5, 150)),
    what=st.sampled_from(
        [*Event, *[Event.APP_DOWN] * 4, *[Event.DESTROYED] * 2, Event.SHORT_FREEZE]
    ),
    index=st.integers(1, 3),
)


@st.composite
def cases(draw: st.DrawFn) -> Case:
    kind = draw(st.sampled_from([VM, VM, CT]))
    replicas = draw(st.integers(1, 3))
    need = st.sampled_from(["old", "old", "", "", "new", "other"])
    return Case(
        kind=kind,
        replicas=replicas,
        rollback=Rollback(
            mode=RollbackMode.AUTO,
            memory=kind is VM and draw(st.booleans()),
            disks=draw(st.booleans()),
            watch=timedelta(seconds=draw(st.sampled_from([60, 90]))),
        ),
        update=Update(
            canary=draw(st.integers(0, 1)),
            batch_size=draw(st.integers(1, 3)),
            max_unavailable=draw(st.integers(1, 2)),
        ),
        asks_agent=kind is VM and draw(st.booleans()),
        needs=tuple(draw(need) for _ in range(replicas)),
        disruptions=tuple(draw(st.lists(DISRUPTIONS, max_size=3))),
        kills=tuple(draw(st.lists(st.integers(1, 20), max_size=2))),
        second_change=draw(
            st.one_of(
                st.none(),
                st.none(),
                st.tuples(st.floats(1, 250), st.sampled_from(["back", "third", "plain"])),
            )
        ),
        foreign_snapshots=tuple(draw(st.sampled_from([(), (), (MINE,), (MINE, f"qlop-{RISKY}")]))),
        off_s=draw(st.sampled_from([3, 3, 3, 300, 3 * 86400])),
    )


@dataclass(slots=True)
class TrialRun:
    """A case that is being simulated."""

    case: Case
    simulation: Simulation
    begun: int = 0
    """The number of records when the manifest changed."""
    began_s: float = 0.0
    verdicts: list[tuple[float, TrialJudged, bool]] = field(default_factory=list)
    """Each judgment with its time, and whether the guest was really healthy then."""
    disrupted: list[tuple[float, int, Event]] = field(default_factory=list)
    """Time, VMID and event of each disruption."""
    undone: list[tuple[Intended, bool]] = field(default_factory=list)
    """Each step of a rollback, and whether the guest was really healthy then."""
    foreign_snapshots: set[tuple[int, str]] = field(default_factory=set)
    """Snapshots that people have created."""
    rested: bool = False

    async def play(self) -> None:
        """Create the service, change it, and run until the daemon is idle."""
        simulation, case = self.simulation, self.case
        assert await simulation.run(), simulation.problems()
        for index in range(1, case.replicas + 1):
            if needed := case.needed(index):
                self._sim(f"guest {self.vmid(index)} app needs {needed}")
            for name in case.foreign_snapshots:
                await self._snapshot(index, name)
        await simulation.run(min_s=40)
        simulation.timeout_s = TIMEOUT_S
        simulation.watch = self._note_result
        self.begun, self.began_s = len(simulation.records), VirtualClock().now().timestamp()
        simulation.desired = case.desired(RISKY)
        async with asyncio.TaskGroup() as group:
            for disruption in case.disruptions:
                group.create_task(self._disrupt(disruption))
            if case.second_change is not None:
                group.create_task(self._edit(*case.second_change))
            group.create_task(self._end_disruptions())
            await self._run_daemon()

    def vmid(self, index: int) -> int:
        """Return the VMID of a replica."""
        return FIRST_VMID + index - 1

    def is_healthy(self, vmid: int) -> bool:
        """Return whether a guest's application really works."""
        world = self.simulation.cluster.world
        guest = world.guests.get(vmid)
        if guest is None or not world.nodes[guest.node].up:
            return False
        served = serves(world, guest)
        return served is not None and served.status == 200

    def new_records(self) -> Iterator[JournalRecord]:
        """Yield the records since the manifest changed."""
        yield from self.simulation.records[self.begun :]

    async def _run_daemon(self) -> None:
        for more in self.case.kills:
            if not await self.simulation.run(kill_after=len(self.simulation.records) + more):
                await asyncio.sleep(self.case.off_s)
        thaws = (
            one.at_s + int(one.what.value) for one in self.case.disruptions if one.what in FREEZES
        )
        left_s = (
            self.began_s + max([DISRUPTIONS_S, *thaws]) + 20 - VirtualClock().now().timestamp()
        )
        self.rested = await self.simulation.run(min_s=left_s)

    def _note_result(self, record: JournalRecord) -> None:
        if isinstance(record, Intended) and record.role is TrialRole.UNDO:
            self.undone.append((record, self.is_healthy(record.vmid)))
        if isinstance(record, TrialJudged):
            now = VirtualClock().now().timestamp()
            self.simulation.cluster.advance(now)
            self.verdicts.append((now, record, self.is_healthy(self.vmid(record.index))))

    def _sim(self, command: str) -> None:
        commands.do(self.simulation.cluster, command, VirtualClock().now().timestamp())

    async def _disrupt(self, disruption: Disruption) -> None:
        await asyncio.sleep(disruption.at_s)
        index = min(disruption.index, self.case.replicas)
        vmid = self.vmid(index)
        guest = self.simulation.cluster.world.guests.get(vmid)
        if guest is None:
            return
        if disruption.what in SENT:
            self.simulation.cluster.arm(replace(SENT[disruption.what]))
        elif disruption.what in FREEZES:
            now, span = VirtualClock().now(), timedelta(seconds=int(disruption.what.value))
            head = Head(id=OrderId(f"{now}"), at=now, by="siti", reason="", until=now + span)
            self.simulation.book.append(Freeze(**head))
        elif disruption.what in BY_HAND:
            await self._act_by_hand(disruption.what, index)
        else:
            for command in disruption.what.value.split("; "):
                self._sim(command.format(vmid=vmid, node=guest.node, new=NEW[self.case.kind]))
        self.disrupted.append((VirtualClock().now().timestamp(), vmid, disruption.what))

    async def _act_by_hand(self, what: Event, index: int) -> None:
        vmid = self.vmid(index)
        match what:
            case Event.HAND_MEMORY:
                await self._call(Method.PUT, vmid, "/config", memory="640")
            case Event.HAND_ONBOOT:
                await self._call(Method.PUT, vmid, "/config", onboot="1")
            case Event.HAND_BALLOON:  # PVE accepts this only with the new memory.
                await self._call(Method.PUT, vmid, "/config", balloon="900")
            case Event.HAND_PROTECTS:
                await self._call(Method.PUT, vmid, "/config", protection="1")
            case Event.HAND_SNAPSHOT:
                await self._snapshot(index, f"{MINE}2")
            case _:
                node = self.simulation.cluster.world.guests[vmid].node
                target = "pve2" if node != "pve2" else "pve3"
                how = {"online": 1, "with-local-disks": 1} if self.case.kind is VM else {}
                how |= {"restart": 1} if self.case.kind is CT else {}
                await self._call(Method.POST, vmid, "/migrate", target=target, **how)

    async def _snapshot(self, index: int, name: str) -> None:
        vmid = self.vmid(index)
        if await self._call(Method.POST, vmid, "/snapshot", snapname=name):
            await asyncio.sleep(4)
            self.simulation.cluster.advance(VirtualClock().now().timestamp())
            guest = self.simulation.cluster.world.guests.get(vmid)
            if guest is not None and name in guest.snapshots:
                self.foreign_snapshots.add((vmid, name))

    async def _call(self, method: Method, vmid: int, path: str, **params: str | int) -> bool:
        """Make a call as a person does. Return whether PVE accepted it."""
        guest = self.simulation.cluster.world.guests[vmid]
        api = InProcessApi(self.simulation.cluster, VirtualClock())
        route = f"/nodes/{guest.node}/{guest.kind.value}/{vmid}{path}"
        with contextlib.suppress(PortError):
            await api.call(PveCall(method=method, route=route, params=params))
            return True
        return False

    async def _edit(self, after_s: float, which: str) -> None:
        await asyncio.sleep(after_s)
        mode = RollbackMode.NONE if which == "plain" else RollbackMode.AUTO
        revision = {"back": GOOD, "third": THIRD, "plain": RISKY}[which]
        self.simulation.desired = self.case.desired(revision, mode=mode)

    async def _end_disruptions(self) -> None:
        """End temporary disruptions."""
        await asyncio.sleep(DISRUPTIONS_S)
        self.simulation.cluster.disarm()
        for node in ("pve1", "pve2", "pve3"):
            self._sim(f"node {node} up")
        for vmid in map(self.vmid, range(1, self.case.replicas + 1)):
            if vmid in self.simulation.cluster.world.guests:
                self._sim(f"guest {vmid} acpi listen")


BY_HAND = frozenset(
    {
        Event.HAND_MEMORY,
        Event.HAND_ONBOOT,
        Event.HAND_SNAPSHOT,
        Event.HAND_MIGRATES,
        Event.HAND_BALLOON,
        Event.HAND_PROTECTS,
    }
)
FREEZES = frozenset({Event.SHORT_FREEZE, Event.LONG_FREEZE})
SENT = {
    Event.SNAPSHOT_REFUSED: Fault(
        effect=Effect.REFUSE, match=Match(route="POST */snapshot"), times=2
    ),
    Event.AGENT_UNASKED: Fault(
        effect=Effect.SERVER, match=Match(route="GET */agent/*"), times=None, status=500
    ),
    Event.REBOOT_LOST: Fault(
        effect=Effect.LOSE, match=Match(route="POST */status/reboot"), times=1
    ),
    Event.SNAPSHOT_FAILS: Fault(
        effect=Effect.TASK, match=Match(task="*snapshot"), times=1, seconds=0.3
    ),
    Event.REBOOT_FAILS: Fault(
        effect=Effect.TASK, match=Match(task="*reboot"), times=1, seconds=0.3
    ),
    Event.ROLLBACK_FAILS: Fault(
        effect=Effect.TASK, match=Match(task="*rollback"), times=1, seconds=0.3
    ),
}


def prepared(case: Case) -> TrialRun:
    """Return a case that is ready to be simulated."""
    return TrialRun(case, Simulation(case.desired(GOOD)))


JUDGED_WELL = frozenset({TrialResult.GOOD, TrialResult.RESTORED})
