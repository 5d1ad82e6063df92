"""Test a part of a large set of cases in each run, and all cases at night.

The seed of a run selects the part, so ``--hypothesis-seed=N`` selects it again.
``tests/faults/test_coverage.py`` checks that each part covers enough.
"""

import os
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TypeVar
from zlib import crc32

import pytest

T = TypeVar("T")

NIGHT = "night"
_LEFT_OUT = "left out"
_left_out = pytest.StashKey[tuple[int, int]]()


@dataclass(frozen=True, slots=True, kw_only=True)
class Sample:
    """Selects the cases of one run. Without a ``seed``, all cases are selected."""

    seed: int | None

    def part(self, cases: Sequence[T], *, one_in: int, turn: int = 0) -> Sequence[T]:
        """Return every ``one_in``th case. Neighboring turns return different cases."""
        if self.seed is None:
            return cases
        first = (self.seed + turn) % min(one_in, max(len(cases), 1))
        return cases[first::one_in]

    def one(self, cases: Sequence[T], *, name: str) -> T:
        """Return one of the cases. Equal names return the same position."""
        return cases[((self.seed or 0) + crc32(name.encode())) % len(cases)]


def sample_of(config: pytest.Config) -> Sample:
    """Return the selection of this run."""
    is_complete = os.environ.get("HYPOTHESIS_PROFILE") == NIGHT
    return Sample(seed=None if is_complete else int(config.option.hypothesis_seed))


@pytest.fixture(scope="session")
def sample(pytestconfig: pytest.Config) -> Sample:
    """Return the selection of this run."""
    return sample_of(pytestconfig)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Keep one test of each group of alternatives, and all named tests."""
    sample = sample_of(config)
    if sample.seed is None or any("::" in arg for arg in config.args):
        return
    groups: dict[str, list[pytest.Item]] = defaultdict(list)
    for item in items:
        if marker := item.get_closest_marker("alternative"):
            groups[f"{item.nodeid.partition('[')[0]} {marker.args[0]}"].append(item)
    chosen = {name: sample.one(group, name=name) for name, group in groups.items()}
    left_out = {item for name in groups for item in groups[name] if item is not chosen[name]}
    if not left_out:
        return
    config.stash[_left_out] = len(left_out), sum(map(len, groups.values()))
    items[:] = [item for item in items if item not in left_out]
    config.hook.pytest_deselected(items=[*left_out])


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Report the number of deselected tests to the main process."""
    output = getattr(session.config, "workeroutput", None)
    if output is not None:
        output[_LEFT_OUT] = session.config.stash.get(_left_out, None)


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: object) -> None:
    """Store the number that a worker reported. It is the same for all workers."""
    numbers = getattr(node, "workeroutput", {}).get(_LEFT_OUT)
    config = getattr(node, "config", None)
    if numbers and isinstance(config, pytest.Config):
        config.stash[_left_out] = tuple(numbers)


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    """Print how many alternatives were tested."""
    left_out, count = config.stash.get(_left_out, (0, 0))
    if left_out:
        terminalreporter.write_line(
            f"{count - left_out:,} of {count:,} alternatives were tested, selected by the seed;"
            " scripts/check --explore tests others"
        )
