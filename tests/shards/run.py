"""Run some shards at a time, and store each result as soon as it is known."""

import fcntl
import os
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.shards import results
from tests.shards.results import Result
from tests.time_limits import SHARES_PROCESSOR

FAILURES = "QLOP_TEST_FAILURES"
"""The variable with the descriptor to which a shard writes its failures and its costly tests."""
_LAST_LINES = 30


@dataclass(frozen=True, kw_only=True)
class _Started:
    name: str
    process: subprocess.Popen
    tree: str
    began_s: float


@dataclass(frozen=True, kw_only=True)
class Run:
    """The command of each shard, and the folder for their results, logs and coverage."""

    commands: Mapping[str, Sequence[str]]
    folder: Path
    seed: int

    def result(self, name: str) -> Result | None:
        return results.read(self.folder / f"{name}.json")

    def log(self, name: str) -> Path:
        return self.folder / f"{name}.log"

    def coverage(self, name: str) -> Path:
        return self.folder / f"{name}.coverage"

    def not_passed(self) -> list[str]:
        """Return the shards that have failed or not ended, on whatever tree."""
        found = {name: self.result(name) for name in self.commands}
        return [name for name, result in found.items() if not (result and result.has_passed)]

    def not_green_now(self) -> list[str]:
        """Return the shards that have not passed with the present files. Failed ones come first."""
        tree = results.current_tree()
        failed, others = [], []
        for name in self.commands:
            result = self.result(name)
            if result is not None and not result.has_passed:
                failed.append(name)
            elif result is None or not result.is_green_on(tree):
                others.append(name)
        return failed + others

    def execute(self, names: Sequence[str], at_once: int) -> None:
        """Run these shards. If this process ends, pytest's processes end too (``plugin.py``)."""
        self.folder.mkdir(parents=True, exist_ok=True)
        with (self.folder / "lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                sys.exit(f"test: another run uses {self.folder}. Wait for its end.")
            waiting = [*names]
            running: dict[int, _Started] = {}
            while waiting or running:
                if waiting and len(running) < at_once:
                    started = self._start(waiting.pop(0))
                    running[started.process.pid] = started
                    continue
                pid, status, usage = os.wait3(0)
                if ended := running.pop(pid, None):
                    ended.process.returncode = os.waitstatus_to_exitcode(status)
                    self._store(ended, cpu_s=usage.ru_utime + usage.ru_stime)

    def _start(self, name: str) -> _Started:
        # A process of a killed run may still write to the old log.
        for file in self.folder.glob(f"{name}.*"):
            file.unlink()
        tree = results.current_tree()
        with self.log(name).open("w") as log, os.fdopen(os.dup(1), "w") as screen:
            variables = {
                FAILURES: str(screen.fileno()),
                SHARES_PROCESSOR: "1",
                "COVERAGE_FILE": str(self.coverage(name).absolute()),
            }
            process = subprocess.Popen(
                self.commands[name],
                env=os.environ | variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                pass_fds=[screen.fileno()],
            )
        return _Started(name=name, process=process, tree=tree, began_s=time.monotonic())

    def _store(self, ended: _Started, cpu_s: float) -> None:
        lines = self.log(ended.name).read_text(errors="replace").splitlines() or [""]
        is_unchanged = results.current_tree() == ended.tree
        result = Result(
            has_passed=ended.process.returncode == 0,
            tree=ended.tree if is_unchanged else results.UNKNOWN,
            seed=self.seed,
            seconds=time.monotonic() - ended.began_s,
            cpu_s=cpu_s,
            last_line=lines[-1],
        )
        results.write(self.folder / f"{ended.name}.json", result)
        if not result.has_passed:
            say(*lines[-_LAST_LINES:], f"The whole output is in {self.log(ended.name)}")
        say(self.row(ended.name))

    def row(self, name: str) -> str:
        """Return the line of a shard in the summary."""
        result = self.result(name)
        if result is None:
            return f"{name:<18} not run"
        word = "passed" if result.has_passed else "FAILED"
        counts = result.last_line.partition(" in ")[0]
        times = f"{result.seconds:4.0f} s  CPU {result.cpu_s:4.0f} s"
        return f"{name:<18} {word}  {times}  tree {result.tree[:9]}  {counts}"


def say(*lines: str) -> None:
    print(*lines, sep="\n", flush=True)  # noqa: T201
