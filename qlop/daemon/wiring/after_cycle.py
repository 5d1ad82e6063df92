"""Finish the status of a daemon's cycle, and hand it to the metrics, systemd and the order book."""

import contextlib
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.cycle.controller import ended_acceptance
from qlop.cycle.controller.acceptance_expiry import AcceptanceExpiry
from qlop.cycle.controller.accepted_causes import AcceptedCauses
from qlop.cycle.controller.cycle import CycleResult
from qlop.daemon.wiring.components import Components
from qlop.model.bugs import contained, judgement
from qlop.model.messages.finding import Finding
from qlop.model.orders.orders import Order
from qlop.model.status.problem import Problem
from qlop.model.status.status import Status
from qlop.ports import PortError
from qlop.reporting.audit_trail.writer import Trail
from qlop.reporting.telemetry.metrics import CycleOutcome, Metrics


def with_additions(parts: Components, result: CycleResult, of_daemon: Sequence[Finding]) -> Status:
    """Return the status with what only the daemon and its tasks know."""
    findings = [*result.status.findings, *of_daemon, *parts.tasks.findings()]
    with contained(judgement("the warnings about the lease and the state files")):
        findings += (*parts.lease_findings(), *parts.state.findings())
    status = replace(result.status, findings=tuple(findings))
    desired = result.inputs.desired if result.inputs is not None else None
    for name, add in parts.additions.items():
        with contained(judgement(name)):
            status = add(status, desired)
    return status


def publish_metrics(
    metrics: Metrics, parts: Components, result: CycleResult, seconds: float, journal_error: str
) -> None:
    """Show the result of a cycle in the metrics."""
    actions = len(result.plan.actions) if result.plan is not None else 0
    queued = actions - len(result.started)
    metrics.publish(result.status, queued=queued, journal_error=journal_error)
    if not result.status.lacks_plan:  # A failed cycle is counted with its error.
        complete = result.inputs is not None and result.inputs.observed.complete
        outcome = CycleOutcome.SUCCEEDED if complete else CycleOutcome.STALLED
        metrics.cycle_finished(outcome, seconds)
    if parts.git is not None:
        is_refused = result.status.refused is not None
        metrics.git_checked(is_failing=is_refused or parts.git.problem is not None)
    metrics.endpoints_checked(parts.api.endpoints.answering())


def systemd_text(status: Status, not_listening: Sequence[Finding]) -> str:
    """Return the line that ``systemctl status`` shows."""
    texts = [f"{status.ready}/{status.wanted} guests match"]
    if status.only_watches:
        texts = ["only watching"]
    if status.stalled:
        texts.append(f"stalled: {status.stalled}")
    texts += [finding.message for finding in not_listening]
    return "; ".join(texts)


@dataclass(slots=True)
class OrderEnds:
    """Ends the orders whose reason is gone, such as the acceptance of a mended fault."""

    book: SqliteOrderBook
    trail: Trail
    expiry: AcceptanceExpiry
    _accepted: AcceptedCauses = field(default_factory=AcceptedCauses)

    def note(self, status: Status, problems: Sequence[Problem]) -> None:
        """Write these ends. Nobody knows whether a reason is gone if a bug may hide it."""
        ended: list[Order] = [*self.expiry.ends(status, problems)]
        if status.lacks_plan:
            self._accepted = AcceptedCauses()  # The checks need time again, as after a start.
            return
        ended += self._accepted.orders(status, problems)
        for end in ended_acceptance.revocations(status, problems):
            if self._accepted.is_checked(end.order, status):
                ended.append(end)
        if ended:
            with contextlib.suppress(PortError):  # The next cycle tries again.
                self.book.extend(ended)
                self.trail.write_orders(ended)
