"""Give a node that was shut down, and its guests, the time of a reboot before anybody is told.

PVE runs the same tasks for Reboot and for Shutdown.
"""

from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Final

from qlop.model.status.problem import Problem
from qlop.model.status.status import Status

REBOOT_TIME: Final = timedelta(minutes=15)


class Reboots:
    """Remembers the problems of each shutdown, because guests start some time after their node."""

    def __init__(self) -> None:
        self._until: dict[str, datetime] = {}

    def note(self, status: Status, new: Collection[Problem], unsent: Collection[str]) -> None:
        """Note the ``new`` problems of a cycle. Those of earlier cycles are still ``unsent``."""
        self._until = {key: until for key, until in self._until.items() if key in unsent}
        for node in status.nodes:
            if node.shut_down_at is None:
                continue
            until = node.shut_down_at - status.cluster_ahead + REBOOT_TIME
            for problem in new:
                if problem.node == node.name:
                    self._until.setdefault(problem.key, until)

    def explains(self, problem: Problem) -> bool:
        """Return whether a problem has begun with a shutdown."""
        return problem.key in self._until

    def delays(self, problem: Problem, now: datetime) -> bool:
        """Return whether a problem may still end with the boot of its node."""
        return now < self._until.get(problem.key, now)
