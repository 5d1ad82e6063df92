"""Try many sequences of edits, or replay one. Failures are grouped, and each group is shortened."""

import argparse
import gc
import re
import sys
import time
from collections import Counter
from random import Random

import structlog

from tests.laws.edits import drawing, sequences
from tests.laws.edits.cluster import SITES
from tests.laws.edits.site import ORACLES
from tests.laws.edits.table import ROWS


def _say(text: object) -> None:
    print(text, flush=True)  # noqa: T201


def _replay(sequence: str, oracles: list[str]) -> bool:
    outcome = sequences.play(sequence, oracles)
    _say("\n".join(outcome.site.log))
    _say(outcome.fault or "All oracles agree.")
    return outcome.fault is None


def _explore(count: int, seed: int, oracles: list[str], site: str, *, shortens: bool) -> bool:
    reached, groups, spent_s = Counter[str](), Counter[str](), 0.0
    unset = {row.key for rows in ROWS.values() for row in rows}
    for number in range(count):
        began_s = time.process_time()
        sequence = sequences.on_site(drawing.sequence(Random(f"{seed}/{number}")), site)
        outcome = sequences.play(sequence, oracles)
        spent_s += time.process_time() - began_s
        reached += outcome.site.reached
        unset -= {re.sub(r"\.\d+\.", ".*.", key) for key in re.findall(r"set (\S+)", sequence)}
        if (fault := outcome.fault) is not None:
            groups[fault.group] += 1
            if groups[fault.group] == 1:
                sequence = sequences.shortest(sequence, fault, oracles) if shortens else sequence
                _say(f"#{number} {sequences.report(sequence, fault)}")
    _say("Reached: " + ", ".join(f"{what} {times}" for what, times in sorted(reached.items())))
    _say(f"Keys that were never set: {', '.join(sorted(unset)) or 'none'}")
    for group, times in groups.most_common():
        _say(f"{times:5} {group}")
    _say(
        f"{groups.total()} of {count} sequences failed. Each took {spent_s / count:.2f} s of CPU."
    )
    return not groups


def main() -> bool:
    parser = argparse.ArgumentParser(prog="python -m tests.laws.edits", description=__doc__)
    parser.add_argument("--sequences", type=int, default=2000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--site", choices=SITES, default="", help="default: one node with a NAS")
    parser.add_argument("--whole", action="store_true", help="do not shorten failures")
    parser.add_argument("--replay", metavar="SEQUENCE", help="show the calls and verdicts of one")
    parser.add_argument(
        "--oracles", nargs="+", choices=ORACLES, default=ORACLES, help="progress is always on"
    )
    given = parser.parse_args()
    gc.freeze()
    gc.set_threshold(50_000, 20, 20)
    with structlog.testing.capture_logs():
        if given.replay:
            return _replay(sequences.on_site(given.replay, given.site), given.oracles)
        return _explore(
            given.sequences, given.seed, given.oracles, given.site, shortens=not given.whole
        )


if __name__ == "__main__":
    sys.exit(not main())
