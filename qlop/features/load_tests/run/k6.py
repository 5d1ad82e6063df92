"""Run k6 in a VM through its guest agent, and read the usage of the tested guest meanwhile."""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from statistics import fmean

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse_usage import parse_guest_load
from qlop.adapters.pve.reads import guest_agent
from qlop.adapters.pve.reads.guest_agent import Program
from qlop.features.load_tests.run import k6_script
from qlop.model.features.load_tests import OVERTIME, LoadTested, Measurement
from qlop.model.features.restore_tests import TestResult
from qlop.model.observed.usage import Load
from qlop.model.value_class import value_class
from qlop.ports import Clock, CommandResult, PortError, PveApi

POLL = timedelta(seconds=2.5)
USAGE_EVERY_S = 10
"""PVE updates its figures every ten seconds."""
USAGE_FROM_S = 20
"""Earlier figures include time before the test. So a short test may lack CPU and memory."""
FAILURES_MAX = 5
"""After this many failed calls in a row, qlop stops waiting for the result."""


@value_class
class K6:
    """Makes measurements. Their start and stop go through ``recorded``, for the audit trail."""

    api: PveApi
    recorded: PveApi
    clock: Clock

    async def measure(self, measurement: Measurement, why_stop: Callable[[], str]) -> LoadTested:
        """Return the result. k6 is stopped as soon as ``why_stop`` returns a reason."""
        runner = measurement.runner
        loads: list[Load] = []
        try:
            k6 = await guest_agent.start(
                self.recorded, runner, k6_script.start(measurement), k6_script.files(measurement)
            )
            ended = await self._follow(measurement, k6, loads, why_stop)
        except PortError as error:
            ended = f"guest {runner[1]} can't run k6: {error}"
        if isinstance(ended, str):
            with contextlib.suppress(PortError):  # Then k6 ends by itself.
                await guest_agent.start(self.recorded, runner, k6_script.stop(measurement))
            return replace(measurement.record, result=TestResult.NOT_VERIFIED, message=ended)
        record = k6_script.judged(measurement, ended)
        if record.figures is None or not loads:
            return record
        memory = fmean(load.memory_used_bytes / load.memory_bytes for load in loads)
        figures = replace(
            record.figures, cpu=fmean(load.cpu for load in loads), memory=memory or None
        )
        return replace(record, figures=figures)

    async def _follow(
        self, measurement: Measurement, k6: Program, loads: list[Load], why_stop: Callable[[], str]
    ) -> CommandResult | str:
        """Return the output of k6, or why it has to be stopped.

        Raises:
            PortError: if the agent does not answer several times.
        """
        loop, failures = asyncio.get_running_loop(), 0
        began, usage_at = loop.time(), float(USAGE_FROM_S)
        limit_s = (measurement.test.duration + OVERTIME).total_seconds()
        keep_running = k6_script.keep_running(measurement)
        while (elapsed := loop.time() - began) < limit_s:
            if reason := why_stop():
                return f"qlop stopped it. {reason}"
            try:
                signal = await guest_agent.start(self.api, measurement.runner, keep_running)
                await self.clock.sleep(POLL)
                await signal.result()  # The agent keeps it until it is read.
                if (ended := await k6.result()) is not None:
                    return ended
                if elapsed >= usage_at:
                    usage_at = elapsed + USAGE_EVERY_S
                    loads += parse_guest_load(
                        await self.api.call(read_calls.resources()), measurement.record.vmid
                    )
                failures = 0
            except PortError:
                failures += 1
                if failures >= FAILURES_MAX:
                    raise
                await self.clock.sleep(POLL)
        return f"k6 did not end within {limit_s:.0f} s"
