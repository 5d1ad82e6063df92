"""Turn work without progress into an error, which is then contained like any other bug.

Time is counted in rounds of this module. So a paused machine or a set clock costs only one round.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from types import TracebackType
from typing import Final, NoReturn

from qlop.adapters.system import progress
from qlop.model import bugs
from qlop.model.bugs import Part

ROUND_S: Final = 10.0
PATIENCE_S: Final = 90.0
"""Waiting for work and for other systems is no part of this time."""


class HangError(Exception):
    """Work has made no progress. The traceback shows where it waits."""


@dataclass(slots=True, eq=False, kw_only=True)
class _Watch(progress.Progress):
    part: Part
    patience_s: float
    changes: bool
    limit: asyncio.Timeout
    error: HangError | None = None
    """Set when the work is cancelled."""


class Hangs:
    """The watched work of a daemon."""

    def __init__(self) -> None:
        self.watches: list[_Watch] = []
        self.overdue: set[Part] = set()
        """The parts that hang and can't be cancelled."""

    def is_working(self, part: Part) -> bool:
        """Return whether a part is at work now, and does not hang."""
        return part not in self.overdue and any(watch.part == part for watch in self.watches)

    async def run(self, after_round: Callable[[], None]) -> NoReturn:
        """Cancel or report the work that is overdue. Never returns."""
        while True:
            await progress.rest(asyncio.sleep(ROUND_S))
            overdue = {watch.part for watch in self.watches if _stays_overdue(watch)}
            for part in self.overdue - overdue:
                bugs.passed(part)
            self.overdue = overdue
            after_round()


OF_DAEMON: Final[ContextVar[Hangs | None]] = ContextVar("hangs", default=None)


@asynccontextmanager
async def watched(
    part: Part | None = None, *, changes: bool = False, extra_s: float = 0.0
) -> AsyncIterator[None]:
    """End the block with ``HangError`` if it hangs. A block that ``changes`` is only reported.

    Without ``part``, the block belongs to the part that has started its task.
    """
    hangs, parent = OF_DAEMON.get(), progress.CURRENT.get()
    if part is None and isinstance(parent, _Watch):
        part = parent.part
    if hangs is None or part is None:
        yield
        return
    limit = asyncio.timeout(None)
    watch = _Watch(part=part, patience_s=PATIENCE_S + extra_s, changes=changes, limit=limit)
    hangs.watches.append(watch)
    token = progress.CURRENT.set(watch)
    try:
        async with limit:
            yield
    except TimeoutError:
        if watch.error is None:
            raise
        raise watch.error from None
    finally:
        hangs.watches.remove(watch)
        progress.CURRENT.reset(token)


def begin_changes() -> None:
    """Say that the watched block may change something from here on, and must not be cancelled."""
    watch = progress.CURRENT.get()
    if isinstance(watch, _Watch):
        watch.changes = True


def _stays_overdue(watch: _Watch) -> bool:
    """Cancel overdue work. If that is forbidden or has not helped, report it and return True."""
    watch.let_pass(ROUND_S)
    if watch.stuck_s <= watch.patience_s:
        return False
    error = HangError().with_traceback(_calls_of(watch.task.get_coro() if watch.task else None))
    if watch.changes or watch.error is not None:
        bugs.failed(watch.part, error)
        return True
    watch.error = error
    watch.limit.reschedule(asyncio.get_running_loop().time())
    return False


def _calls_of(coroutine: object) -> TracebackType | None:
    """Return the calls in which a coroutine waits."""
    frame = getattr(coroutine, "cr_frame", None)
    if frame is None:
        return None
    inner = _calls_of(getattr(coroutine, "cr_await", None))
    return TracebackType(inner, frame, frame.f_lasti, frame.f_lineno)
