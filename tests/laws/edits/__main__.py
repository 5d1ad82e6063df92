"""Try many sequences of edits, or replay one. Failures are grouped, and each group is shortened."""

import argparse
import gc
import re
import sys
import time
from collections import Counter
from collections.abc import Collection
from random import Random
from types import ModuleType

import structlog

from tests.laws.edits import drawing, sequences
from tests.laws.edits.cluster import SITES
from tests.laws.edits.gui import sequences as gui
from tests.laws.edits.site import ORACLES
from tests.laws.edits.table import ROWS
from tests.laws.edits.wide import sequences as wide


def _say(text: object) -> None:
    print(text, flush=True)  # noqa: T201


def _replay(world: ModuleType, sequence: str, oracles: Collection[str]) -> bool:
    outcome = world.play(sequence, oracles)
    _say("\n".join(outcome.site.log))
    _say(outcome.fault or "All oracles agree.")
    return outcome.fault is None


def _explore(
    world: ModuleType, drawn: list[str], oracles: Collection[str], *, shortens: bool
) -> bool:
    reached, groups, spent_s = Counter[str](), Counter[str](), 0.0
    for number, sequence in enumerate(drawn):
        began_s = time.process_time()
        outcome = world.play(sequence, oracles)
        spent_s += time.process_time() - began_s
        reached += outcome.site.reached
        if (fault := outcome.fault) is not None:
            groups[fault.group] += 1
            if groups[fault.group] == 1:
                shown = world.shortest(sequence, fault, oracles) if shortens else sequence
                _say(f"#{number} {world.report(shown, fault)}")
    _say("Reached: " + ", ".join(f"{what} {times}" for what, times in sorted(reached.items())))
    if world is sequences:
        _say(f"Keys that were never set: {', '.join(_never_set(drawn)) or 'none'}")
    for group, times in groups.most_common():
        _say(f"{times:5} {group}")
    count = len(drawn)
    _say(
        f"{groups.total()} of {count} sequences failed. Each took {spent_s / count:.2f} s of CPU."
    )
    return not groups


def _never_set(drawn: list[str]) -> list[str]:
    found = {re.sub(r"\.\d+\.", ".*.", key) for key in re.findall(r"set (\S+)", " ".join(drawn))}
    return sorted({row.key for rows in ROWS.values() for row in rows} - found)


def main() -> bool:
    parser = argparse.ArgumentParser(prog="python -m tests.laws.edits", description=__doc__)
    parser.add_argument("--sequences", type=int, default=2000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--site", choices=SITES, default="", help="default: one node with a NAS")
    parser.add_argument("--whole", action="store_true", help="do not shorten failures")
    parser.add_argument("--replay", metavar="SEQUENCE", help="show the calls and verdicts of one")
    parser.add_argument(
        "--world",
        choices=("service", "cluster", "gui"),
        default="service",
        help="edits of one service (default), stops and failures on three nodes,"
        " or commits and edits in PVE with byHand: keep",
    )
    parser.add_argument(
        "--oracles",
        nargs="+",
        choices=sorted({*ORACLES, *wide.ORACLES, *gui.ORACLES}),
        help="progress is always on",
    )
    given = parser.parse_args()
    world = {"service": sequences, "cluster": wide, "gui": gui}[given.world]
    draw = drawing.sequence if world is sequences else world.draw
    oracles = given.oracles or world.ORACLES
    if {*oracles} - {*world.ORACLES}:
        parser.error(f"the oracles of this world are: {', '.join(world.ORACLES)}")
    if world is not sequences and given.site:
        parser.error("--site requires --world service")
    gc.freeze()
    gc.set_threshold(50_000, 20, 20)
    with structlog.testing.capture_logs():
        if given.replay:
            return _replay(world, sequences.on_site(given.replay, given.site), oracles)
        randoms = (Random(f"{given.seed}/{number}") for number in range(given.sequences))
        drawn = [sequences.on_site(draw(one), given.site) for one in randoms]
        return _explore(world, drawn, oracles, shortens=not given.whole)


if __name__ == "__main__":
    sys.exit(not main())
