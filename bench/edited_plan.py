"""Measure ``qlop plan`` beside a daemon after an edit of one file, against proxctl.

Each round writes a new value, so no plan was asked for before.
"""

import itertools
import re
import shutil
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

from bench import commands, daemon, serve, turns, worlds
from bench.turns import Job, Programs

WANTED = 0.6
TYPING_S = 2.0
"""The time from saving a file to the command. The daemon notices an edit of its own files."""
_NEEDS_APPROVAL = "memory: {}GiB"
_CAUSES_ACTION = "tags: [edit{}]"


def measure(guests: int = 300, rounds: int = 9) -> list[dict[str, Any]]:
    """Return a row for each place and kind of edit, with the highest ratio that is wanted."""
    with serve.vms(guests) as served:
        programs = Programs(served)
        commands.import_jobs(programs, guests)[0].run()
        commands.adopt(programs)
        own = served.directory / "desired-state"
        clone = shutil.copytree(own, served.directory / "clone")
        approval = _edited(programs, "other directory, an approval", clone, _NEEDS_APPROVAL)
        jobs = [
            (rounds, commands.plan(programs, "no edit")),
            (1, replace(approval, name="other directory, first plan")),
            (rounds, approval),
            (rounds, _edited(programs, "other directory, an action", clone, _CAUSES_ACTION)),
            (rounds, _edited(programs, "own directory", own, _NEEDS_APPROVAL, TYPING_S)),
            (rounds, _edited(programs, "own directory, at once", own, _NEEDS_APPROVAL)),
        ]
        # Work that the daemon has left must not slow proxctl down.
        dry_run = replace(commands.dry_run(programs, guests), prepare=lambda: time.sleep(0.5))
        with daemon.running(served, guests, {}):
            daemon.await_ready(served, guests)
            return [
                {**turns.row(*turns.in_turns(served, count, job, dry_run)), "wanted": WANTED}
                for count, job in jobs
            ]


def _edited(programs: Programs, name: str, root: Path, line: str, pause_s: float = 0) -> Job:
    """Return the job of planning ``root``, in which one VM has just got another ``line``."""
    file = next(root.rglob(f"vm-{worlds.FIRST_VMID}.yaml"))
    text, numbers, key = file.read_text(), itertools.count(3), line.partition(":")[0]

    def edit() -> None:
        file.write_text(re.sub(f"{key}: .*", line.format(next(numbers)), text))
        time.sleep(pause_s)

    return Job(
        name=name,
        prepare=edit,
        run=lambda: programs.qlop("plan", root),
        is_done=lambda said: key in said and "that the daemon read" in said,
    )
