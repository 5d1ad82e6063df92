"""A daemon that lives through many steps, until it is killed."""

import asyncio
from collections.abc import Callable
from datetime import timedelta
from functools import partial

from pvesim.cluster import Cluster
from pvesim.cluster_spec import DEFAULT_TOKEN
from qlop.adapters.journal.ledger import Ledger
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.executor.executor import BUG
from qlop.model.desired.state import Desired
from qlop.model.history.past import Past
from qlop.model.history.records import JournalRecord
from qlop.model.plan.preview import Preview, Review
from qlop.model.status.event import Event
from qlop.model.verdict import Hold, held_in
from qlop.ports import Json, PveCall
from qlop.prediction import preview
from qlop.reporting.telemetry.clock import SystemIds
from tests.adapters.journal.memory_order_book import MemoryOrderBook
from tests.laws.support.closed_loop import LASTING, PASSING, GivenManifests
from tests.simulated.api import InProcessApi
from tests.simulated.k6 import SimK6
from tests.simulated.prober import SimProber
from tests.virtual_time import VirtualClock
from tests.whole_daemon import WholeDaemon

_CYCLES = 80
"""Two replacements need fewer cycles."""
_BRIEF = PASSING - LASTING - {Hold.BACKOFF, Hold.TOMBSTONED}


class Daemon:
    """qlop with its journal and its orders. ``on_change`` runs before and after each change."""

    last: CycleResult

    def __init__(
        self,
        cluster: Cluster,
        desired: Callable[[], Desired],
        on_change: Callable[[str], None],
        token: str = DEFAULT_TOKEN,
    ) -> None:
        self.journal: list[JournalRecord] = []
        self.book = MemoryOrderBook()
        self.errors: list[str] = []
        self.records_left: int | None = None
        """It is killed when it has written so many more records."""
        self._cluster, self._desired, self._on_change = cluster, desired, on_change
        self._api = InProcessApi(cluster, VirtualClock(), token=token)
        self._caller = token.partition("=")[0]
        self._cycled = asyncio.Event()
        self._process: WholeDaemon | None = None
        self._task: asyncio.Task[None] | None = None

    @property
    def is_alive(self) -> bool:
        return self._process is not None

    async def work(self) -> None:
        """Run until nothing is left to do, or until the kill."""
        process = self._process or await self._start()
        process.triggers.request_read()
        for _ in range(_CYCLES):
            self._cycled.clear()
            try:
                async with asyncio.timeout(11):
                    await self._cycled.wait()
            except TimeoutError:
                process.triggers.request_cycle()
                continue
            if not self.is_alive or self.errors or self._is_idle(process):
                return
        self.errors.append(
            f"qlop never ends: {[one.verdict for one in self.last.status.subjects]}"
        )

    async def run_for(self, seconds: int) -> None:
        """Run with a cycle every 30 seconds, as a real daemon does."""
        process = self._process or await self._start()
        for _ in range(seconds // 30):
            process.triggers.request_read()
            await asyncio.sleep(30)

    async def wake(self) -> None:
        """Request one cycle that reads the manifests. A killed daemon starts first."""
        (self._process or await self._start()).triggers.request_read()

    async def preview(self, desired: Desired) -> Preview:
        """Return the plan for other manifests, as for a pull request. Cycles read what it needs."""
        runner, ledger = self._process.cycle_runner, Ledger(self, VirtualClock().now())
        plan = partial(
            preview.planned,
            GivenManifests(lambda: desired),
            past=Past(copy_of_fold=ledger.copy_of_fold),
            ids=SystemIds(3),
            review=Review.COMPARE,
        )
        before = runner.reads.for_previews
        try:
            for _ in range(preview.READ_ROUNDS):
                try:
                    return await plan(runner.last, read=runner.reads.for_previews)
                except preview.UnreadError as error:
                    runner.reads.for_previews = runner.reads.for_previews.joined(error.questions)
                    await self.work()
            return await plan(runner.last, read=runner.reads.for_previews)
        finally:
            runner.reads.for_previews = before

    def notice(self, vmid: int) -> None:
        """Read a guest in the next cycle, and not only some minutes after a change by hand."""
        if self._process is not None:
            self._process._read_again(vmid)  # noqa: SLF001

    async def stop(self) -> None:
        self._kill()
        if self._task is not None:
            await asyncio.wait([self._task])
            if not self._task.cancelled():
                self._task.result()

    async def call(self, call: PveCall) -> Json:
        if not self.is_alive:
            await asyncio.Future()
        if not call.is_mutation:
            return await self._api.call(call)
        self._on_change(
            f"{call.method.value} {call.path} {dict(call.params) or dict(call.arrays)}"
        )
        try:
            return await self._api.call(call)
        finally:
            self._on_change("")

    def records(self) -> tuple[JournalRecord, ...]:
        return tuple(self.journal)

    def append(self, record: JournalRecord) -> None:
        if not self.is_alive:
            return
        self.journal.append(record)
        if self.records_left is not None:
            self.records_left -= 1
            if not self.records_left:
                self.records_left = None
                self._kill()

    async def _start(self) -> WholeDaemon:
        await self.stop()
        if self._task is not None:
            await asyncio.sleep(
                11
            )  # A new daemon waits for its old lease, and PVE's list catches up.
        clock = VirtualClock()
        self._process = WholeDaemon(
            api=self,
            prober=SimProber(self._cluster, clock),
            journal=self,
            manifests=GivenManifests(self._desired),
            clock=clock,
            caller=self._caller,
            on_cycle=self._note_cycle,
            on_error=lambda error: self.errors.append(repr(error)),
            on_event=self._note_event,
            book=self.book,
            measure=SimK6(self._cluster, clock).measure,
        )
        self._process.loop.interval = timedelta(minutes=20)  # Each step asks for its cycles.
        self._task = asyncio.create_task(self._run(self._process))
        return self._process

    async def _run(self, process: WholeDaemon) -> None:
        await process.run()

    def _kill(self) -> None:
        if self.is_alive and self._task is not None:
            self._task.cancel()
        self._process = None
        self._cycled.set()

    def _note_cycle(self, result: CycleResult) -> None:
        self.last = result
        self.errors += [one.message for one in result.status.findings if "audit" in one.code]
        self._cycled.set()

    def _note_event(self, event: Event) -> None:
        if BUG in event.message:
            self.errors.append(event.message)

    def _is_idle(self, process: WholeDaemon) -> bool:
        last = self.last
        if last.plan is None or last.plan.actions or last.noted or process.executor.inflight:
            return False
        holds = filter(None, (held_in(one.verdict) for one in last.status.subjects))
        return not any(held.reason in _BRIEF for held in holds)
