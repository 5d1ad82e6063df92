"""Give each cycle the state of all protections."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from qlop.adapters.state import table
from qlop.adapters.state.store import StateFile, StateStore
from qlop.model.bugs import Part, PartKind, contained
from qlop.model.features.protections.replicas import ReplicaStart
from qlop.model.features.protections.report import Protection, ProtectionReport, ProtectionResult
from qlop.model.ids import VmId
from qlop.model.plan.plan import PlanInput
from qlop.model.status.status import Status
from qlop.ports import Clock, PveApi
from qlop.watch.protections.plan import ledger, replica_starts
from qlop.watch.protections.plan.check_context import Check, CheckContext
from qlop.watch.protections.run.side_reads import SideReads
from qlop.watch.protections.show.words import NAMES

ONCE_TIMEOUT_S: Final = 8.0
LOOKS_EVERY: Final = timedelta(seconds=55)
"""Without a change, the checks run about once a minute."""


class ProtectionWatch:
    """Runs the checks. They get answers to their own reads only while ``reads`` runs."""

    def __init__(
        self, checks: Mapping[Protection, Check], store: StateStore | None = None
    ) -> None:
        self.reads = SideReads()
        self._checks = checks
        self._file = StateFile(store, table.PROTECTIONS, ProtectionReport) if store else None
        self._report = self._file.load(ProtectionReport()) if self._file else ProtectionReport()
        self._saved = self._report
        self._looked_at: datetime | None = None
        self._basis: tuple[object, ...] = ()

    def added_to(self, status: Status, inputs: PlanInput) -> Status:
        """Return the status with the protections. This never waits for PVE."""
        observed = inputs.observed
        if not observed.complete:
            self._looked_at = None
            return replace(status, protections=self._report.without_proof())
        online = [node.online for node in observed.nodes.values()]
        basis = observed.guests, observed.tasks, observed.replication, inputs.orders, online
        is_old = self._looked_at is None or abs(inputs.now - self._looked_at) >= LOOKS_EVERY
        if is_old or self.reads.has_news or basis != self._basis:
            self._looked_at = None  # After a bug, the old report is no result.
            self._look(status, inputs)
            self._basis = basis
            self._looked_at = inputs.now
        return replace(status, protections=self._report)

    def with_failovers(self, status: Status, inputs: PlanInput) -> Status:
        """Return a status that has its risks, and so its backups, with the starts from replicas."""
        if self._looked_at != inputs.now:
            return status
        self._report = replica_starts.followed(self._report, inputs, status)
        if self._file is not None and self._report != self._saved:
            # That a protection works is not stored, because it needs fresh proof.
            self._file.save(replace(self._report.without_proof(), is_reading=False))
            self._saved = self._report
        return replace(status, protections=self._report)

    def starts_from_replicas(self) -> Mapping[VmId, ReplicaStart]:
        """Return the guests that have left their newest disks on a failed node."""
        return self._report.replica_starts

    async def read_once(
        self, api: PveApi, clock: Clock, status: Status, inputs: PlanInput
    ) -> None:
        """Read all for a command, which can't wait to see whether a fault lasts."""
        if not inputs.observed.complete:
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(ONCE_TIMEOUT_S):
                while await self.reads.send_due(api, clock):
                    self._look(status, inputs)  # An answer may lead to more reads.
        self._look(status, inputs)
        self._report = ledger.without_delay(self._report)

    def _look(self, status: Status, inputs: PlanInput) -> None:
        before = self._report
        context = CheckContext(inputs=inputs, status=status, answers=self.reads, before=before)
        results: list[ProtectionResult] = []
        for protection, check in self._checks.items():
            results += _results(protection, check, context)
        self.reads.end_look(inputs.now)
        report = ledger.updated(before, results, inputs.now)
        self._report = replace(report, is_reading=self.reads.is_reading)


def _results(
    protection: Protection, check: Check, context: CheckContext
) -> list[ProtectionResult]:
    """Return what a check sees. After a bug in it, its faults stay, and nothing is known to work."""
    with contained(Part(PartKind.PROTECTION, NAMES[protection])):
        return [*check(context)]
    before = context.before
    if protection is Protection.UPDATES:
        known = before.without_proof().updates
        return [
            ProtectionResult(protection=protection, node=node, updates=known[node])
            for node in known
        ]
    nodes = {seen.seen_on for seen in before.breakages.values() if seen.protection is protection}
    nodes |= {spot.node for spot in before.blind_spots if spot.protection is protection}
    memo = before.memos.get(protection)
    return [
        ProtectionResult(protection=protection, node=node, is_hidden=True, memo=memo)
        for node in nodes | {None}
    ]
