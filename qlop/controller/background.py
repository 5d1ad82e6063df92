"""Run the tasks of the daemon beside its cycles, and collect their findings."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Protocol

from qlop.model.messages.finding import Finding

Work = Callable[[], Coroutine[None, None, None]]


class Task(Protocol):
    """Work beside the cycles."""

    async def run(self) -> None:
        """Work until this is cancelled."""

    def findings(self) -> tuple[Finding, ...]:
        """Return the warnings for the status."""


@dataclass(frozen=True, slots=True)
class Silent:
    """A task without findings of its own."""

    run: Work
    findings: Callable[[], tuple[Finding, ...]] = tuple


class Tasks(list[Task]):
    """Tasks whose findings are part of the status, in this order."""

    def findings(self) -> tuple[Finding, ...]:
        """Return the findings of all tasks."""
        return tuple(finding for task in self for finding in task.findings())

    @asynccontextmanager
    async def running(self, task: Task) -> AsyncIterator[None]:
        """Add ``task``, and run it until the context ends."""
        self.append(task)
        try:
            async with in_background(task.run()):
                yield
        finally:
            self.remove(task)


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
