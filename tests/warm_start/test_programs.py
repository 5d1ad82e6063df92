"""A forked program behaves like one that Python has started."""

import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.warm_start import programs

pytestmark = [pytest.mark.real, pytest.mark.cold_start]

PROGRAM = """
import os, sys
def main():
    print(sys.argv[1:], os.getcwd(), os.environ["WORD"], "PYTHONPATH" in os.environ, flush=True)
    sys.exit(int(input()))
"""


@pytest.fixture
def process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[subprocess.Popen[str]]:
    """A forked program that waits for its exit code."""
    (tmp_path / "program.py").write_text(PROGRAM)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    with (
        programs.serving({"program": ["program"]}) as python,
        subprocess.Popen(
            [python, "-m", "program", "a b"],
            cwd=tmp_path,
            env={"WORD": "hello"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as found,
    ):
        assert found.stdout is not None
        assert found.stdout.readline() == f"['a b'] {tmp_path} hello False\n"
        yield found


def test_input_arrives_and_the_exit_code_returns(process: subprocess.Popen[str]) -> None:
    process.communicate("3\n")

    assert process.returncode == 3


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_signal_ends_the_forked_program(process: subprocess.Popen[str], number: int) -> None:
    process.send_signal(number)

    assert process.stdout is not None
    assert (process.stdout.read(), process.wait()) == ("", -number)


def test_other_commands_start_python() -> None:
    with programs.serving({}) as python:
        assert subprocess.check_output([python, "-m", "json.tool"], input=b"[ ]") == b"[]\n"
