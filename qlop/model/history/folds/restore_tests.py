"""Build the history of copies and restore tests."""

from collections.abc import Collection
from dataclasses import replace

from qlop.model.action import expect
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.features.load_tests import RECORDS_MAX, LoadTested
from qlop.model.features.restore_tests import (
    RESULTS_MAX,
    CopyChecked,
    CopyRun,
    MeasuredStep,
    RestoreTested,
)
from qlop.model.history.records import Finished, Inflight, Intended, Outcome
from qlop.model.ids import ReplicaId, ServiceName


class CopyFold:
    """The latest copy of each purpose and guest, and the results of restore tests."""

    def __init__(self) -> None:
        self.copies: dict[ReplicaId, CopyRun] = {}
        self.load_tests: dict[ServiceName, tuple[LoadTested, ...]] = {}
        self.results: dict[ReplicaId, tuple[RestoreTested, ...]] = {}

    def intend(self, record: Intended) -> None:
        """Note the beginning of a creation. Another attempt belongs to the same test."""
        if not TRAITS[record.verb].is_creation:
            return
        run = expect.COPY_REASON.get(record) or ""
        before = self.copies.get(record.replica)
        is_retry = before is not None and before.run == run
        self.copies[record.replica] = CopyRun(
            run=run,
            vmid=record.vmid,
            node=record.node,
            backup=expect.BACKUP.get(record) or "",
            taken_at=expect.TAKEN_AT.get(record) or record.at,
            begun_at=before.begun_at if is_retry and before is not None else record.at,
            failures=before.failures if is_retry and before is not None else 0,
            error=before.error if is_retry and before is not None else "",
        )

    def finish(self, in_flight: Inflight, finished: Finished) -> None:
        """Note the end of an action on a copy. A restore that PVE never began has not failed."""
        intended = in_flight.intended
        copy = self.copies.get(intended.replica)
        if copy is None or copy.vmid != intended.vmid:
            return
        is_failure = finished.outcome is Outcome.FAILED and in_flight.dispatched
        if is_failure and TRAITS[intended.verb].is_creation:
            copy = replace(copy, error=finished.message, failures=copy.failures + 1)
        step = expect.STEP.get(intended)
        if step and (is_failure or finished.outcome is Outcome.SUCCEEDED):
            error = f"{intended.verb.value} failed: {finished.message}" if is_failure else ""
            ended = MeasuredStep(begun_at=intended.at, error=error)
            copy = replace(copy, steps={**copy.steps, step: ended})
        if finished.outcome is Outcome.SUCCEEDED:
            if TRAITS[intended.verb].is_creation:
                copy = replace(copy, restored_at=finished.at, error="")
            elif intended.verb is Verb.START:
                copy = replace(copy, started_at=copy.started_at or finished.at)
            elif intended.verb is Verb.DELETE_COPY:
                copy = replace(copy, deleted_at=finished.at)
        self.copies[intended.replica] = copy

    def note(
        self, record: CopyChecked | RestoreTested | LoadTested, protected: Collection[str]
    ) -> None:
        """Note the result of the checks of a copy, of a whole restore test, or of a load test.

        The passed tests of the ``protected`` backups stay, because newer ones must prove as much.
        """
        replica = (record.service, record.index)
        if isinstance(record, RestoreTested):
            results = (*self.results.get(replica, ()), record)
            old = results[:-RESULTS_MAX]
            proofs = [test for test in old if test.backup in protected and test.backup_works]
            self.results[replica] = (*proofs, *results[-RESULTS_MAX:])
        elif isinstance(record, LoadTested):
            earlier = self.load_tests.get(record.service, ())
            self.load_tests[record.service] = (*earlier, record)[-RECORDS_MAX:]
        elif replica in self.copies:
            self.copies[replica] = self.copies[replica].with_check(record)
