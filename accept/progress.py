"""Show the progress of a run."""

import contextlib
import sys


def say(text: str) -> None:
    """Print a line. A closed terminal must not prevent the clean-up."""
    with contextlib.suppress(OSError):
        print(text, file=sys.stderr, flush=True)
