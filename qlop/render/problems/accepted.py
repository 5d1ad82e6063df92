"""Silence the risks that a person has accepted, and say how to accept one."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from qlop.model.features.risks import RiskKind
from qlop.model.messages.remedy import Remedy, command
from qlop.model.orders.orders import Accept, Order
from qlop.model.status.needs import Need
from qlop.model.status.outage import CLUSTER
from qlop.model.status.problem import Problem
from qlop.render.problems import space
from qlop.text.json_value import Document, json_value

WHY = "WHY"
_INCLUDED = {
    RiskKind.NO_RECENT_BACKUP.value: tuple(kind.value for kind in RiskKind),
    **{risk: space.RISKS[:level] for level, risk in enumerate(space.RISKS)},
}
"""Who accepts a risk also accepts the smaller ones of its kind."""


def marked(found: Sequence[Problem], orders: Iterable[Order]) -> Sequence[Problem]:
    """Return the problems. One that is accepted has its order, and needs nobody.

    Of a guest that was shut down from inside, only this stop is accepted, and no later crash.
    """
    given = {
        (order.subject, risk): order
        for order in orders
        if isinstance(order, Accept)
        for risk in (order.risk, *_INCLUDED.get(order.risk, ()))
    }

    def judged(problem: Problem) -> Problem:
        for name in (problem.subject or CLUSTER, problem.accepted_as):
            order = given.get((name, problem.risk))
            if order and not (problem.outage and problem.since and order.at < problem.since):
                calm = replace(problem, need=Need.INFO, outage=None, fails_probe=False)
                return replace(calm, accepted=order, part_of=())
        return problem

    return [judged(one) if one.risk else one for one in found] if given else found


def advice(risk: str, subjects: Sequence[str]) -> Remedy:
    """Return how to accept a risk. Of several subjects, a person must choose."""
    name = "NAME" if len(subjects) > 1 else subjects[0] if subjects else CLUSTER
    return Remedy("If intended: ", command("qlop", "accept", name, risk, "-r", WHY))


def problem_document(problem: Problem) -> Document:
    """Return a problem for JSON."""
    order = problem.accepted
    return {
        "key": problem.key,
        "code": problem.code,
        "subjects": [*problem.subjects],
        "need": problem.need.value,
        "title": problem.title,
        "message": problem.message,
        "remedy": problem.remedy,
        "since": json_value(problem.since),
        "part_of": [*problem.part_of],
        "risk": problem.risk or None,
        "other_names": [*problem.other_names],
        "accepted": {"order": order.id, "by": order.by, "reason": order.reason} if order else None,
    }
