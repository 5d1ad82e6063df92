"""Play stories from the command line, and accept their transcripts.

Without options, the differences to the accepted transcripts are shown.
"""

# ruff: noqa: T201 - a command line prints

import argparse
import difflib
import os
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace

from tests.scenarios import sentences, stage, story


def main() -> int:
    """Play the stories, and return the exit status."""
    parser = argparse.ArgumentParser(prog="scripts/stories", description=__doc__)
    parser.add_argument("names", nargs="*", help="stories (default: all)")
    parser.add_argument(
        "--accept", action="store_true", help="save the new transcripts and sentences"
    )
    parser.add_argument("--show", action="store_true", help="print the stories with qlop's words")
    parser.add_argument("--times", action="store_true", help="print the duration of each story")
    chosen = parser.parse_args()
    names, said, failures = chosen.names or story.names(), {}, 0
    with ProcessPoolExecutor(min(len(names), os.cpu_count() or 1)) as pool:
        for name, (played, took) in zip(names, pool.map(_play, names), strict=True):
            if chosen.times:
                print(f"{took:6.2f} s  {name}")
            failures += not _report(name, played, chosen)
            said |= {} if played.broken else {name: played.sentences}
    if reworded := sentences.difference(said):
        print(f"== {sentences.FILE.name}\n{reworded}")
    if chosen.accept:
        sentences.accept(said)
    print(f"{failures} of {len(names)} stories differ or break a rule")
    return 1 if failures or (reworded and not chosen.accept) else 0


def difference(name: str, transcript: str) -> str:
    """Return the difference to the accepted transcript, or an empty string."""
    path = story.HERE / name / "transcript.expect"
    accepted = path.read_text() if path.exists() else ""
    return "".join(
        difflib.unified_diff(
            accepted.splitlines(keepends=True),
            transcript.splitlines(keepends=True),
            "accepted",
            "now",
        )
    )


def _play(name: str) -> tuple[stage.Played, float]:
    """Return the texts of a story, and its duration in seconds."""
    began = time.perf_counter()
    try:
        played = replace(stage.play(story.read(name)), last=None, world=None)
    except (AssertionError, ValueError) as error:
        played = stage.Played(transcript="", broken=(f"error in the story: {error}",))
    return played, time.perf_counter() - began


def _report(name: str, played: stage.Played, chosen: argparse.Namespace) -> bool:
    differs = played.behaviour and difference(name, played.behaviour)
    if chosen.show:
        print(f"== {name}\n{played.transcript}")
    elif differs and not chosen.accept:
        print(f"== {name}\n{differs}")
    for broken in dict.fromkeys(played.broken):
        print(f"!! {name}: {broken}", file=sys.stderr)
    accepted = story.HERE / name / "transcript.expect"
    if chosen.accept and not played.broken:
        accepted.write_text(played.behaviour)
        differs = ""
    if not accepted.exists():
        print(f"{name} has no transcript yet. To save it: scripts/stories {name} --accept")
    return not differs and not played.broken


if __name__ == "__main__":
    sys.exit(main())
