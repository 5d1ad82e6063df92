"""Compare this checkout with another one in one run: everyday commands, and the idle cycle.

Both use the libraries of this checkout. Each has its own cluster and its own daemon.
"""

import compileall
import json
import os
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from typing import Any

from bench import daemon, serve, turns
from bench.turns import Job, Programs

GUESTS, ROUNDS, IDLE_ROUNDS = 300, 25, 5
SETTLE_S, WATCH_S = 60, 180


def measure(other: Path) -> list[dict[str, Any]]:
    """Return the seconds of both checkouts, and their ratio."""
    if not (other / "qlop" / "__init__.py").is_file():
        raise SystemExit(
            f"{other} is no checkout of qlop. To make one: git worktree add DIR COMMIT"
        )
    compileall.compile_dir(other / "qlop", quiet=1)
    roots = (turns.ROOT, other.resolve())
    with ExitStack() as stack:
        sites = [(Programs(stack.enter_context(serve.vms(GUESTS))), using(one)) for one in roots]
        for programs, variables in sites:
            out = programs.served.directory / "desired-state"
            programs.qlop("import", "--all", "--out", out, **variables)
            programs.qlop("adopt", "--all", **variables)
        rows = [_command(sites, "plan without a daemon", "nothing to do")]
        for programs, variables in sites:
            stack.enter_context(daemon.running(programs.served, GUESTS, variables))
            daemon.await_ready(programs.served, GUESTS)
        rows.append(_command(sites, "plan beside a daemon", "nothing to do"))
        rows.append(_command(sites, "status", str(GUESTS)))
    cycles = [[_idle_cpu_s(root) for root in roots] for _ in range(IDLE_ROUNDS)]
    return [*rows, row("CPU of an idle cycle", *map(median, zip(*cycles, strict=True)))]


def idle(other: Path, guests: int) -> list[dict[str, Any]]:
    """Return the CPU of an idle cycle, and that of two idle daemons that run at the same time."""
    roots = (turns.ROOT, other.resolve())
    # The daemons look for problems in each cycle. With this delay, they send none.
    notifying = {"QLOP_NOTIFY_URLS": "json://127.0.0.1:1", "QLOP_NOTIFY_DELAY": "1h"}
    with ExitStack() as stack:
        pids = []
        for root in roots:
            served = stack.enter_context(serve.serving(guests))
            daemon.write_manifests(served.directory / "desired-state", guests)
            pids += [
                stack.enter_context(daemon.running(served, guests, using(root) | notifying)).pid
            ]
            daemon.await_ready(served, guests)
        time.sleep(SETTLE_S)
        before = [*map(cpu_s, pids)]
        time.sleep(WATCH_S)
        used = [(cpu_s(pid) - at) * 60 / WATCH_S for pid, at in zip(pids, before, strict=True)]
    cycles = [[_idle_cpu_s(root, guests) for root in roots] for _ in range(3)]
    return [
        row("CPU of an idle cycle", *map(median, zip(*cycles, strict=True))),
        row("CPU of an idle daemon in a minute", *used),
    ]


def cpu_s(pid: int) -> float:
    """Return the CPU seconds that a process has used."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def using(root: Path) -> dict[str, str]:
    """Return the variables with which Python runs the qlop of a checkout."""
    return {"PYTHONPATH": str(root), "PYTHONSAFEPATH": "1"}


def _command(sites: list[tuple[Programs, dict[str, str]]], name: str, text: str) -> dict[str, Any]:
    def job(programs: Programs, variables: dict[str, str]) -> Job:
        return Job(
            name=name,
            run=lambda: programs.qlop(name.partition(" ")[0], **variables),
            is_done=lambda said: text in said,
        )

    ours, theirs = turns.in_turns(sites[0][0].served, ROUNDS, *(job(*site) for site in sites))
    return row(name, ours.seconds, theirs.seconds)


def _idle_cpu_s(root: Path, guests: int = GUESTS) -> float:
    command, variables = [sys.executable, "-m", "bench", "idle", str(guests)], using(root)
    output = subprocess.check_output(command, env=os.environ | variables)  # noqa: S603 - ours
    return float(json.loads(output.splitlines()[-1])["cycle_cpu_s"])


def row(name: str, ours: float, theirs: float) -> dict[str, Any]:
    """Return the figures of one job."""
    return {"job": name, "seconds": ours, "its_seconds": theirs, "ratio": ours / theirs}
