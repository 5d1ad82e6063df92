"""Give this Python process the clock of ``tests/sandbox/pacer.py``.

``time.sleep`` and asyncio then wait for that clock. Timeouts of sockets and locks stay real.
"""

import contextlib
import mmap
import os
import select
import selectors
import socket
import struct
import threading
import time

SECONDS = struct.Struct("d")
_ASK_AGAIN_S = 10.0
_CREEP = 0.01
"""The share of the real time that passes too, so that later events have later times."""


class PacedClock:
    """The clock in the file ``path``. The pacer listens on the socket beside it."""

    def __init__(self, path: str) -> None:
        with open(path, "r+b") as stream:  # noqa: PTH123
            self._values = memoryview(mmap.mmap(stream.fileno(), 0)).cast("d")
        self.address = f"{path}.sock"
        self._own = threading.local()

    def monotonic(self) -> float:
        return self._values[0] + _CREEP * time.clock_gettime(time.CLOCK_MONOTONIC)

    def time(self) -> float:
        return self._values[1] + self.monotonic()

    def set(self, epoch_s: float) -> None:
        self._values[1] = epoch_s - self.monotonic()

    def skip(self, seconds: float) -> None:
        self._values[0] += seconds

    def sleep(self, seconds: float, *descriptors: int) -> None:
        """Wait until the time has passed, or a descriptor is readable."""
        if not hasattr(self._own, "bell"):
            self._own.bell = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
            self._own.bell.bind("")
        bell, end = self._own.bell, self.monotonic() + seconds
        while self.monotonic() < end:
            try:
                bell.sendto(SECONDS.pack(end), self.address)
            except OSError:
                os._exit(1)  # The test has ended, so time would stand still forever.
            if {*select.select([bell, *descriptors], [], [], _ASK_AGAIN_S)[0]} - {bell}:
                return
            with contextlib.suppress(BlockingIOError):
                bell.recv(1, socket.MSG_DONTWAIT)


def install(path: str) -> PacedClock:
    clock, original = PacedClock(path), selectors.EpollSelector.select

    def paced(self, timeout=None):
        if timeout is None or timeout <= 0:
            return original(self, timeout)
        clock.sleep(timeout, self.fileno())
        return original(self, 0)

    selectors.EpollSelector.select = paced
    time.monotonic, time.sleep = clock.monotonic, clock.sleep  # noqa: TID251
    return clock
