"""Decide whether an accepted state is gone, such as a guest without backups.

Such a risk has no recovery, and its problem is also absent while qlop can't see it.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from qlop.model.features.risks import RiskKind
from qlop.model.ids import OrderId, VmId
from qlop.model.orders.orders import Accept
from qlop.model.status.guest_record import GuestRecord, GuestRecords, State
from qlop.model.status.problem import Problem, Proof, accepted_parts
from qlop.model.status.renamed_guests import new_subjects
from qlop.model.status.status import Status
from qlop.reporting.problems import passing, space
from qlop.reporting.problems.ends import Evidence
from qlop.watch.risks.show.in_daemon import key_of

_OF_BACKUPS: Final = {kind.value: kind for kind in RiskKind}


def absent(status: Status, problems: Sequence[Problem]) -> Iterator[tuple[OrderId, bool]]:
    """Yield each acceptance whose risk is not in the status, and whether that is proven gone."""
    evidence = Evidence(status)
    for order in passing.expiring(status):
        if passing.ends_with_recovery(order):
            continue
        subject = new_subjects(status).get(order.subject, order.subject)
        if not any(_is_its_risk(order, subject, problem) for problem in problems):
            yield order.id, _is_gone(order, subject, status, evidence)


def _is_its_risk(order: Accept, subject: str, problem: Problem) -> bool:
    """Return whether a problem has the risk, also if it has spread beyond the acceptance."""
    if problem.risk != order.risk:
        return False
    if problem.accepted == order:
        return True
    parts = accepted_parts(order)
    is_other_part = bool(parts) and parts.isdisjoint(problem.parts)
    return subject in {problem.subject, problem.accepted_as} and not is_other_part


def _is_gone(order: Accept, subject: str, status: Status, evidence: Evidence) -> bool:
    guest = _guest(order, subject, status)
    if order.risk in space.RISKS:
        return space.is_freed(order, guest.name if guest else subject, status)
    if guest is None:
        return evidence.has_checked(order.risk)
    if guest.state is not State.WORKS:
        return False
    if order.risk in _OF_BACKUPS:
        assert guest.vmid is not None, "a guest that works exists"
        key = key_of(guest.vmid, _OF_BACKUPS[order.risk])
        return evidence.has_ended(key, guest.name, Proof.RISK, order.at)
    return guest.declared is None or guest.declared.is_ready


def _guest(order: Accept, subject: str, status: Status) -> GuestRecord | None:
    """Return the guest of an order. An acceptance outlasts the adoption of its guest."""
    if accepted_parts(order) and not order.other_names:
        return None  # It is about a storage, and the guest that serves that may have its name.
    records = GuestRecords(status)
    if declared := status.guest_named(subject):
        return records.of(declared)
    vmid = subject.rpartition(" (")[2].removesuffix(")")
    return records.with_vmid(VmId(int(vmid))) if vmid.isdecimal() else None
