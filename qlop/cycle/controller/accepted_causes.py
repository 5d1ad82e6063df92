"""Limit each accepted warning to one subject and cause, and end the order with that cause."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from hashlib import sha256
from typing import Final

from qlop.cycle.controller.ended_acceptance import ends_of
from qlop.model.ids import OrderId
from qlop.model.orders.orders import Accept, Order
from qlop.model.status.outage import CLUSTER
from qlop.model.status.problem import Problem, Proof
from qlop.model.status.status import Status
from qlop.reporting.problems.ends import Evidence
from qlop.reporting.problems.passing import ends_with_cause
from qlop.reporting.problems.warnings import WITH_SUBJECT

FIRST_READS: Final = timedelta(minutes=2)
"""An order for a whole kind waits no longer for a node or a storage that does not answer."""
FIRST_CHECKS: Final = timedelta(minutes=10)
"""After a start of qlop, each check has run within this time, and has brought its warning back."""


class AcceptedCauses:
    """Limits each accepted warning to its cause, and ends the order with that cause.

    The problem that each order has covered is remembered, because it has the proof of its end.
    """

    def __init__(self) -> None:
        self._covered: dict[OrderId, Problem] = {}
        self._first_read_at: datetime | None = None

    def orders(self, status: Status, problems: Sequence[Problem]) -> list[Order]:
        """Return the orders that qlop gives after a cycle."""
        if not status.is_read:
            return []
        is_partial = bool(status.hiding_parts)
        if is_partial or self._first_read_at is None:
            self._first_read_at = status.at  # After a bug the checks need time, as after a start.
        age = status.at - self._first_read_at
        covered = _covered_by_each_order(status, problems)
        self._covered = {
            order.id: self._covered[order.id] for order in covered if order.id in self._covered
        }

        evidence = Evidence(status)
        given: list[Order] = []
        for order, its_problems in covered.items():
            if _is_for_whole_kind(order, its_problems):
                is_due = evidence.sees_everything or age >= FIRST_READS
                if is_due and not is_partial:
                    given += _replacement(order, its_problems, status.at)
            elif its_problems:
                self._covered[order.id] = its_problems[0]
            elif self._is_over(order, problems, evidence, age):
                given += ends_of({order.id: "the accepted fault is over"}, status.at)
        return given

    def is_checked(self, order: OrderId, status: Status) -> bool:
        """Return whether no bug can hide the problem of an order."""
        if not status.hiding_parts:
            return True
        last = self._covered.get(order)
        if last is None:
            return False
        if last.key in status.checked_keys:
            return True
        return Evidence(status).has_ended(last.key, last.subject, last.proof, status.at)

    def _is_over(
        self, order: Accept, problems: Sequence[Problem], evidence: Evidence, age: timedelta
    ) -> bool:
        if order.is_recurring or not ends_with_cause(order):
            return False
        for problem in problems:
            newer = problem.accepted
            if newer and _scope(newer) == _scope(order):
                return False  # The newer order may have an earlier end.
        last = self._covered.get(order.id)
        if last is None:
            return age >= FIRST_CHECKS and evidence.has_checked(order.risk)
        if evidence.is_void(last.key, last.subject, last.proof):
            return True
        return evidence.has_ended(last.key, last.subject, last.proof, order.at)


def _scope(order: Accept) -> tuple[str, str, str]:
    return order.subject, order.risk, order.cause


def _covered_by_each_order(
    status: Status, problems: Sequence[Problem]
) -> dict[Accept, list[Problem]]:
    covered = {order: list[Problem]() for order in status.orders if isinstance(order, Accept)}
    if covered:
        for problem in problems:
            if problem.accepted:
                covered[problem.accepted].append(problem)
    return covered


def _is_for_whole_kind(order: Accept, problems: Sequence[Problem]) -> bool:
    """Return whether an order of an earlier release would also silence other causes."""
    if order.cause:
        return False
    if any(problem.risk != order.risk and problem.proof is Proof.RISK for problem in problems):
        return False  # A guest without backups has accepted the smaller risks too.
    return order.risk in WITH_SUBJECT or any(problem.risk_cause for problem in problems)


def _replacement(order: Accept, problems: Sequence[Problem], now: datetime) -> list[Order]:
    """Return an order for each open problem, with the same author and reason, and the old one's end."""
    narrow: dict[str, Accept] = {}
    for problem in problems:
        suffix = sha256(f"{problem.subject} {problem.risk_cause}".encode()).hexdigest()[:8]
        narrow[suffix] = replace(
            order,
            id=OrderId(f"{order.id}-{suffix}"),
            subject=problem.subject or CLUSTER,
            cause=problem.risk_cause,
            other_names=(*problem.other_names, order.subject),
        )
    reason = "an acceptance covers only the problems that are open"
    return [*narrow.values(), *ends_of({order.id: reason}, now)]
