"""Check the law of data on many different sequences, and print each one that breaks it.

A service with a persistent disk gets three to eight random steps. Then a person follows the printed
remedies. With ``--endings 5``, five sequences differ only in their last step.
Sequences with the same beginning play it once: the process forks where they part.
"""

import argparse
import asyncio
import gc
import itertools
import os
import random
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace
from tempfile import TemporaryFile
from typing import NamedTuple, TextIO

import structlog

from tests.laws.data_safety.test_data import BEGINNING, KINDS, LIKELY_EVENTS, play
from tests.laws.data_safety.test_line import Step
from tests.laws.support.data_manifest import Manifest, desired_of
from tests.laws.support.data_site import DataSite
from tests.virtual_time import VirtualTimeLoop

PASSED = "passed"


class Case(NamedTuple):
    manifest: Manifest
    has_jobs: bool
    steps: tuple[Step, ...]

    def __str__(self) -> str:
        events = " ".join(f"{name}:{kill}" if kill else name for name, kill in self.steps)
        return f'play({self.manifest}, steps_of("{events}"), has_jobs={self.has_jobs})'


def cases(seed: int, endings: int) -> Iterator[Case]:
    """Yield different sequences of three to eight steps. ``endings`` differ only in the last one."""
    draw, seen = random.Random(seed), set()

    def step() -> Step:
        return draw.choice(LIKELY_EVENTS), draw.choice([None, None, draw.randint(1, 22)])

    while True:
        manifest = Manifest(
            kind=draw.choice(KINDS), has_vmid=draw.random() < 1 / 3, keep=draw.randint(1, 2)
        )
        has_jobs, first = draw.random() < 1 / 2, [step() for _ in range(draw.randint(2, 7))]
        for case in [Case(manifest, has_jobs, (*first, step())) for _ in range(endings)]:
            if case not in seen:
                seen.add(case)
                yield case


def results(group: Sequence[Case]) -> list[str]:
    """Return a line for each of these sequences, which all begin with the same site."""
    manifest, has_jobs, _ = group[0]
    # Fill the caches, which a forked process would fill again and lose.
    play(manifest, [("swap", None), ("lose-site", None)], has_jobs=has_jobs)
    for is_new, is_saved in itertools.product([True, False], repeat=2):
        desired_of(replace(manifest, is_new_source=is_new, is_saved=is_saved))
    gc.collect()
    gc.disable()  # A collection would copy the memory of a forked process.
    with (
        TemporaryFile("a+", buffering=1) as report,
        structlog.testing.capture_logs(),
        asyncio.Runner(loop_factory=VirtualTimeLoop) as runner,
    ):
        site = DataSite(manifest, has_jobs=has_jobs)
        for step in BEGINNING:
            runner.run(site.step(*step))
        _continue(runner, site, group, 0, report)
        report.seek(0)
        return report.read().splitlines()


def _continue(
    runner: asyncio.Runner, site: DataSite, group: Sequence[Case], done: int, report: TextIO
) -> None:
    """Play the rest of sequences whose first ``done`` steps have led to ``site``."""
    branches = defaultdict(list)
    for case in group:
        branches[case.steps[done] if done < len(case.steps) else None].append(case)

    def follow(step: Step | None) -> None:
        try:
            runner.run(site.end() if step is None else site.step(*step))
        except Exception as error:  # noqa: BLE001 - any error is a result
            report.writelines(f"{case}: {error!r}\n" for case in branches[step])
            return
        if step is None:
            report.write(f"{PASSED}\n")
        else:
            _continue(runner, site, branches[step], done + 1, report)

    *others, last = branches
    for step in others:
        if child := os.fork():
            os.waitpid(child, 0)
            continue
        try:
            follow(step)
        finally:
            os._exit(0)
    follow(last)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sequences", type=int, default=20_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--endings", type=int, default=1, help="last steps for each beginning")
    parser.add_argument("--workers", type=int, default=os.cpu_count())
    given = parser.parse_args()
    groups, counts = defaultdict(list), Counter()
    for case in itertools.islice(cases(given.seed, given.endings), given.sequences):
        groups[case.manifest, case.has_jobs].append(case)
    with ProcessPoolExecutor(given.workers) as pool:
        for lines in pool.map(results, groups.values()):
            counts.update(line == PASSED for line in lines)
            sys.stdout.writelines(f"{line}\n" for line in lines if line != PASSED)
            sys.stdout.write(f"{counts[True]} passed, {counts[False]} failed\n")
            sys.stdout.flush()
    return int(counts[True] != given.sequences)


if __name__ == "__main__":
    sys.exit(main())
