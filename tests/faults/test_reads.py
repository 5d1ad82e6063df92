"""All laws hold for every fault of the reads that an action needs.

Each run tests every read with every fault, and every action with some of these. At night it tests
all combinations.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

import pytest

from pvesim.core.faults import Effect, Fault, Match
from tests.faults.action_cases import ActionCase, all_cases
from tests.faults.trial import run_case
from tests.sampling import Sample

READS = {
    "permissions": "GET /access/permissions",
    "resources": "GET /cluster/resources",
    "cluster-status": "GET /cluster/status",
    "tasks": "GET /cluster/tasks",
    "log": "GET /cluster/log",
    "config": "GET */config",
    "pending": "GET */pending",
    "power": "GET */status/current",
    "snapshots": "GET */snapshot",
    "task-status": "GET /nodes/*/tasks/*/status",
}
"""The reads of the observer, of the checks before and after an action, and of the task watch."""

READ_FAULTS = (
    ("refused", Effect.REFUSE, 0.0, 1),
    ("595", Effect.CONNECT, 0.0, 1),
    ("596", Effect.PIPE, 0.0, 1),
    ("half", Effect.HALF, 0.0, 1),
    ("lost", Effect.LOSE, 0.0, 1),
    ("slow", Effect.SLOW, 50.0, 1),
    ("500 for a while", Effect.SERVER, 0.0, None),
    ("too slow for a while", Effect.SLOW, 70.0, None),
    ("node down", Effect.NODE_DOWN, 45.0, 1),
    ("node down again and again", Effect.NODE_DOWN, 20.0, 2),
    ("quorum lost", Effect.QUORUM_LOST, 45.0, 1),
    ("quorum lost for a while", Effect.QUORUM_LOST, 45.0, None),
    ("stale list", Effect.STALE, 45.0, 1),
    ("stale list for a while", Effect.STALE, 45.0, None),
)
"""Name, effect, duration in seconds, and count (None: until the faults are cleared)."""

TASK_FAILS_AFTER_S = 0.3
"""The time until the task fails."""


CASES = all_cases()


def read_faults(
    sample: Sample, case: ActionCase, read: str
) -> Sequence[tuple[str, Effect, float, int | None]]:
    """Return the faults for a read of an action in this run."""
    first = list(READS).index(read) * len(READ_FAULTS)
    return [
        fault
        for turn, fault in enumerate(READ_FAULTS, first)
        if case in sample.part(CASES, one_in=len(CASES), turn=turn)
    ]


def cases() -> Iterator[tuple[ActionCase, str]]:
    """Return every action with every read."""
    for case in CASES:
        for read in READS:
            yield case, read


@pytest.mark.parametrize("case", [pytest.param(one, id=one.id) for one in CASES])
def test_laws_hold_for_every_fault_of_a_read(
    case: ActionCase, tally: Counter[str], sample: Sample
) -> None:
    errors = []
    for read, route in READS.items():
        for name, effect, seconds, times in read_faults(sample, case, read):
            fault = Fault(effect=effect, match=Match(route=route), times=times, seconds=seconds)
            tally["faults of reads"] += 1
            errors += [
                f"{read}, {name}: {broken}"
                for broken in run_case(case, [fault], name=f"{case.id} {read} {name}")
            ]

    assert not errors, "\n".join(errors)


@pytest.mark.parametrize("case", [pytest.param(one, id=one.id) for one in CASES if one.task])
def test_laws_hold_if_the_log_of_a_failed_task_is_unreadable(
    case: ActionCase, tally: Counter[str], sample: Sample
) -> None:
    errors = []
    faults = sample.part(READ_FAULTS, one_in=len(READ_FAULTS), turn=CASES.index(case))
    for name, effect, seconds, _ in faults:
        failure = Fault(
            effect=Effect.TASK, match=Match(task=case.task), seconds=TASK_FAILS_AFTER_S
        )
        log = Match(route="GET /nodes/*/tasks/*/log")
        no_log = Fault(effect=effect, match=log, times=None, seconds=seconds)
        tally["faults of reads"] += 1
        errors += [
            f"{name}: {broken}"
            for broken in run_case(case, [failure, no_log], name=f"{case.id} log {name}")
        ]

    assert not errors, "\n".join(errors)
