"""Find the tasks of an earlier qlop.

This runs once for each process, if the journal may be older or newer than the cluster.
"""

import asyncio
from collections.abc import Iterable

from qlop.model.ids import NodeName
from qlop.model.observed.state import ObservedTask
from qlop.model.reading import Known, Unknown
from qlop.observer.plan_questions.guest_tasks import RETRY_S, tasks_in
from qlop.ports import PveApi
from qlop.pve.calls import read_calls


class PastReader:
    """Reads the old tasks once, and keeps them."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self.tasks: tuple[ObservedTask, ...] | None = None
        """Tasks of qlop's user, None if they were not read."""
        self.error = ""
        """Why the last read has failed. One list may have the only trace of a deleted guest."""
        self._retry_at = 0.0

    async def read_tasks(self, user: str, nodes: Iterable[NodeName]) -> None:
        """Read the tasks of a user from the task lists of all nodes."""
        loop = asyncio.get_running_loop()
        if self.tasks is not None or loop.time() < self._retry_at:
            return
        found = await tasks_in(self._api, [read_calls.user_tasks(node, user) for node in nodes])
        self.tasks = found.value if isinstance(found, Known) else None
        self.error = found.reason if isinstance(found, Unknown) else ""
        self._retry_at = loop.time() + RETRY_S
