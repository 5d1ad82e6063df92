"""Give each cycle the state of all protections."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from qlop.features.protections.plan import ledger
from qlop.features.protections.plan.look import Check, Look
from qlop.features.protections.run.report_file import ReportFile
from qlop.features.protections.run.side_reads import SideReads
from qlop.model.features.protections import ProtectionReport, Sight
from qlop.model.plan.plan import PlanInput
from qlop.model.status.status import Status

LOOKS_EVERY: Final = timedelta(seconds=55)
"""Without a change, the checks run about once a minute."""


class ProtectionWatch:
    """Runs the checks. They get answers to their own reads only while ``reads`` runs."""

    def __init__(self, checks: Sequence[Check], file: ReportFile | None = None) -> None:
        self.reads = SideReads()
        self._checks = checks
        self._file = file
        self._report = file.read() if file is not None else ProtectionReport()
        self._looked_at: datetime | None = None
        self._inputs: tuple[object, ...] = ()

    def added_to(self, status: Status, source: PlanInput) -> Status:
        """Return the status with the protections. This never waits for PVE."""
        observed = source.observed
        if not observed.complete:
            self._looked_at = None
            return replace(status, protections=replace(self._report, working=frozenset()))
        online = [node.online for node in observed.nodes.values()]
        inputs = observed.guests, observed.tasks, observed.replication, source.orders, online
        is_old = self._looked_at is None or abs(source.now - self._looked_at) >= LOOKS_EVERY
        if is_old or self.reads.has_news or inputs != self._inputs:
            self._inputs = inputs
            self._looked_at = source.now
            self._look(status, source)
        return replace(status, protections=self._report)

    def _look(self, status: Status, source: PlanInput) -> None:
        before = self._report
        look = Look(source=source, status=status, answers=self.reads, before=before)
        sights: list[Sight] = []
        for check in self._checks:
            sights += check(look)
        self.reads.end_look(source.now)
        report = ledger.updated(before, sights, source.now)
        self._report = replace(report, is_reading=self.reads.is_reading)
        if self._file is not None and self._report != before:
            self._file.save(self._report)
