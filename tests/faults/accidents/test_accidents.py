"""No accident of people or machines causes data loss or downtime."""

from collections import Counter
from collections.abc import Iterator

import pytest

from tests.faults.accidents.cases import TARGETS, Accident, State, Target, accidents, states
from tests.faults.accidents.trial import run_case

STATES = [state.name for state in states(TARGETS[0])]

ONE_IN = 4
"""Each run tests each accident in one of four states, with a VM or with a container."""


def cases() -> Iterator[tuple[Target, State, Accident]]:
    """Return all combinations of accidents and states that are possible.

    qlop can't be restarted while it is down, and a removed manifest can't be edited.
    """
    apart = {"qlop-is-down": {"qlop", "clock"}, "removed-from-the-manifests": {"replace"}}
    for target in TARGETS:
        for state in states(target):
            for accident in accidents(target):
                if accident.steps[0][1] not in apart.get(state.name, ()):
                    yield target, state, accident


@pytest.mark.parametrize(
    ("target", "state", "accident"),
    [
        pytest.param(
            target,
            state,
            accident,
            id=f"{target.kind}-{state.name}-{accident.name}",
            marks=pytest.mark.alternative(f"{STATES.index(state.name) // ONE_IN}-{accident.name}"),
        )
        for target, state, accident in cases()
    ],
)
def test_accident_harms_no_guest(
    target: Target, state: State, accident: Accident, tally: Counter[str]
) -> None:
    found = run_case(target, state, accident)
    tally["accidents in each state of a guest"] += 1

    assert not found.harm, "\n".join((*found.harm, found.transcript))
