"""Run cycles, at intervals and on request, until the daemon stops."""

import asyncio
import logging
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta

import structlog

from qlop.adapters.system import progress
from qlop.cycle.controller.cycle import CycleResult, CycleRunner
from qlop.cycle.controller.cycle_without_plan import CyclesWithoutPlan
from qlop.model import bugs
from qlop.model.bugs import Hides, contained, judgement
from qlop.ports import Clock, Ids

log = structlog.get_logger(__name__)

# Collect requests for a cycle. Their reasons are only for the log: every cycle reads everything.


class Triggers:
    """Requests for a cycle. All requests between two cycles lead to one cycle."""

    def __init__(self) -> None:
        self._requested = asyncio.Event()
        self._reads = False
        self._reasons: set[str] = set()
        self.count = 0
        """The number of all requests so far."""

    def request_cycle(self, reason: str = "request") -> None:
        """Request a cycle. ``reason`` is a fixed text for the debug log."""
        self._reasons.add(reason)
        self.count += 1
        self._requested.set()

    def request_read(self, reason: str = "request") -> None:
        """Request a cycle that reads the manifests again."""
        self._reads = True
        self.request_cycle(reason)

    def take_reasons(self) -> list[str]:
        """Return the reasons of the requests since the last call, and clear them."""
        reasons = sorted(self._reasons)
        self._reasons.clear()
        return reasons

    def take_read(self) -> bool:
        """Return whether a read of the manifests was requested, and clear this request."""
        requested, self._reads = self._reads, False
        return requested

    async def wait(self, at_most: timedelta) -> bool:
        """Wait for a request, but not longer than ``at_most``. Return whether there was one."""
        try:
            async with asyncio.timeout(at_most.total_seconds()):
                await self._requested.wait()
        except TimeoutError:
            return False
        finally:
            self._requested.clear()
        return True


# Run cycles, at intervals and on request, until the daemon stops.

DEFAULT_INTERVAL = timedelta(seconds=15)
"""The interval without a valid ``Cluster`` manifest."""

JITTER_SHARE = 0.1
"""Intervals vary by a tenth, so that several daemons do not always run at the same time."""

REREAD = timedelta(minutes=1)
"""How often manifests are read again, even if no change was noticed."""

MIN_GAP = timedelta(milliseconds=100)
"""The shortest pause between two cycles. Often several actions end at once, and need one cycle."""

_TIMING = judgement("when the next cycle is due", Hides.NOTHING)
_USUAL_PAUSE = DEFAULT_INTERVAL, "interval"


@dataclass(slots=True, kw_only=True)
class Loop:
    """The main loop of the daemon. ``run`` returns after ``stop`` was called.

    ``on_cycle`` gets each result with its duration in seconds, ``on_error`` each exception that
    ended a cycle. In a daemon, a failed cycle has a result too, which lacks the plan.
    """

    cycle_runner: CycleRunner
    triggers: Triggers
    clock: Clock
    ids: Ids
    on_cycle: Callable[[CycleResult, float], None]
    on_error: Callable[[Exception], None]
    act: bool = True
    interval: timedelta | None = None
    """The interval in the settings. None: the interval in the ``Cluster`` manifest."""
    _stopping: bool = False
    _cycle_task: asyncio.Task[object] | None = None
    """The running cycle, or the start of further edits, which ``stop`` cancels."""
    _read_at: datetime | None = None
    """When the manifests were last read; None if the next cycle must read them."""
    _without_plan: CyclesWithoutPlan = field(init=False)

    def __post_init__(self) -> None:
        self._without_plan = CyclesWithoutPlan(self.cycle_runner)

    def stop(self) -> None:
        """Make ``run`` return. A running cycle is cancelled.

        No result is lost by this, because the executor carries out the actions.
        """
        self._stopping = True
        self.triggers.request_cycle()
        if self._cycle_task is not None:
            self._cycle_task.cancel()

    async def run(self) -> None:
        """Run cycles until ``stop`` is called."""
        reasons = ["start"]
        while not self._stopping:
            now, last = self.clock.now(), self.cycle_runner.last
            reads = (
                self.triggers.take_read()
                or self._read_at is None
                or now - self._read_at >= REREAD
                or (last is not None and last.plan is not None and last.plan.awaits_manifests)
            )
            if reads:
                self._read_at = now
            # Before structlog is set up, it prints every level to stdout.
            if logging.getLogger(__name__).isEnabledFor(logging.DEBUG):
                log.debug("cycle begins", reasons=reasons, reads_manifests=reads)
            requests = self._other_requests()
            await self._cycle(read_manifests=reads)
            if not self._stopping:
                await self.clock.sleep(MIN_GAP)
                pause, reason_after_pause = bugs.attempt(_TIMING, self._pause, _USUAL_PAUSE)
                await self._wait(requests, pause)
                reasons = self.triggers.take_reasons() or [reason_after_pause]
        with contained(judgement("the uptime of qlop", Hides.NOTHING)):
            self.cycle_runner.end()

    async def _wait(self, requests: int, pause: timedelta) -> None:
        """Wait until the next cycle is due. ``requests`` were made before the last one.

        A written owner mark or plain edit only starts the next ones. Each other request ends this
        at once, such as an order, a new manifest or a failed action.
        """
        now_s = asyncio.get_running_loop().time
        left = pause
        end_s = now_s() + left.total_seconds()

        def is_cycle_due() -> bool:
            return self._other_requests() != requests or now_s() >= end_s

        while await self.triggers.wait(left) and await self._continues_plan(is_cycle_due):
            left = timedelta(seconds=end_s - now_s())

    async def _continues_plan(self, is_cycle_due: Callable[[], bool]) -> bool:
        """Start the next writes of the last plan, and return whether that replaces a cycle."""
        writes = self.cycle_runner.waiting_writes
        if writes is None or is_cycle_due():
            return False
        try:
            if not writes.has_edits:
                return self.cycle_runner.start_more_writes()
            self._cycle_task = task = asyncio.create_task(self._start_more_edits(is_cycle_due))
            return await task
        except asyncio.CancelledError:
            if not self._stopping:
                raise
        except Exception as error:  # noqa: BLE001  # As in a cycle.
            bugs.failed(bugs.CYCLE, error)
            self.on_error(error)
        finally:
            self._cycle_task = None
        return False

    @progress.watched(bugs.CYCLE, may_rest=False)
    async def _start_more_edits(self, is_cycle_due: Callable[[], bool]) -> bool:
        if not await self.cycle_runner.is_cluster_as_planned():
            return False
        if is_cycle_due() or not self.cycle_runner.start_more_writes():
            return False
        await self.clock.sleep(MIN_GAP)  # As between two cycles, for the observation.
        return True

    def _other_requests(self) -> int:
        """Return the number of requests, without those of written owner marks and plain edits."""
        executor = self.cycle_runner.executor
        if executor is None:
            return self.triggers.count
        return self.triggers.count - executor.marks_written - executor.edits_written

    async def _cycle(self, *, read_manifests: bool) -> None:
        started_s = asyncio.get_running_loop().time()
        cycle = self._result(read_manifests=read_manifests)
        self._cycle_task = task = asyncio.create_task(cycle, name="cycle")
        try:
            result = await task
            self.on_cycle(result, asyncio.get_running_loop().time() - started_s)
        except asyncio.CancelledError:
            if not self._stopping:
                raise
        except Exception as error:  # noqa: BLE001  # A bug in one cycle must not end the daemon.
            bugs.failed(bugs.CYCLE, error)
            self._note_failure(error, read_manifests=read_manifests)
        finally:
            self._cycle_task = None

    async def _result(self, *, read_manifests: bool) -> CycleResult:
        try:
            async with progress.watched(bugs.CYCLE, may_rest=False):
                result = await self.cycle_runner.cycle(read_manifests=read_manifests, act=self.act)
        except Exception as error:
            if not bugs.failed(bugs.CYCLE, error):
                raise
            if isinstance(error, progress.HangError):
                self.cycle_runner.observed = None  # It is too old by now.
            self._note_failure(error, read_manifests=read_manifests)
        else:
            bugs.passed(bugs.CYCLE)
            return result
        return await self._without_plan.result()

    def _note_failure(self, error: Exception, *, read_manifests: bool) -> None:
        if read_manifests:
            self._read_at = None
        self.cycle_runner.waiting_writes = None
        self.on_error(error)

    def _pause(self) -> tuple[timedelta, str]:
        """Return how long to wait for a request, and the reason for the cycle if none comes."""
        last = self.cycle_runner.last
        if last is not None and last.noted:
            return MIN_GAP, "new journal record"
        interval = self.interval
        if interval is None and last is not None and last.inputs is not None:
            interval = last.inputs.desired.cluster.interval
        if last is not None and last.status.lacks_plan:
            interval = min(
                interval or DEFAULT_INTERVAL, DEFAULT_INTERVAL
            )  # People must hear soon.
        pause = (interval or DEFAULT_INTERVAL) * (1 + JITTER_SHARE * (self.ids.jitter() - 0.5) * 2)
        if last is not None and last.plan is not None and last.plan.reconsider_at is not None:
            left = last.plan.reconsider_at - self.clock.now()
            reason = "wait ended" if left < pause else "interval"
            return max(min(pause, left), MIN_GAP), reason
        return pause, "interval"
