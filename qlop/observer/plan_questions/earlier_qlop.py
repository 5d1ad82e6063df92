"""Find the tasks of an earlier qlop.

This runs once for each process, if the journal may be older or newer than the cluster.
"""

from collections.abc import Iterable

from qlop.model.ids import NodeName
from qlop.model.observed.reading import Known
from qlop.model.observed.state import ObservedTask
from qlop.observer.plan_questions.guest_tasks import tasks_in
from qlop.ports import PveApi
from qlop.pve.calls import read_calls


class PastReader:
    """Reads the old tasks once, and keeps them."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self.tasks: tuple[ObservedTask, ...] | None = None
        """Tasks of qlop's user, None if they were not read."""

    async def read_tasks(self, user: str, nodes: Iterable[NodeName]) -> None:
        """Read the tasks of a user from the task lists of all nodes."""
        if self.tasks is not None:
            return
        found = await tasks_in(self._api, [read_calls.user_tasks(node, user) for node in nodes])
        self.tasks = found.value if isinstance(found, Known) else None
