"""Find out whether there is a terminal. It decides only about questions, and the look of the output.

The thin client imports this module, so it imports almost nothing.
"""

import sys
from typing import TextIO


def is_terminal(stream: TextIO | None) -> bool:
    """Return whether a stream is a terminal. A stream that was closed at the start is None."""
    return stream is not None and stream.isatty()


def can_ask() -> bool:
    """Return whether a person can type an answer."""
    return is_terminal(sys.stdin)


def can_offer() -> bool:
    """Return whether that person also sees standard output. If not, an offer is left out."""
    return can_ask() and is_terminal(sys.stdout)
