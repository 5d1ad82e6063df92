"""Fit the problems of twins into the list of all problems."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from qlop.model.status.outage import Cause
from qlop.model.status.problem import Problem
from qlop.model.verdict import Hold

_ABOUT_COPIES: Final = frozenset(
    {Hold.DUPLICATE_MARK, Hold.POSSIBLE_DUPLICATE, Hold.ADDRESS_IN_USE}
)


def explained(problems: Sequence[Problem]) -> Sequence[Problem]:
    """Send a twin instead of the holds that it causes, because their remedies stop no guest."""
    twins = [problem for problem in problems if problem.code == Cause.TWIN.value]
    if not twins:
        return problems
    keys = {name: twin.key for twin in twins for name in twin.other_names}

    def judged(problem: Problem) -> Problem:
        if problem.hold in _ABOUT_COPIES and problem.subject in keys:
            return replace(problem, part_of=(*problem.part_of, keys[problem.subject]))
        return problem

    return [judged(problem) for problem in problems]
