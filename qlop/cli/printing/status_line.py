"""Show on a terminal what a slow command does, in one line that disappears at the end."""

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from qlop.cycle.observer.observer import Observer
from qlop.reporting import tty

DELAY_S = 3.0
"""A command that ends sooner shows nothing."""
REFRESH_S = 0.25
_CLEAR = "\r\x1b[K"


@contextmanager
def showing(text: Callable[[], str]) -> Iterator[None]:
    """Show ``text`` while the context lasts. A thread does it, because the work does not pause."""
    stream, ended = sys.stderr, threading.Event()
    if not tty.is_terminal(stream):
        yield
        return

    def show() -> None:
        if ended.wait(DELAY_S):
            return
        turn = 0
        while not ended.wait(REFRESH_S):
            turn += 1
            stream.write(f"{_CLEAR}{text()} {'.' * (turn % 4)}\r")
            stream.flush()
        stream.write(_CLEAR)
        stream.flush()

    thread = threading.Thread(target=show, name="status line", daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def reading_text(observer: Observer) -> str:
    """Return how far a command is that reads the manifests and all guests."""
    cache = observer.cache.guests
    listed, read = len(cache.guests), len(cache.read_at)
    if not listed:
        return "reading the manifests and the list of guests"
    return f"reading guests: {read}/{listed}" if read < listed else f"checking {listed} guests"
