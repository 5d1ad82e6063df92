"""Measure ``qlop plan`` beside a daemon after an edit of one file, against proxctl.

Each round writes a new value, so no plan was asked for before. Each round of the first plan has
a new daemon.
"""

import copy
import itertools
import re
import shutil
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

from bench import commands, daemon, serve, turns, worlds
from bench.turns import Job, Programs

WANTED = 1.5
TYPING_S = 2.0
"""The time from saving a file to the command. The daemon notices an edit of its own files."""
SPREAD_S = 10.0
"""The first plans are spread over this time. A new daemon is busy about once in it."""
_NEEDS_APPROVAL = "memory: {}GiB"
_CAUSES_ACTION = "tags: [edit{}]"
_BY_THE_DAEMON = "that the daemon read"


def measure(guests: int = 300, rounds: int = 9) -> list[dict[str, Any]]:
    """Return a row for each place and kind of edit, with the highest ratio that is wanted."""
    with serve.vms(guests) as served, ExitStack() as running:
        programs = Programs(served)
        commands.import_jobs(programs, guests)[0].run()
        commands.adopt(programs)
        own = served.directory / "desired-state"
        clone = shutil.copytree(own, served.directory / "clone")
        # After a fixed pause, every first plan would meet the daemon's own work, or none would.
        pauses_s = itertools.count(0, SPREAD_S / rounds)

        def restart_daemon() -> None:
            running.close()
            running.enter_context(daemon.running(served, guests, {}))
            daemon.await_ready(served, guests)
            time.sleep(next(pauses_s))

        approval = _edited(programs, "clone, a later plan", clone, _NEEDS_APPROVAL)
        own_edit = _edited(programs, "own directory", own, _NEEDS_APPROVAL, TYPING_S)
        jobs = [
            _after(restart_daemon, approval, "clone, first plan"),
            _after(lambda: _plan_typo(programs, clone), approval, "clone, after a typo"),
            approval,
            _edited(programs, "clone, an action", clone, _CAUSES_ACTION),
            commands.plan(programs, "no edit"),
            own_edit,
            _edited(programs, "own directory, at once", own, _NEEDS_APPROVAL),
            _after(own_edit.prepare, approval, "clone, after a new revision"),
        ]
        # Work that the daemon has left must not slow proxctl down.
        dry_run = replace(commands.dry_run(programs, guests), prepare=lambda: time.sleep(0.5))
        rows = []
        for job in jobs:
            ours, other = turns.in_turns(served, rounds, job, dry_run)
            rows.append({**turns.row(ours, other), "wanted": WANTED})
        return rows


def _after(event: Callable[[], object], job: Job, name: str) -> Job:
    """Return ``job`` with an ``event`` before each of its rounds. The event is not measured."""

    def prepare() -> None:
        event()
        job.prepare()

    return replace(job, name=name, prepare=prepare)


def _plan_typo(programs: Programs, root: Path) -> None:
    """Let the daemon refuse a plan of ``root``. The next edit corrects the file."""
    file = _edited_file(root)
    file.write_text(file.read_text().replace("memory:", "memroy:"))
    failing = copy.copy(programs)
    failing.exit_codes = {1}
    said = failing.qlop("plan", root)
    if "memroy" not in said or _BY_THE_DAEMON not in said:
        raise RuntimeError(f"the daemon has not reported the typo: {said[-3000:]}")


def _edited_file(root: Path) -> Path:
    return next(root.rglob(f"vm-{worlds.FIRST_VMID}.yaml"))


def _edited(programs: Programs, name: str, root: Path, line: str, pause_s: float = 0) -> Job:
    """Return the job of planning ``root``, in which one VM has just got another ``line``."""
    file = _edited_file(root)
    text = file.read_text()
    numbers = itertools.count(3)
    key = line.partition(":")[0]

    def edit() -> None:
        file.write_text(re.sub(f"{key}: .*", line.format(next(numbers)), text))
        time.sleep(pause_s)

    return Job(
        name=name,
        prepare=edit,
        run=lambda: programs.qlop("plan", root),
        is_done=lambda said: key in said and _BY_THE_DAEMON in said,
    )
