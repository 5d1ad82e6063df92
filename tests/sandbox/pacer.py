"""Let hours pass in seconds for real processes.

Their clock moves only while all their threads wait. So work takes no time, and a busy machine
causes no timeout. Each wait ends at a whole tick, and the waiting threads wake one after the other.
"""

import asyncio
import contextlib
import os
import select
import selectors
import socket
import threading
import time
from collections.abc import Callable
from pathlib import Path

from tests.sandbox.clock import BEGIN
from tests.sandbox.startup import sandbox_patches
from tests.sandbox.startup.paced_clock import SECONDS, PacedClock

_LOOK_FIRST_S, _LOOK_MAX_S = 0.0005, 0.02


class Pacer(selectors.EpollSelector):
    """Moves the clock while ``loop`` runs. New processes get this clock with ``environment``.

    ``when_idle`` is called before each tick. If it returns true, the pacer looks again first.
    """

    def __init__(self, directory: Path) -> None:
        super().__init__()
        path = directory / "clock"
        path.write_bytes(bytes(2 * SECONDS.size))
        self.clock = PacedClock(str(path))
        self.clock.set(BEGIN.timestamp())
        self.environment = {
            sandbox_patches.PACED: str(path),
            sandbox_patches.OFFSET: "0",
            sandbox_patches.NETWORK: sandbox_patches.network_of(),
            "PYTHONPATH": str(Path(sandbox_patches.__file__).parent),
        }
        self.tick_s = 1.0
        self.when_idle: Callable[[], bool] = lambda: False
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self._socket.bind(self.clock.address)
        self._sleepers: dict[bytes, float] = {}
        self._threads = _Threads()
        self.loop = asyncio.SelectorEventLoop(self)
        self.loop.time = self.clock.monotonic

    def close(self) -> None:
        self._socket.close()
        super().close()

    def select(self, timeout=None):
        end = self.clock.monotonic() + (float("inf") if timeout is None else timeout)
        pause_s, inputs = 0.0, [self, self._socket]
        while self.clock.monotonic() < end:
            ready = select.select(inputs, [], [], pause_s)[0]
            if self in ready:
                break
            if ready:
                message, sleeper = self._socket.recvfrom(SECONDS.size)
                (self._sleepers[sleeper],) = SECONDS.unpack(message)
                pause_s = _LOOK_FIRST_S
            elif (
                not pause_s or not self._threads.all_wait() or select.select(inputs, [], [], 0)[0]
            ):
                pause_s = min(2 * pause_s + _LOOK_FIRST_S, _LOOK_MAX_S)
            elif self._wake_one():
                pause_s = _LOOK_MAX_S
            elif not self.when_idle():
                self.clock.skip(self.tick_s)
        return super().select(0)

    def _wake_one(self) -> bool:
        first = min(self._sleepers, key=self._sleepers.get, default=None)
        if first is None or self._sleepers[first] > self.clock.monotonic():
            return False
        del self._sleepers[first]
        with contextlib.suppress(ConnectionRefusedError, BlockingIOError):  # It has ended.
            self._socket.sendto(b"!", first)
        return True


class _Threads:
    """The threads and descendants that this process gets from now on."""

    def __init__(self) -> None:
        while True:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # A thread has ended.
                threads, children = _members(os.getpid())
                break
            _read(os.getpid(), "children")  # Fails if the kernel has no such files.
        self._older = {*threads, *children, threading.get_native_id()}
        self._known: dict[int, tuple[int, list[int], list[int]]] = {}
        self._last_busy = 0

    def all_wait(self) -> bool:
        with contextlib.suppress(OSError):
            if self._last_busy and _is_busy(self._last_busy):
                return False
        try:
            return self._look()
        except OSError:  # A thread has just ended.
            self._known = {}
            return False

    def _look(self) -> bool:
        threads, pids = ([*{*ids} - self._older] for ids in _members(os.getpid()))
        for pid in pids:
            used = _used_ns(pid)
            if self._known.get(pid, [None])[0] != used:
                self._known[pid] = (used, *_members(pid))
            threads += self._known[pid][1]
            pids += self._known[pid][2]
        self._last_busy = next(filter(_is_busy, threads), 0)
        # A thread that has worked meanwhile may have woken one that was seen before.
        return not self._last_busy and all(_used_ns(pid) == self._known[pid][0] for pid in pids)


def _members(pid: int) -> tuple[list[int], list[int]]:
    """Return the threads and the children of a process."""
    threads = [int(name) for name in os.listdir(f"/proc/{pid}/task")]  # noqa: PTH208
    return threads, [int(child) for one in threads for child in _read(one, "children").split()]


def _used_ns(pid: int) -> int:
    return time.clock_gettime_ns(~pid << 3 | 2)  # as clock_getcpuclockid(3)


def _is_busy(thread: int) -> bool:
    return _read(thread, "stat").rpartition(b") ")[2][:1] not in b"SZ"


def _read(thread: int, name: str) -> bytes:
    descriptor = os.open(f"/proc/{thread}/task/{thread}/{name}", os.O_RDONLY)
    try:
        return os.read(descriptor, 4096)
    finally:
        os.close(descriptor)
