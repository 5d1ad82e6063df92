"""Describe the results of load tests, as the journal has them."""

from dataclasses import dataclass
from datetime import datetime
from enum import Enum

from qlop.model.history.lifetime import Lifetime
from qlop.model.history.restore_tests import TestResult
from qlop.model.ids import GuestName, ServiceName, VmId

LOAD_TEST_FAILED = "load-test-failed"
"""The code of the finding about a service whose revision has not passed its load test."""

RECORDS_MAX = 100
"""How many records of each service the history has. A test of a change has four."""


class Stage(Enum):
    """Whether a measurement is made without a change or with it."""

    BEFORE = "before"
    AFTER = "after"


@dataclass(frozen=True, slots=True, kw_only=True)
class Figures:
    """What was measured. ``cpu`` and ``memory`` are from 0 to 1, None if PVE reported nothing."""

    requests: int
    failed: int
    requests_per_s: float
    latency_ms: float
    response_ms: float
    response_p95_ms: float
    cpu: float | None = None
    memory: float | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadTested:
    """A measurement on the guest ``name`` has ended, or has begun if ``result`` is None.

    ``revision`` identifies the configuration of the service together with its test. ``run`` is the
    id of the order, and empty for the test of a change. ``NOT_VERIFIED`` means that the test is
    broken or was stopped.
    """

    lifetime = Lifetime.FOR_EVER
    at: datetime
    service: ServiceName
    index: int
    vmid: VmId
    name: GuestName
    revision: str
    run: str
    stage: Stage
    result: TestResult | None = None
    message: str = ""
    figures: Figures | None = None

    @property
    def is_final(self) -> bool:
        """Return whether this ends a test. Bad figures before a change don't: it may repair them."""
        is_after = self.stage is Stage.AFTER and self.result is not None
        return is_after or self.result is TestResult.NOT_VERIFIED

    @property
    def failure(self) -> str:
        """Return the words that follow "The load test" if it has not passed."""
        return f"{self.failure_kind}: {self.message}"

    @property
    def failure_kind(self) -> str:
        """Return ``failure`` without its details."""
        return "has failed" if self.result is TestResult.FAILED else "could not be completed"


def verdict_on(revision: str, records: tuple[LoadTested, ...]) -> LoadTested | None:
    """Return the end of the last test of a revision, None if none has ended."""
    return next(
        (one for one in reversed(records) if one.revision == revision and one.is_final), None
    )
