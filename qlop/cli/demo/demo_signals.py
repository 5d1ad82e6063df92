"""Treat SIGTERM and SIGHUP like Ctrl-C, so that the demo stops its daemon and its cluster."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

_LIKE_CTRL_C: Final = (signal.SIGTERM, signal.SIGHUP)
"""A closed terminal sends SIGHUP."""


def install() -> None:
    """Let the signals raise ``KeyboardInterrupt``."""
    for number in _LIKE_CTRL_C:
        signal.signal(number, signal.default_int_handler)


@contextmanager
def delayed() -> Iterator[None]:
    """Handle signals only after the block.

    If a signal interrupts the start of a process, the demo never gets its id, and can't stop it.
    """
    received: list[int] = []
    handlers = {
        number: signal.signal(number, lambda number, _: received.append(number))
        for number in (signal.SIGINT, *_LIKE_CTRL_C)
    }
    try:
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
        for one in received:
            signal.raise_signal(one)
