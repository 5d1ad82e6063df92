"""A run tries the same cases on every machine, and ``--explore`` finds the others."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests import seed

pytestmark = [pytest.mark.real, pytest.mark.slow]  # starts pytest

ROOT = Path(__file__).parents[1]
PROPERTY = """
import os
from hypothesis import given, strategies as st

if os.environ.get("CI"):
    import qlop.model.units  # Hypothesis finds constants in it.

@given(st.integers(), st.text())
def test_property(number, text):
    print("case", number, ascii(text))

def test_first(): print("case first")
def test_second(): print("case second")
def test_third(): print("case third")
"""
RARE = f"""
def test_sample(sample):
    assert sample.seed != {seed.FIXED_SEED + 1}

def test_without_seed():
    assert False
"""


def run(command: list[str], **variables: str) -> subprocess.CompletedProcess[str]:
    own = ("CI", "HYPOTHESIS_PROFILE", seed.UNTIL)
    environment = {name: value for name, value in os.environ.items() if name not in own}
    environment |= {
        "PYTEST_ADDOPTS": "-p tests.conftest -p no:cacheprovider --timeout=120",
        **variables,
    }
    return subprocess.run(
        command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False
    )


def test_newcomer_gets_the_cases_and_the_order_of_ci(tmp_path: Path) -> None:
    (file := tmp_path / "test_it.py").write_text(PROPERTY)
    command = [sys.executable, "-m", "pytest", "-qs", str(file)]

    at_home, in_ci = (
        re.findall("case .*", run(command, **more).stdout) for more in ({}, {"CI": "true"})
    )

    assert len(at_home) == 103
    assert at_home == in_ci


def test_exploring_tries_the_next_seeds_and_says_how_to_repeat_a_failure(tmp_path: Path) -> None:
    (file := tmp_path / "test_it.py").write_text(RARE)
    first = f"--hypothesis-seed={seed.FIXED_SEED}"

    done = run(["scripts/check", "--explore", "5", first, str(file)], QLOP_TEST_WORKERS="0")

    assert done.returncode == 1, done.stdout + done.stderr
    (repeat,) = re.findall("To repeat: (.*)", done.stdout)
    *words, test = shlex.split(repeat)
    second = seed.FIXED_SEED + 1
    assert words == [f"PYTHONHASHSEED={second}", "pytest", f"--hypothesis-seed={second}"]
    assert test.endswith("::test_sample")
    assert "To pin a case" in done.stdout


@pytest.mark.parametrize("minutes", [[], ["soon"], ["0"]])
def test_exploring_needs_minutes(minutes: list[str]) -> None:
    done = run(["scripts/check", "--explore", *minutes])

    assert (done.returncode, "scripts/check --explore 10" in done.stderr) == (2, True)
