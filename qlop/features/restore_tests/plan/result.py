"""Note the results of restore tests for the journal."""

from datetime import datetime, timedelta

from qlop.features.restore_tests.plan.wanted import WantedCopy
from qlop.model.features.restore_tests import CopyRun, RestoreTested, TestResult
from qlop.model.guest.health import Condition, Health
from qlop.model.guest.purpose import Purpose
from qlop.model.ids import VmId
from qlop.model.units import format_span
from qlop.rules.builder.plan_builder import PlanBuilder

WAIT_MAX = timedelta(hours=2)
"""How long a test waits for a storage, a node or memory. Then the next guest is tested."""


def is_overdue(builder: PlanBuilder, wanted: WantedCopy) -> bool:
    """Return whether a restore test has waited too long for its beginning."""
    if wanted.purpose is not Purpose.RESTORE_TEST:
        return False
    # The wait begins when the tests before this one have ended.
    ended = [
        results[-1].at for results in builder.inputs.history.restore_tests.values() if results
    ]
    since = max([wanted.asked_at, *(at for at in ended if at <= builder.inputs.now)])
    builder.replan_at(since + WAIT_MAX)
    return builder.inputs.now - since >= WAIT_MAX


def without_success(health: Health | None) -> TestResult:
    """Return the result of checks that did not succeed in time.

    Checks that could not run say nothing about the backup.
    """
    has_failed = health is not None and health.condition is Condition.UNHEALTHY
    return TestResult.FAILED if has_failed else TestResult.NOT_VERIFIED


def note_unable(builder: PlanBuilder, wanted: WantedCopy, found: TestResult, message: str) -> None:
    """Note the result of a test that could not begin."""
    _note(builder, wanted, found, message, begun_at=builder.inputs.now)


def note_end(
    builder: PlanBuilder, wanted: WantedCopy, run: CopyRun, found: TestResult, message: str
) -> None:
    """Note the result of a test whose restore has failed."""
    _note(builder, wanted, found, message, begun_at=run.begun_at, run=run)


def note_deleted(builder: PlanBuilder, wanted: WantedCopy, run: CopyRun) -> None:
    """Note the result of a test whose copy no longer exists."""
    checked = run.checked
    if run.deleted_at is None:
        found, message = TestResult.NOT_VERIFIED, "somebody else deleted the copy"
    elif checked is None:
        found, message = TestResult.NOT_VERIFIED, "the copy was deleted before its checks ended"
    else:
        found, message = checked.result, checked.message
    took = None
    if found is TestResult.PASSED and checked is not None:
        took = checked.at - run.begun_at
        if missed := _missed_objective(run, took, *_objectives(builder, wanted)):
            found = TestResult.FAILED
            message = missed
    _note(builder, wanted, found, message, begun_at=run.begun_at, run=run, took=took)


def _objectives(
    builder: PlanBuilder, wanted: WantedCopy
) -> tuple[timedelta | None, timedelta | None]:
    """Return how long the restore may take, and how old the backup may be. None means no limit.

    What the test does not say, the ``backup`` of the service says.
    """
    test = wanted.test
    time_max = test.time_max if test is not None else None
    data_loss_max = test.data_loss_max if test is not None else None
    backup = builder.inputs.desired.services[wanted.original.service].backup
    if backup is None:
        return time_max, data_loss_max
    return time_max or backup.restore_time_max, data_loss_max or backup.data_loss_max


def _missed_objective(
    run: CopyRun, took: timedelta, time_max: timedelta | None, data_loss_max: timedelta | None
) -> str:
    """Return which objective of the test was missed, empty text if none was."""
    if time_max is not None and took > time_max:
        return f"the restore took {format_span(took)}, longer than {format_span(time_max)}"
    age = run.begun_at - run.taken_at
    if data_loss_max is not None and age > data_loss_max:
        limit = format_span(data_loss_max)
        return f"the newest backup was {format_span(age)} old, older than {limit}"
    return ""


def _note(
    builder: PlanBuilder,
    wanted: WantedCopy,
    found: TestResult,
    message: str,
    *,
    begun_at: datetime,
    run: CopyRun | None = None,
    took: timedelta | None = None,
) -> None:
    if wanted.purpose is not Purpose.RESTORE_TEST:
        return
    original = wanted.original
    guest = builder.ownership.owned.get((original.service, original.index))
    time_max, data_loss_max = _objectives(builder, wanted)
    checked = run.checked if run is not None and run.deleted_at is not None else None
    builder.journal_notes.append(
        RestoreTested(
            at=builder.inputs.now,
            service=original.service,
            index=original.index,
            vmid=run.vmid if run is not None else (guest.vmid if guest else VmId(0)),
            name=original.name,
            run=wanted.run,
            backup=run.backup if run is not None else wanted.backup,
            taken_at=run.taken_at if run is not None else wanted.taken_at,
            begun_at=begun_at,
            result=found,
            message=message,
            took=took,
            time_max=time_max,
            data_loss_max=data_loss_max,
            proof=checked.proof if checked is not None else None,
        )
    )
