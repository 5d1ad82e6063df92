"""Turn work that makes no progress into an error. Outside a daemon, nothing is watched.

Time is counted in rounds, so a paused machine or a set clock costs only one of them.

Time without progress is a hang, unless the code marks it. So a new task that says nothing fails in
the tests, instead of hanging in silence.

- A wait for work uses ``clock.sleep`` or ``rest``. In a cycle, these are no progress.
- A wait for another system or for a turn uses ``waiting``, ``within`` or ``Turns``.
- Many pieces of work without a pause call ``made``.
- A lasting subtask uses ``watched``, as does each action, dump and read that outlasts its cycle.

The process of a dump and the download of an image have only their own time limits.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Iterator
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from types import TracebackType
from typing import Any, Final, Literal, override

ROUND_S: Final = 10.0
PATIENCE_S: Final = 90.0
"""Waiting for work and for other systems is no part of this time."""
SLOW_S: Final = 0.25
"""A quicker answer explains no delay. An endless loop of requests gets such answers."""


class HangError(Exception):
    """Work has made no progress. The traceback shows where it waits."""


@dataclass(slots=True, eq=False, kw_only=True)
class Watch:
    """The progress of one task, for a ``bugs.Part``. Its subtasks can only explain its delay."""

    part: Any
    patience_s: float
    changes: bool
    may_rest: bool
    limit: asyncio.Timeout = field(default_factory=lambda: asyncio.timeout(None))
    task: asyncio.Task[Any] | None = field(default_factory=asyncio.current_task)
    age_s: float = 0.0
    stuck_s: float = 0.0
    is_resting: bool = False
    waits: list[float] = field(default_factory=list)
    """When each open wait for another system has begun."""
    cancelled_by: HangError | None = None

    def count_round(self) -> HangError | None:
        """Cancel overdue work. Return its error if that is forbidden, or has not helped."""
        now_s = asyncio.get_running_loop().time()
        self.age_s += ROUND_S
        if not self.is_resting and all(now_s - began_s < SLOW_S for began_s in self.waits):
            self.stuck_s += ROUND_S
        if self.task is None or self.stuck_s <= self.patience_s:
            return None
        error = HangError().with_traceback(_calls_of(self.task.get_coro()))
        if self.changes or self.cancelled_by is not None:
            return error
        self.cancelled_by = error
        self.limit.reschedule(now_s)
        return None


WATCHES: Final[ContextVar[list[Watch] | None]] = ContextVar("watches", default=None)
_current: Final[ContextVar[Watch | None]] = ContextVar("watch", default=None)


@asynccontextmanager
async def watched(
    part: object = None, *, changes: bool = False, may_rest: bool = True, extra_s: float = 0.0
) -> AsyncIterator[None]:
    """End the block with ``HangError`` if it hangs. A block that ``changes`` is only reported.

    Without ``part``, the block belongs to the part that has started its task. A cycle never
    waits for work, so it passes ``may_rest=False``: its sleeps are no progress.
    """
    watches = WATCHES.get()
    parent = _current.get()
    if part is None and parent is not None:
        part = parent.part
    if watches is None or part is None:
        yield
        return
    watch = Watch(part=part, patience_s=PATIENCE_S + extra_s, changes=changes, may_rest=may_rest)
    watches.append(watch)
    token = _current.set(watch)
    try:
        async with watch.limit:
            yield
    except TimeoutError:
        if watch.cancelled_by is None:
            raise
        raise watch.cancelled_by from None
    finally:
        watches.remove(watch)
        _current.reset(token)


def begin_changes() -> None:
    """Say that the work may change something from here on, and must not be cancelled."""
    if (watch := _own_watch()) and not watch.limit.expired():
        watch.changes = True
        watch.limit.reschedule(None)


def made() -> None:
    """Say that a piece of work is done."""
    if watch := _own_watch():
        watch.stuck_s = 0.0


async def rest[T](awaited: Awaitable[T]) -> T:
    """Wait for more work, or for a job that may take any time."""
    if (watch := _own_watch()) is None or not watch.may_rest:
        return await awaited
    watch.stuck_s = 0.0
    watch.is_resting = True
    try:
        return await awaited
    finally:
        watch.is_resting = False


@contextmanager
def waiting() -> Iterator[None]:
    """Wait for another system or process. The block needs a time limit of its own."""
    watch = _current.get()
    waits = watch.waits if watch is not None else []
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


def _own_watch() -> Watch | None:
    watch = _current.get()
    return watch if watch is not None and watch.task is asyncio.current_task() else None


def _calls_of(coroutine: object) -> TracebackType | None:
    frame = getattr(coroutine, "cr_frame", None)
    if frame is None:
        return None
    inner = _calls_of(getattr(coroutine, "cr_await", None))
    return TracebackType(inner, frame, frame.f_lasti, frame.f_lineno)
