"""Derive every random choice of a run from one seed, so that all machines test the same cases.

The seed selects the cases of properties, the sample of faults and the order of the tests.
``scripts/check`` also makes it the seed of Python's hashes. ``--hypothesis-seed=N`` sets another one.
"""

import os
import shlex
import time

import hypothesis
import pytest
from hypothesis.internal.conjecture import providers

FIXED_SEED = 20261124
"""``scripts/check`` reads this line."""
UNTIL = "QLOP_TEST_EXPLORE_UNTIL"
"""The variable with the time, in epoch seconds, after which no further test begins."""

_HOW_TO_PIN = """\
To pin a case, so that every run tries it:
  a property: add its failing test case to the test, with @hypothesis.example(...)
  a fault, kill or accident: write it as a story or a test of its own (CONTRIBUTING.md)"""


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """Give the seed to hypothesis and to pytest-randomly."""
    config.addinivalue_line("markers", "seeded: the seed selects its cases; set in tests/seed.py")
    if config.option.hypothesis_seed is None:
        config.option.hypothesis_seed = str(FIXED_SEED)
    if getattr(config.option, "randomly_seed", None) == "default":
        config.option.randomly_seed = int(config.option.hypothesis_seed)
    # Hypothesis also draws constants of all imported modules, and has no setting against it.
    # Then the cases of a test would depend on the tests that ran before it.
    providers._get_local_constants = lambda: providers._local_constants  # noqa: SLF001


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark the tests that try other cases with another seed."""
    if (
        item.nodeid.startswith("tests/laws/")
        or hypothesis.is_hypothesis_test(getattr(item, "obj", None))
        or item.get_closest_marker("alternative")
        or "sample" in getattr(item, "fixturenames", ())
    ):
        item.add_marker("seeded")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol() -> bool | None:
    """Leave out the remaining tests when the time for exploring is over."""
    return time.clock_gettime(time.CLOCK_REALTIME) > float(os.environ.get(UNTIL, "inf")) or None


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    """Print how to repeat and pin each failure that depends on the seed."""
    reports = terminalreporter.stats.get("failed", [])
    failed = [report.nodeid for report in reports if "seeded" in report.keywords]
    hashes = os.environ.get("PYTHONHASHSEED")
    command = f"pytest --hypothesis-seed={config.option.hypothesis_seed}"
    command = f"PYTHONHASHSEED={hashes} {command}" if hashes else command
    for name in failed:
        terminalreporter.write_line(f"To repeat: {command} {shlex.quote(name)}")
    if failed:
        terminalreporter.write_line(_HOW_TO_PIN)
