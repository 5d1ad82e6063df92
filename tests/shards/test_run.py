"""A run prints a failure at once, survives a kill, and repeats only what is not green."""

import os
import re
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from tests.e2e.served import wait_until
from tests.shards import __main__ as runner
from tests.shards import table

pytestmark = [pytest.mark.real, pytest.mark.slow]  # starts git and pytest

ROOT = Path(__file__).parents[2]
RUNNER = """
import sys
from tests.shards import __main__ as runner

runner._commands = lambda *_: {name: ["sh", f"{name}.sh"] for name in ("a", "b", "c")}
sys.exit(runner.main())
"""
FAILS_AND_HANGS = """
import os, pathlib, signal

def test_fails():
    assert 6 * 7 == 41

def test_hangs():
    if not os.path.exists("build/pid"):
        pathlib.Path("build/pid").write_text(str(os.getpid()))
        signal.pause()
"""
ONE_COSTLY_TEST = """
import pytest, time

@pytest.mark.parametrize("seconds", [*[0] * 6, 1, *[0] * 6])
def test_works(seconds):
    end = time.process_time() + seconds
    while time.process_time() < end:
        pass
"""


@pytest.fixture(autouse=True)
def _project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", f"{ROOT}:{os.environ['PYTHONPATH']}")
    monkeypatch.setenv("QLOP_TEST_WORKERS", "0")
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    Path("build").mkdir()
    Path(".gitignore").write_text("build\n__pycache__\n")
    for name in "abc":
        shard(name, "true")
    subprocess.run("git init -q && git add .", shell=True, check=True)


def shard(name, command):
    Path(f"{name}.sh").write_text(f"printf {name} >> build/started\n{command}\n")


def start(*options, suite="gate"):
    Path("build/started").write_text("")
    with Path("build/screen").open("w") as output:
        words = [sys.executable, "-c", RUNNER, suite, "--seed=1", *options]
        return subprocess.Popen(words, stdout=output, stderr=output)


def run(*options, suite="gate"):
    """Return the exit code, and the shards that were started."""
    return start(*options, suite=suite).wait(), Path("build/started").read_text()


def screen():
    return Path("build/screen").read_text()


def has_ended(pid):
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def test_killed_run_has_shown_its_failure_and_goes_on_where_it_ended():
    Path("test_it.py").write_text(FAILS_AND_HANGS)
    shard("b", f"exec {sys.executable} -m pytest -p tests.shards.plugin -p no:cacheprovider")
    pid = Path("build/pid")

    with start() as killed:
        try:
            wait_until(lambda: pid.exists() and pid.read_text(), why=screen)
            assert "FAILED test_it.py::test_fails" in screen()
            assert run() == (1, "")
            assert "another run uses" in screen()
        finally:
            killed.kill()

    wait_until(lambda: has_ended(int(pid.read_text())))
    assert run() == (1, "bc")


def test_failed_shard_alone_is_repeated_and_the_summary_names_both_trees():
    shard("b", "false")
    assert run() == (1, "abc")
    assert "scripts/test --gate --seed 1 --failed" in screen()

    shard("b", "true")

    assert run("--failed") == (0, "b")
    trees = dict(re.findall(r"(?m)^(\w) +passed .* tree (\w+)", screen()))
    assert trees["a"] == trees["c"] != trees["b"]
    assert run() == (0, "ac")


def test_result_counts_only_for_its_tree_and_its_seed():
    assert run() == (0, "abc")
    assert run() == (0, "")
    assert run("--seed=2") == (0, "abc")
    assert run("--fresh") == (0, "abc")
    assert run("--shard", "c") == (0, "c")

    Path("new.py").touch()

    assert run() == (0, "abc")


def test_shard_that_ran_during_an_edit_counts_for_neither_tree():
    shard("c", "touch new.py")
    run()
    Path("new.py").unlink()

    assert run() == (0, "c")


def test_parts_together_run_each_shard_once():
    assert run("--part", "1/2") == (0, "ac")
    assert run("--part", "2/2") == (0, "b")
    assert run("--part", "3/2") == run("--part", "0/2") == run("--part", "4/4") == (2, "")


def test_shard_prints_its_cpu_time_and_its_ten_most_costly_tests():
    Path("test_it.py").write_text(ONE_COSTLY_TEST)
    shard("b", f"exec {sys.executable} -m pytest -p tests.shards.plugin -p no:cacheprovider")

    assert run("--shard", "b") == (0, "b")
    costly = re.findall(r"(?m)^ +([\d.]+) s  test_it.py::(.+)$", screen())
    assert len(costly) == 10
    assert costly[0][1] == "test_works[1]"
    assert 0.9 <= float(costly[0][0]) <= int(re.search(r"(?m)^b .* CPU +(\d+) s", screen())[1]) + 1


def test_checks_of_the_code_are_a_shard_of_the_short_run_and_of_all():
    checks = {suite: runner._commands(suite, 1).get("code") for suite in table.SUITES}  # noqa: SLF001

    fast = ["scripts/check", "--fast"]
    assert checks == {"short": fast, "gate": None, "all": fast}


def test_short_run_begins_again_after_it_has_passed():
    assert run(suite="short") == run(suite="short") == (0, "abc")
