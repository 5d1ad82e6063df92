"""The values of restore tests: the test network, the runs and their results."""

from collections.abc import Mapping
from dataclasses import field, replace
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.guest.purpose import Recovery
from qlop.model.ids import GuestName, NodeName, ServiceName, StorageId, VmId
from qlop.model.messages.finding import Origin
from qlop.model.times.lifetime import Lifetime
from qlop.model.times.schedule import Schedule
from qlop.model.value_class import value_class

# Describe the closed network for copies of guests, and regular restore tests.


@value_class
class TestNetwork:
    """Where copies of guests run, separated from all other guests.

    ``bridge`` has no physical port. ``vmids`` are only for copies. ``runner`` is a small VM on this
    bridge, whose guest agent runs the health checks.
    """

    __test__ = False  # The name does not make this a test of pytest.

    bridge: str
    storage: StorageId
    vmids: tuple[int, int]
    runner: VmId
    data_bytes: Mapping[ServiceName, int] = field(default_factory=dict)
    """The most data that a guest of each service has, as far as people have stated it."""


@value_class
class DesiredRestoreTest:
    """Regular test restores of services. ``time_max`` and ``data_loss_max`` are the objectives.

    Without objectives (None), a test passes however long it takes.
    """

    name: str
    services: tuple[ServiceName, ...]
    schedule: Schedule
    time_max: timedelta | None
    data_loss_max: timedelta | None
    origin: Origin
    recoveries: tuple[Recovery, ...] = ()


# Describe copies of guests, and the results of restore tests, as the journal has them.


RESTORE_TEST_FAILED = "restore-test-failed"
"""The code of the finding about a guest whose last restore test has failed."""

RESTORE_TEST_NOT_VERIFIED = "restore-test-not-verified"
"""The code of the finding about a guest whose copy did not pass all checks, without failing."""

RESULTS_MAX = 100
"""How many results of each guest are kept, for trends."""


class TestResult(Enum):
    """The result of a restore test."""

    __test__ = False  # The name does not make this a test of pytest.

    PASSED = "passed"
    FAILED = "failed"
    """The backup could not be restored, or the restored guest does not work."""
    NOT_VERIFIED = "not-verified"
    """The test could not be completed, or a check that only reports did not pass."""

    @property
    def is_passed(self) -> bool:
        """Return whether the backup is known to work."""
        return self is TestResult.PASSED


@value_class
class CopyProof:
    """What the checks of a copy have shown. Without ``facts``, it has at most started."""

    facts: tuple[str, ...] = ()
    """What the passed checks show. A backup is proven as well as another if it has all its facts."""
    has_application: bool = False
    """An application has answered, and not only the system or a start page."""
    has_unasked_service: bool = False
    """Only the port of a database or a similar service was tried. Such a service may hang."""
    not_passed: tuple[str, ...] = ()
    """The checks that have failed, or got no answer."""


@value_class
class CopyChecked:
    """A copy was checked. ``service`` is the service name of the copy."""

    lifetime = Lifetime.FOR_EVER
    at: datetime
    service: ServiceName
    index: int
    vmid: VmId
    name: GuestName
    result: TestResult
    message: str = ""
    recovery: Recovery | None = None
    """The recovery before this check. None for the first check, after the restore."""
    took: timedelta | None = None
    """The time from the beginning of ``recovery`` until the copy worked. None if it did not."""
    proof: CopyProof | None = None
    """None if no checks were judged, and in records of releases up to 1.6."""


@value_class
class RestoreTested:
    """A restore test has ended, and its copy ``vmid`` no longer exists.

    ``taken_at`` is when the backup was made, ``begun_at`` when the test began. ``took`` is the time
    from the beginning of the restore until the guest worked. None if it did not.
    """

    lifetime = Lifetime.FOR_EVER
    at: datetime
    service: ServiceName
    index: int
    vmid: VmId
    name: GuestName
    run: str
    backup: str
    taken_at: datetime
    begun_at: datetime
    result: TestResult
    message: str = ""
    took: timedelta | None = None
    time_max: timedelta | None = None
    data_loss_max: timedelta | None = None
    """The objectives of the test, None if it had none."""
    proof: CopyProof | None = None
    """As in ``CopyChecked``."""

    @property
    def age(self) -> timedelta:
        """Return the age of the backup: how much data a disaster at this time would have cost."""
        return self.begun_at - self.taken_at

    @property
    def backup_works(self) -> bool | None:
        """Return what the test says about its backup, None if it says nothing."""
        return None if self.result is TestResult.NOT_VERIFIED else self.result is TestResult.PASSED

    @property
    def has_only_started(self) -> bool:
        """Return whether the test has passed without asking a check."""
        return self.result is TestResult.PASSED and self.proof is not None and not self.proof.facts

    @property
    def is_conclusive(self) -> bool:
        """Return whether the test has a result for its backup, or for the checks of its copy."""
        return self.backup_works is not None or self.proof is not None


@value_class
class MeasuredStep:
    """An action of a measured recovery that has ended. ``error`` is empty if it succeeded."""

    begun_at: datetime
    error: str = ""


@value_class
class CopyRun:
    """The progress of one copy."""

    run: str
    vmid: VmId
    node: NodeName
    backup: str
    taken_at: datetime
    begun_at: datetime
    restored_at: datetime | None = None
    started_at: datetime | None = None
    deleted_at: datetime | None = None
    checked: CopyChecked | None = None
    failures: int = 0
    """How often PVE could not restore the backup."""
    error: str = ""
    """The last error of the restore."""
    steps: Mapping[str, MeasuredStep] = field(default_factory=dict)
    recoveries: Mapping[Recovery, TestResult] = field(default_factory=dict)

    def with_check(self, checked: CopyChecked) -> CopyRun:
        """Return the copy with the result of its checks. A check of another copy is ignored."""
        if checked.vmid != self.vmid:
            return self
        if checked.recovery is None:
            return replace(self, checked=checked)
        return replace(self, recoveries={**self.recoveries, checked.recovery: checked.result})
