"""Run the tasks of the daemon beside its cycles, and collect their findings."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final

from qlop.adapters.system import progress
from qlop.model import bugs
from qlop.model.bugs import Hides, Part, PartKind, contained, judgement
from qlop.model.messages.finding import Finding

Work = Callable[[], Coroutine[None, None, None]]

RESTART_PAUSE_S: Final = 15.0
RECOVERED_AFTER_S: Final = progress.PATIENCE_S + 60.0
"""A task that a bug has ended works again if it runs for so long. A hang shows itself sooner."""
SLOW_MAX_S: Final = 1800.0
"""No slow server explains a longer cycle. It may be asking that server again and again."""


@dataclass(frozen=True, slots=True)
class Task:
    """Work beside the cycles. People read its ``name`` if a bug ends it."""

    name: str
    run: Work
    findings: Callable[[], tuple[Finding, ...]] = tuple
    """Returns the warnings for the status."""
    hides: Hides = Hides.PROBLEMS
    changes: bool = False
    """The task writes somewhere, so it is not cancelled if it hangs."""

    async def keep_running(self) -> None:
        """Run the task, and start it again after each bug. It must say when it rests."""
        part = Part(PartKind.TASK, self.name, self.hides)
        loop = asyncio.get_running_loop()
        while True:
            recovery = loop.call_later(RECOVERED_AFTER_S, bugs.passed, part)
            try:
                with contained(part):
                    async with progress.watched(part, changes=self.changes):
                        await self.run()
                    return
            finally:
                recovery.cancel()
            await asyncio.sleep(RESTART_PAUSE_S)


class Tasks(list[Task]):
    """Tasks whose findings are part of the status, in this order."""

    def findings(self) -> tuple[Finding, ...]:
        """Return the findings of all tasks."""
        found: list[Finding] = []
        for task in self:
            if task.findings is not tuple:
                with contained(judgement(f"the warnings about {task.name}")):
                    found += task.findings()
        return tuple(found)

    @asynccontextmanager
    async def running(self, task: Task) -> AsyncIterator[None]:
        """Add ``task``, and run it until the context ends."""
        self.append(task)
        try:
            async with in_background(task.keep_running()):
                yield
        finally:
            self.remove(task)


class Hangs:
    """The watched work of a daemon. ``overdue`` has the parts that hang and can't be cancelled."""

    def __init__(self) -> None:
        self.watches: list[progress.Watch] = []
        self.overdue: set[Part] = set()

    def is_slow(self, part: Part) -> bool:
        """Return whether a part has been at the same work for a minute, and may still end it."""
        return any(watch.part == part and 60 <= watch.age_s < SLOW_MAX_S for watch in self.watches)

    async def run(self, after_round: Callable[[], None]) -> None:
        """Cancel or report the work that is overdue. Never returns."""
        while True:
            await progress.rest(asyncio.sleep(progress.ROUND_S))
            before = self.overdue
            self.overdue = set()
            for watch in self.watches:
                if error := watch.count_round():
                    self.overdue.add(watch.part)
                    bugs.failed(watch.part, error)
            for part in before - self.overdue:
                bugs.passed(part)
            after_round()


@asynccontextmanager
async def in_background(work: Coroutine[None, None, None]) -> AsyncIterator[None]:
    """Run ``work`` until the context ends. An error in it ends the context, so it is noticed."""
    try:
        async with asyncio.TaskGroup() as group:
            task = group.create_task(work)
            yield
            task.cancel()
    except ExceptionGroup as errors:
        if len(errors.exceptions) > 1:
            raise
        raise errors.exceptions[0] from errors.exceptions[0].__cause__  # Callers expect its type.
