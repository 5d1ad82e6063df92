"""Make the measurement that the last plan asks for, and record its beginning and its result."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field, replace
from typing import NoReturn

from qlop.adapters.system import progress
from qlop.features.load_tests.plan import changes
from qlop.model.features.load_tests import (
    LOAD_TEST_FAILED,
    LoadTested,
    LoadTests,
    Measurement,
    verdict_on,
)
from qlop.model.features.restore_tests import TestResult
from qlop.model.history.records import History
from qlop.model.messages.finding import Finding, titled_warning
from qlop.model.plan.plan import PlanInput
from qlop.ports import Clock
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.replacement import following

Measure = Callable[[Measurement, Callable[[], str]], Awaitable[LoadTested]]
"""See ``K6.measure``."""


@dataclass(slots=True, kw_only=True)
class LoadTestRunner:
    """Runs k6 as long as each new plan still wants it. ``note`` writes a record to the journal."""

    measure: Measure
    note: Callable[[LoadTested], None]
    history: Callable[[], History]
    clock: Clock
    request_cycle: Callable[[], None]
    _planned: LoadTests = field(default_factory=LoadTests)
    _stalled: str = ""
    _news: asyncio.Event = field(default_factory=asyncio.Event)

    def follow(self, planned: LoadTests, stalled: str) -> None:
        """Take the decisions of a new plan. ``stalled`` is why qlop must not act now."""
        self._planned, self._stalled = planned, stalled
        if planned.measurement is not None:
            self._news.set()

    async def run(self) -> NoReturn:
        """Make one measurement after another. This never returns."""
        while True:
            await progress.rest(self._news.wait())
            wanted = self._planned.measurement
            if wanted is not None and not self._stalled:
                await self._make(wanted)
            self._news.clear()  # Plans from before the result start nothing.

    async def _make(self, wanted: Measurement) -> None:
        record, in_production = wanted.record, wanted.test.in_production
        if in_production and record in self.history().load_tests.get(record.service, ()):
            message = "qlop was interrupted, and does not repeat a test in production by itself"
            self._record(replace(record, result=TestResult.NOT_VERIFIED, message=message))
            return
        begun = self._record(record)
        if begun is None:
            return
        stopped = ""

        def why_stop() -> str:
            nonlocal stopped
            stopped = self._why_stop(wanted)
            return stopped

        result = await progress.rest(self.measure(replace(wanted, record=begun), why_stop))
        if in_production or not stopped:  # On a copy, a stopped measurement is repeated later.
            self._record(result)

    def _why_stop(self, running: Measurement) -> str:
        wanted = self._planned.measurement
        if wanted is not None and replace(wanted.record, at=running.record.at) == running.record:
            return self._stalled
        state = self._planned.due.get(running.record.service)
        return self._stalled or (
            state.message if state is not None else "The test is no longer needed."
        )

    def _record(self, record: LoadTested) -> LoadTested | None:
        """Write a record with the present time, and return it. None if the journal refused it."""
        record = replace(record, at=self.clock.now())
        self.note(record)
        if record not in self.history().load_tests.get(record.service, ()):
            return None
        self.request_cycle()
        return record


def failed_tests(inputs: PlanInput) -> Iterator[Finding]:
    """Yield a warning for each service whose present revision has not passed its last test."""
    for name, records in sorted(inputs.history.load_tests.items()):
        service = inputs.desired.services.get(name)
        if service is not None and any(
            following.follows(inputs.desired.guests[one]) for one in service.guests
        ):
            service = changes.with_version(PlanBuilder(inputs), service)
        verdict = verdict_on(service.tested_revision, records) if service is not None else None
        if verdict is not None and verdict.result is not TestResult.PASSED:
            yield titled_warning(
                LOAD_TEST_FAILED,
                subject=name,
                title=f"The load test of {name} {verdict.failure_kind}",
                detail=verdict.message,
                hint=f"see `qlop load-test {name} --last`",
            )
