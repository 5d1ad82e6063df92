"""Break the simulator's rules one by one, and check that a recording or a story fails.

``python -m tests.pvesim.broken_rules.mutants`` breaks each rule of ``mutant_table`` in a separate process,
plays its ``catcher``, and prints a table with what has failed. A rule is broken by replacing a
piece of a module's source text while it is imported. No file changes. ``python -m
tests.pvesim.broken_rules.mutants NAME…`` does this for some rules. With ``--all``, everything is played for
each rule, to find a catcher for a new one.
"""

import argparse
import json
import os
import sys
from collections.abc import Sequence

from tests import breaking
from tests.breaking import Break
from tests.pvesim.broken_rules.mutant_table import MUTANTS, Mutant


def as_break(mutant: Mutant) -> Break:
    """Return the change to the module's source text."""
    return Break(module=f"pvesim.{mutant.module}", rule=mutant.rule, instead=mutant.instead)


Differences = dict[str, list[str]]
"""Differences to what was recorded or accepted, by catcher."""


def play(mutant: Mutant | None, catchers: Sequence[str]) -> Differences:
    """Play ``catchers`` in a separate process. If a mutant is given, its rule is broken."""
    read, write = os.pipe()
    child = os.fork()
    if child == 0:
        os.close(read)
        try:
            if mutant is not None:
                breaking.install([as_break(mutant)])
            found = {name: _differences(name) for name in catchers}
        except BaseException as error:  # noqa: BLE001 - a rule that breaks everything is noticed
            found = {catchers[0]: [f"{type(error).__name__}: {error}"]}
        with os.fdopen(write, "w") as out:
            json.dump(found, out)
        os._exit(0)
    os.close(write)
    with os.fdopen(read) as text:
        result: Differences = json.load(text)
    os.waitpid(child, 0)
    return result


def _differences(catcher: str) -> list[str]:
    kind, _, name = catcher.partition(": ")
    if kind == "story":
        return _story_differences(name)
    # Imported here, after the rule was broken.
    from tests.contract import https, inprocess, report

    carrier = https.OverHttps if kind == "https" else inprocess.InProcess
    played = report.play_all(carrier, [name or catcher])
    return [line.partition("\n")[0] for line in played.differences]


def _story_differences(name: str) -> list[str]:
    from tests.scenarios import stage, stories, story

    played = stage.play(story.read(name))
    differs = stories.difference(name, played.transcript)
    return [*played.broken, *(line for line in differs.splitlines()[3:] if line[0] in "+-")]


def caught_by(mutant: Mutant, before: Differences, catchers: Sequence[str] = ()) -> str:
    """Return the first difference that only the broken rule causes. Empty: there is none."""
    for catcher, lines in play(mutant, catchers or [mutant.catcher]).items():
        for line in lines:
            if line not in before.get(catcher, ()):
                return f"{catcher}: {line}"
    return ""


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(prog="python -m tests.pvesim.broken_rules.mutants")
    parser.add_argument("names", nargs="*")
    parser.add_argument("--all", action="store_true", help="play everything for each")
    options = parser.parse_args()
    mutants = [one for one in MUTANTS if not options.names or one.name in options.names]
    catchers = sorted({mutant.catcher for mutant in MUTANTS}) if options.all else ()
    before = play(None, catchers or sorted({mutant.catcher for mutant in mutants}))
    missed = 0
    for mutant in mutants:
        caught = caught_by(mutant, before, catchers)
        missed += not caught
        sys.stdout.write(f"{mutant.name:<56} {caught or 'NOT CAUGHT'}\n")
        sys.stdout.flush()
    sys.stdout.write(f"{len(mutants) - missed} of {len(mutants)} broken rules are noticed\n")
    raise SystemExit(bool(missed))


if __name__ == "__main__":
    main()
