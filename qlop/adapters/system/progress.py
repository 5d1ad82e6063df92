"""Let work say that it goes on, or that it waits for a good reason.

``adapters/hangs.py`` finds the work that does neither. Outside a daemon, nothing is noted.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Iterator
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, Final, Literal, TypeVar

from typing_extensions import override

T = TypeVar("T")

SLOW_S: Final = 0.25
"""A quicker answer explains no delay. An endless loop of requests gets such answers."""


@dataclass(slots=True, eq=False)
class Progress:
    """The progress of one task. The tasks that it starts can only explain its delay."""

    task: asyncio.Task[Any] | None = field(default_factory=asyncio.current_task)
    stuck_s: float = 0.0
    is_resting: bool = False
    waits: list[float] = field(default_factory=list)
    """When each open wait for another system has begun."""

    def let_pass(self, seconds: float) -> None:
        """Count time as stuck, unless a wait explains it."""
        now_s = asyncio.get_running_loop().time()
        if not self.is_resting and all(now_s - began_s < SLOW_S for began_s in self.waits):
            self.stuck_s += seconds


CURRENT: Final[ContextVar[Progress | None]] = ContextVar("progress", default=None)


def made() -> None:
    """Say that a piece of work is done."""
    progress = CURRENT.get()
    if progress is not None and progress.task is asyncio.current_task():
        progress.stuck_s = 0.0


async def rest(awaited: Awaitable[T]) -> T:
    """Wait for more work, or for a job that may take any time."""
    progress = CURRENT.get()
    if progress is None or progress.task is not asyncio.current_task():
        return await awaited
    progress.stuck_s, progress.is_resting = 0.0, True
    try:
        return await awaited
    finally:
        progress.is_resting = False


@contextmanager
def waiting() -> Iterator[None]:
    """Wait for another system or process. The block needs a time limit of its own."""
    progress = CURRENT.get()
    waits = progress.waits if progress is not None else []
    began_s = asyncio.get_running_loop().time()
    waits.append(began_s)
    try:
        yield
    finally:
        waits.remove(began_s)


@asynccontextmanager
async def within(seconds: float) -> AsyncIterator[None]:
    """Wait for another system or process, and raise ``TimeoutError`` after this time."""
    with waiting():
        async with asyncio.timeout(seconds):
            yield


class Turns(asyncio.Semaphore):
    """A semaphore whose queue is no hang. Only a task that has its turn can be stuck."""

    @override
    async def acquire(self) -> Literal[True]:
        with waiting():
            return await super().acquire()
