"""Read guest configurations with a small pool of workers.

Slow reads continue after the cycle ends. Otherwise a slow API would get the same requests again in
each cycle. While a slow read is running, no other worker asks the same node. So a node that does
not answer does not delay the others.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from datetime import timedelta

from qlop.adapters.system import progress
from qlop.model.bugs import LONG_READS
from qlop.model.ids import NodeName
from qlop.model.value_class import value_class

WORKERS_MIN = 2
"""The number of workers that are free for other nodes, even if all others wait for a slow node."""


@value_class
class ReadJob:
    """One read from a node."""

    node: NodeName
    run: Callable[[], Awaitable[None]]


class ReadWorkers:
    """Runs a limited number of jobs at the same time."""

    def __init__(self, workers: int) -> None:
        self._workers = workers
        self._queue: deque[ReadJob] = deque()
        self._late: set[asyncio.Task[None]] = set()
        """Workers from earlier calls of ``work`` that are still running."""
        self._at: dict[asyncio.Task[None], NodeName] = {}
        """The node that each worker is reading from."""

    async def work(self, jobs: Iterable[ReadJob], within: timedelta) -> bool:
        """Run the jobs in this order. Return whether all have ended within the time.

        Waiting jobs of the last call are dropped. After ``within`` this returns, and running jobs
        continue. Errors of jobs are raised here, including those of earlier calls.
        """
        self._collect()
        self._queue = deque(jobs)
        free = max(min(WORKERS_MIN, self._workers), self._workers - len(self._late))
        # These tasks may run longer than this call, so they are not in a task group.
        tasks = {
            asyncio.create_task(self._work(), name="read")
            for _ in range(min(free, len(self._queue)))
        }
        try:
            if tasks:
                with progress.waiting():
                    await asyncio.wait(tasks, timeout=within.total_seconds())
        finally:
            self._late |= tasks
        self._collect()
        return not self._queue and not self._late

    async def close(self) -> None:
        """Cancel all jobs."""
        self._queue.clear()
        for task in self._late:
            task.cancel()
        await asyncio.gather(*self._late, return_exceptions=True)
        self._late.clear()

    async def _work(self) -> None:
        worker = asyncio.current_task()
        assert worker is not None, "this method runs as a task"
        try:
            while (job := self._next(worker)) is not None:
                self._at[worker] = job.node
                async with progress.watched(LONG_READS):
                    await job.run()
        finally:
            self._at.pop(worker, None)

    def _next(self, worker: asyncio.Task[None]) -> ReadJob | None:
        """Return the next job. Only a late worker with a recent answer calls a slow node."""
        if worker in self._late:
            return self._queue.popleft() if self._queue else None
        slow = {self._at.get(task) for task in self._late}
        for job in self._queue:
            if job.node not in slow:
                self._queue.remove(job)
                return job
        return None

    def _collect(self) -> None:
        """Remove the workers that have ended.

        Raises:
            Exception: the error of a job.
        """
        done = {task for task in self._late if task.done()}
        self._late -= done
        for task in done:
            task.result()
