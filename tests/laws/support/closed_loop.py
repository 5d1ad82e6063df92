"""Run controller, observer, executor and journal against a simulated cluster, in virtual time.

A killed daemon leaves its journal. From that moment, none of its calls reaches the cluster, and it
writes nothing more.
"""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass, field
from typing import override

import structlog

from pvesim.cluster import Cluster
from pvesim.cluster_spec import DEFAULT_TOKEN, ClusterSpec, hospital
from pvesim.core.state import Guest
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.cycle.executor.executor import BUG, Executor
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.state import Desired
from qlop.model.history.records import Finished, JournalRecord
from qlop.model.verdict import Converged, Held, Hold, held_in
from qlop.ports import Json, Method, PveCall
from tests import virtual_time
from tests.adapters.journal.memory_order_book import MemoryOrderBook
from tests.local_manifests import Manifests
from tests.scenarios.invariants import Invariants
from tests.simulated.api import InProcessApi
from tests.simulated.prober import SimProber
from tests.virtual_time import BEGAN, VirtualClock, now_s
from tests.whole_daemon import WholeDaemon

LIMIT_S = 1800.0
"""The slowest of these simulations ends well before this time."""
CALM_S = 300.0

PASSING = frozenset(
    {
        Hold.IN_FLIGHT,
        Hold.AMBIGUOUS,
        Hold.TASK_RUNNING,
        Hold.LOCKED,
        Hold.POWER_UNKNOWN,
        Hold.CONFIG_UNREAD,
        Hold.OBSERVATION_INCOMPLETE,
        Hold.BACKOFF,
        Hold.BUDGET,
        Hold.TOMBSTONED,
    }
)
"""Holds that end by themselves."""

LASTING = frozenset({Hold.BUDGET, Hold.LOCKED})
"""Those of them that somebody may have to end: another guest is unhealthy, or a task has left its
lock."""


class GivenManifests(Manifests):
    """Returns the desired state of the test as the active manifests."""

    def __init__(self, desired: Callable[[], Desired]) -> None:
        super().__init__(lambda: SourceTree(root="", files=()))
        self._desired = desired

    @override
    def load(self) -> ActiveManifests:
        return ActiveManifests(desired=self._desired(), findings=(), is_current=True)

    @override
    def in_force(self) -> ActiveManifests:
        return self.load()


def always(_: float) -> bool:
    return True


def ignore(_: JournalRecord) -> None:
    pass


@dataclass(slots=True)
class Simulation:
    """A simulated cluster, the journal, and all calls that changed something.

    The daemon is idle if it has nothing to do. With ``timeout_s``, it must also have written
    nothing for so long. Then guests with a hold in ``LASTING`` count as finished.
    """

    desired: Desired
    timeout_s: float = 0.0
    spec: ClusterSpec = field(default_factory=hospital)
    leads: Callable[[float], bool] = always
    token: str = DEFAULT_TOKEN
    read_s: float = 0.0
    """How long the answer to a read takes. Its data is as old as that."""
    holds: set[tuple[str, Hold]] = field(default_factory=set)
    """All holds that ever occurred: subject and reason."""
    cluster: Cluster = field(init=False)
    records: list[JournalRecord] = field(default_factory=list)
    sent: list[tuple[float, str]] = field(default_factory=list)
    last: CycleResult | None = None
    errors: list[str] = field(default_factory=list)
    invariants: Invariants = field(init=False)
    book: MemoryOrderBook = field(default_factory=MemoryOrderBook)
    """The orders of people."""
    watch: Callable[[JournalRecord], None] = ignore
    """Called with each record when it is written."""

    def __post_init__(self) -> None:
        self.cluster = Cluster(self.spec, seed=1, now=BEGAN.timestamp())
        self.invariants = Invariants(self.cluster.world, self.records)

    async def run(
        self,
        *,
        kill_after: int | None = None,
        min_s: float = 0.0,
        until: Callable[[CycleResult], bool] = lambda _: False,
    ) -> bool:
        """Run the daemon until it is idle, or until it has written so many records.

        Return whether it is idle. It also counts as idle after a cycle for which ``until`` is true.
        """
        return await _Daemon(self, kill_after, until).run(min_s=min_s)

    async def calls_during(self, for_s: float = CALM_S) -> Sequence[str]:
        """Continue to run for a while, and return the calls that changed something."""
        before = len(self.sent)
        await _Daemon(self, None).run(min_s=for_s)
        return [call for _, call in self.sent[before:]]

    def problems(self) -> list[str]:
        """Return the verdicts of all subjects and the last results, for failure messages."""
        status = self.last.status if self.last is not None else None
        subjects = status.subjects if status is not None else ()
        done = [
            f"{one.action}: {one.outcome.value} {one.message}"
            for one in self.records
            if isinstance(one, Finished)
        ]
        return [f"{one.name}: {one.verdict}" for one in subjects] + done[-5:]

    async def edit_by_hand(self, vmid: int, **params: str) -> None:
        """Change a guest's configuration as a person does in PVE's web interface."""
        guest = self.cluster.world.guests[vmid]
        api = InProcessApi(self.cluster, VirtualClock())
        path = f"/nodes/{guest.node}/{guest.kind.value}/{vmid}/config"
        await api.call(PveCall(method=Method.PUT, route=path, params=params))

    def guests(self) -> dict[str, tuple[object, ...]]:
        """Return the visible properties of all guests, by name."""
        return {_name(guest): _visible(guest) for guest in self.cluster.world.guests.values()}


def _name(guest: Guest) -> str:
    config = guest.config
    return f"{config.get('name') or config.get('hostname')}" + (
        f" {guest.vmid}" if guest.is_template else ""
    )


_VOLATILE = ("meta", "vmgenid", "digest", "smbios1", "description", "parent")


def _visible(guest: Guest) -> tuple[object, ...]:
    config = {
        key: value
        for key, value in guest.config.items()
        if key not in _VOLATILE and not key.startswith(("net", "scsi", "rootfs", "mp", "ide"))
    }
    return (guest.kind.value, guest.is_running, tuple(sorted(config.items())))


class _Daemon:
    """One process of the daemon."""

    def __init__(
        self,
        simulation: Simulation,
        kill_after: int | None,
        until: Callable[[CycleResult], bool] = lambda _: False,
    ) -> None:
        self._until = until
        self._simulation = simulation
        self._kill_after = kill_after
        self._dead = False
        self._task: asyncio.Task[None] | None = None
        self._executor: Executor | None = None
        self._busy_at = 0.0
        self._clock = VirtualClock()
        self._api = InProcessApi(simulation.cluster, self._clock, token=simulation.token)
        self._cycled = asyncio.Event()

    async def run(self, *, min_s: float = 0.0) -> bool:
        self._simulation.last = None
        self._busy_at = now_s()
        until = self._busy_at + min_s
        self._task = asyncio.create_task(self._live())
        try:
            async with asyncio.timeout(LIMIT_S):
                while not self._dead and not (self._is_idle() and now_s() >= until):
                    self._cycled.clear()
                    await self._cycled.wait()
        except TimeoutError:
            pass
        rest = not self._dead and self._is_idle()
        self._kill()
        await asyncio.wait([self._task])
        if not self._task.cancelled() and (error := self._task.exception()):
            raise error
        return rest

    async def call(self, call: PveCall) -> Json:
        await self._hang_if_dead()
        if call.is_mutation:
            simulation = self._simulation
            assert simulation.leads(now_s()), f"{call.path} was sent without the lease"
            simulation.invariants.check(call, simulation.desired)
            simulation.sent.append((now_s(), f"{call.method.value} {call.path}"))
        answer = await self._api.call(call)
        if not call.is_mutation:
            await asyncio.sleep(self._simulation.read_s)
        await self._hang_if_dead()
        return answer

    def append(self, record: JournalRecord) -> None:
        if self._dead:
            return
        self._simulation.records.append(record)
        self._busy_at = now_s()
        self._simulation.watch(record)
        if len(self._simulation.records) == self._kill_after:
            self._kill()

    def records(self) -> Sequence[JournalRecord]:
        return tuple(self._simulation.records)

    def _kill(self) -> None:
        self._dead = True
        self._cycled.set()
        assert self._task is not None
        self._task.cancel()

    async def _hang_if_dead(self) -> None:
        if self._dead:
            await asyncio.get_running_loop().create_future()

    async def _live(self) -> None:
        simulation = self._simulation
        daemon = WholeDaemon(
            api=self,
            prober=SimProber(simulation.cluster, self._clock),
            journal=self,
            manifests=GivenManifests(lambda: simulation.desired),
            clock=self._clock,
            caller=simulation.token.partition("=")[0],
            on_cycle=self._note_cycle,
            on_error=lambda error: self._note(True, repr(error)),
            on_event=lambda event: self._note(BUG in event.message, event.message),
            is_leading=self._leads,
            book=simulation.book,
        )
        self._executor = daemon.executor
        await daemon.run()

    def _leads(self) -> bool:
        return self._simulation.leads(now_s())

    def _note_cycle(self, result: CycleResult) -> None:
        self._simulation.last = result
        self._simulation.holds |= {
            (one.name, held.reason)
            for one in result.status.subjects
            if (held := held_in(one.verdict)) is not None
        }
        self._cycled.set()

    def _note(self, is_bug: bool, message: str) -> None:  # noqa: FBT001 - a condition
        if is_bug:
            self._simulation.errors.append(message)

    def _is_idle(self) -> bool:
        last = self._simulation.last
        if last is not None and self._until(last):
            return True
        if last is None or last.plan is None or last.plan.on_guests or last.status.stalled:
            return False
        if self._executor is None or self._executor.inflight:
            return False
        if now_s() - self._busy_at < self._simulation.timeout_s:
            return False
        verdicts = [subject.verdict for subject in last.status.subjects]
        passing = PASSING - LASTING if self._simulation.timeout_s else PASSING
        return not any(isinstance(one, Held) and one.reason in passing for one in verdicts)


async def settled(simulation: Simulation, **how: int) -> None:
    """Run until the daemon is idle, and check that nothing went wrong."""
    assert await simulation.run(**how), simulation.problems()
    simulation.invariants.check_end()
    assert (simulation.invariants.broken, simulation.errors) == ([], [])


def converged(simulation: Simulation) -> bool:
    assert simulation.last is not None
    return all(
        isinstance(subject.verdict, Converged) for subject in simulation.last.status.subjects
    )


def run(story: Coroutine[object, object, None]) -> None:
    with structlog.testing.capture_logs():
        virtual_time.run(story)
