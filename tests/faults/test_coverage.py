"""Test which faults, accidents and kills each run covers, with any seed."""

import subprocess
import sys
from collections import defaultdict
from pathlib import Path

import pytest

from tests.faults import test_reads
from tests.faults.accidents import test_accidents
from tests.sampling import Sample

ROOT = Path(__file__).parents[2]
FILE = "tests/faults/accidents/test_accidents.py"
SEEDS = range(21)
COMPLETE = Sample(seed=None)


@pytest.mark.parametrize("seed", SEEDS)
def test_run_covers_every_action_and_every_fault_for_every_read(seed: int) -> None:
    faults = {name for name, *_ in test_reads.READ_FAULTS}
    by_case: dict[str, set[str]] = defaultdict(set)
    by_read: dict[str, set[str]] = defaultdict(set)

    for case, read in test_reads.cases():
        covered = {name for name, *_ in test_reads.read_faults(Sample(seed=seed), case, read)}
        by_case[case.id] |= covered
        by_read[read] |= covered

    assert [name for name, covered in by_read.items() if covered != faults] == []
    assert all(by_case.values())


def test_consecutive_runs_cover_every_fault_for_every_read_of_an_action() -> None:
    case, read = next(test_reads.cases())
    runs = [
        test_reads.read_faults(Sample(seed=seed), case, read)
        for seed in range(len(test_reads.CASES))
    ]

    assert sorted(fault for run in runs for fault in run) == sorted(test_reads.READ_FAULTS)


def test_night_run_tests_everything() -> None:
    case, read = next(test_reads.cases())

    assert test_reads.read_faults(COMPLETE, case, read) == [*test_reads.READ_FAULTS]


def test_consecutive_runs_test_different_alternatives() -> None:
    runs = [Sample(seed=seed).one("abc", name="any") for seed in range(3)]

    assert sorted(runs) == ["a", "b", "c"]


@pytest.mark.real
@pytest.mark.slow  # collects tests in a process of its own
@pytest.mark.timeout(120)
def test_run_covers_every_accident_and_every_state_of_a_guest() -> None:
    command = ["pytest", "--collect-only", "-q", "-n0", "-p", "no:randomly", FILE]

    done = subprocess.run(
        [sys.executable, "-m", *command], cwd=ROOT, capture_output=True, text=True, check=False
    )

    tested = [id_.rstrip("]").partition("-")[2] for id_ in done.stdout.split() if "[" in id_]
    pairs = {(state.name, accident.name) for _, state, accident in test_accidents.cases()}
    covered = {name for pair in pairs if "-".join(pair) in tested for name in pair}
    assert covered == {name for pair in pairs for name in pair}, done.stdout + done.stderr
