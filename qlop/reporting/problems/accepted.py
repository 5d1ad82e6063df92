"""Silence the risks that a person has accepted, and say how to accept one."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from qlop.model.features.backups import FORMER_SHARED_STORAGE
from qlop.model.features.risks import RiskKind
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.shared_cause import EACH_GUEST, TARGETS_MAX
from qlop.model.orders.orders import Accept, Head, Order
from qlop.model.status.needs import Need
from qlop.model.status.node_outage import node_subject
from qlop.model.status.outage import CLUSTER, Cause
from qlop.model.status.problem import Problem, Proof, accepted_parts
from qlop.model.text.json_value import Document, json_value
from qlop.reporting.descriptions.order import order_document
from qlop.reporting.problems import space, warnings

WHY = "WHY"
_INCLUDED = {
    RiskKind.NO_RECENT_BACKUP.value: tuple(kind.value for kind in RiskKind),
    FORMER_SHARED_STORAGE: (RiskKind.BESIDE_BACKUP.value,),
    **{risk: space.RISKS[:level] for level, risk in enumerate(space.RISKS)},
}
"""Who accepts a risk also accepts the smaller ones of its kind."""


def marked(
    found: Sequence[Problem], orders: Iterable[Order], renamed: Mapping[str, str] | None = None
) -> Sequence[Problem]:
    """Return the problems. One that is accepted has its order, and needs nobody.

    Of a guest that was shut down from inside, only this stop is accepted, and no later crash.
    ``renamed`` has the present subject for each earlier one.
    """
    present = renamed or {}
    given: dict[tuple[str, str], list[Accept]] = {}
    for order in orders:
        if isinstance(order, Accept):
            for risk in (order.risk, *_INCLUDED.get(order.risk, ())):
                given.setdefault((present.get(order.subject, order.subject), risk), []).insert(
                    0, order
                )
    if not given:
        return found
    with_parts = Counter(
        (problem.subject, problem.code)
        for problem in found
        if problem.parts and problem.needs_person
    )

    def judged(problem: Problem) -> Problem:
        names = [present.get(name, name) for name in _subjects(problem)]
        own = [order for name in names for order in given.get((name, problem.risk), ())]
        if problem.code == Cause.ON_OFFLINE_NODE.value and problem.node is not None:
            # An order of the guest itself would also hide its crash while the node is online.
            of_node = given.get((node_subject(problem.node), problem.risk), ())
            own += [order for order in of_node if order.is_recurring]
        is_mount = problem.parts and problem.proof is Proof.SPACE
        has_more_mounts = (
            is_mount and with_parts[problem.subject, problem.code] > problem.needs_person
        )
        has_more_devices = problem.risk == "zfs-degraded" and problem.level > 0
        if has_more_mounts or has_more_devices:
            # Release 1.4 did not store which part a person had seen.
            own = [order for order in own if order.cause]
        for order in sorted(own, key=lambda order: not order.cause):
            if _covers(order, problem):
                calm = replace(problem, need=Need.INFO, outage=None, fails_probe=False)
                return replace(calm, accepted=order, part_of=())
        return problem

    return [judged(problem) if problem.risk else problem for problem in found]


def _subjects(problem: Problem) -> Iterator[str]:
    """Yield each subject under which an order may have accepted a problem."""
    yield problem.subject or CLUSTER
    yield problem.accepted_as
    if problem.code == RiskKind.BESIDE_BACKUP.value:
        yield from problem.other_names  # Up to release 1.6, it was accepted for a service.
    if problem.code in warnings.WITH_SUBJECT:
        yield CLUSTER  # An order of an earlier release, until the daemon has replaced it.


def _covers(order: Accept, problem: Problem) -> bool:
    if problem.outage and problem.since and not order.covers_outage(problem.since):
        return False
    if not order.cause or order.risk == FORMER_SHARED_STORAGE:
        return True
    if problem.parts:
        return problem.parts <= accepted_parts(order)
    return order.cause == problem.cause


def order_for(problem: Problem, head: Head) -> Accept:
    """Return the order that accepts exactly this problem."""
    return Accept(
        **head,
        subject=problem.subject or CLUSTER,
        risk=problem.risk,
        cause=problem.risk_cause,
        other_names=problem.other_names,
    )


def advice(risk: str, subjects: Sequence[str]) -> Remedy:
    """Return how to accept a risk of all subjects, unless they are too many for one command."""
    names = subjects or [CLUSTER]
    if len(names) > TARGETS_MAX:
        names = [EACH_GUEST]
    return Remedy("If intended: ", command("qlop", "accept", *names, risk, "-r", WHY))


def problem_document(problem: Problem) -> Document:
    """Return a problem for JSON."""
    order = problem.accepted
    return {
        "key": problem.key,
        "code": problem.code,
        "subjects": [*problem.subjects],
        "cause": problem.risk_cause or None,
        "node": problem.node,
        "need": problem.need.value,
        "title": problem.title,
        "message": problem.message,
        "remedy": problem.remedy,
        "since": json_value(problem.since),
        "part_of": [*problem.part_of],
        "risk": problem.risk or None,
        "other_names": [*problem.other_names],
        "accepted": {"order": order.id, "by": order.by, "reason": order.reason} if order else None,
        "silenced": order_document(problem.silenced) if problem.silenced else None,
    }
