"""Run programs in turns on one cluster, and compare their seconds and API calls."""

import compileall
import subprocess
import sys
import time
import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from resource import RUSAGE_CHILDREN, getrusage
from statistics import median
from typing import Any

from bench import daemon
from bench.serve import Served

ROOT = Path(__file__).parent.parent


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    """Work to measure. ``run`` returns its output, ``is_done`` checks that it is no early error."""

    name: str
    run: Callable[[], str]
    is_done: Callable[[str], object]
    prepare: Callable[[], object] = lambda: None


@dataclass(frozen=True, slots=True, kw_only=True)
class Cost:
    """The medians of a job. ``cpu_s`` is that of the started programs, without any daemon."""

    name: str
    seconds: float
    cpu_s: float
    calls: int


class Programs:
    """Starts programs that know only the cluster ``served``."""

    def __init__(self, served: Served) -> None:
        """Write the program ``qlop`` and its bytecode, as pip does."""
        self.served = served
        self.exit_codes = {0, 2}  # 2: a plan has changes.
        self._environment = daemon.environment_for(served)
        project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
        module, _, function = project["scripts"]["qlop"].partition(":")
        self._qlop = served.directory / "bin" / "qlop"
        self._qlop.parent.mkdir()
        self._qlop.write_text(
            f"import re, sys\nfrom {module} import {function}\nsys.exit({function}())\n"
        )
        compileall.compile_dir(ROOT / "qlop", quiet=1)

    def run(self, *command: str | Path, **variables: str) -> str:
        """Run a program, and return all its output."""
        done = subprocess.run(  # noqa: S603 - ours
            command,
            cwd=self.served.directory,
            env={**self._environment, "HOME": str(self.served.directory), **variables},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode not in self.exit_codes:
            raise RuntimeError(f"{command} has failed: {done.stdout[-2000:]}{done.stderr[-2000:]}")
        return done.stdout + done.stderr

    def qlop(self, *arguments: str | Path, **variables: str) -> str:
        """Run a command of qlop, and return all its output."""
        return self.run(sys.executable, self._qlop, *arguments, **variables)


def in_turns(served: Served, rounds: int, *jobs: Job) -> list[Cost]:
    """Run all jobs one after the other, ``rounds`` times, and return their medians."""
    found: list[list[tuple[float, float, int]]] = [[] for _ in jobs]
    for _ in range(rounds):
        for job, costs in zip(jobs, found, strict=True):
            costs.append(_once(served, job))
    return [
        Cost(
            name=job.name,
            seconds=median(cost[0] for cost in costs),
            cpu_s=median(cost[1] for cost in costs),
            calls=round(median(cost[2] for cost in costs)),
        )
        for job, costs in zip(jobs, found, strict=True)
    ]


def _once(served: Served, job: Job) -> tuple[float, float, int]:
    job.prepare()
    calls, cpu, began = served.calls(), _children_cpu_s(), time.perf_counter()
    output = job.run()
    seconds = time.perf_counter() - began
    if not job.is_done(output):
        raise RuntimeError(f"{job.name} has not done its job: {output[-3000:]}")
    return seconds, _children_cpu_s() - cpu, served.calls() - calls


def _children_cpu_s() -> float:
    usage = getrusage(RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def row(ours: Cost, other: Cost) -> dict[str, Any]:
    """Return two costs and their ratio as a row of a table."""
    return {
        "qlop": ours.name,
        "seconds": ours.seconds,
        "cpu_s": ours.cpu_s,
        "calls": ours.calls,
        "other": other.name,
        "its_seconds": other.seconds,
        "its_cpu_s": other.cpu_s,
        "its_calls": other.calls,
        "ratio": ours.seconds / other.seconds,
    }
