"""Write text to standard output or standard error. This module imports almost nothing."""

import os
from typing import IO, TextIO

from qlop.reporting import tty


def is_colored(stream: TextIO) -> bool:
    """Return whether ``stream`` shows colors. See no-color.org and force-color.org."""
    if os.environ.get("NO_COLOR") or os.environ.get("TERM") in {"dumb", "unknown"}:
        return False
    return bool(os.environ.get("FORCE_COLOR")) or tty.is_terminal(stream)


def fitted(stream: IO[str], text: str) -> str:
    """Return text whose words a terminal does not break. Pipes and files get whole lines."""
    try:
        width = os.get_terminal_size(stream.fileno()).columns
    except OSError:
        return text
    if not width or all(len(row) <= width for row in text.splitlines()):
        return text
    from qlop.model.text import wrap

    return wrap.fitted(text, width)


def write(stream: TextIO, text: str) -> None:
    """Write text at once. If the reader has ended, as ``head`` does, end without a message."""
    try:
        stream.write(text)
        stream.flush()
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())  # Python flushes at its end.
        raise SystemExit(1) from None
