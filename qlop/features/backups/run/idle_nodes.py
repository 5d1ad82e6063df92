"""Find the nodes on which PVE's scheduler has no backup job left to start.

It starts a job late after a boot, after a time without quorum, and after a run that was longer than
the job's interval (``run_jobs`` in PVE/Jobs.pm). No call shows such a job before its task exists.
"""

from collections.abc import Iterable
from datetime import datetime

from qlop.adapters.pve.reads.assemble import Overview
from qlop.model.archives.backup_job import START_MAX
from qlop.model.ids import NodeName
from qlop.model.observed.state import ObservedTask
from qlop.model.reading import Known

_DELAYING = frozenset({"vzdump", "startall"})
"""After a boot, the scheduler starts when ``startall`` has ended (pvescheduler.service)."""


class IdleNodes:
    """Finds the nodes on which PVE's scheduler has no backup job left to start.

    It remembers since when each node was seen online, with a quorum, and without such a task.
    A command that reads the cluster only once finds no idle node. So its plan may lack a missed
    backup that the daemon repeats.
    """

    def __init__(self) -> None:
        self._since: dict[NodeName, datetime] = {}

    def forget(self) -> None:
        """Begin again, because the nodes were not seen."""
        self._since = {}

    def take(
        self, now: datetime, overview: Overview, tasks: Iterable[ObservedTask]
    ) -> frozenset[NodeName]:
        """Note an observation. Return the nodes that had the time to start each job."""
        busy = {
            task.node
            for task in tasks
            if task.verb in _DELAYING and task.user == "root@pam" and not task.exit_status
        }
        self._since = {
            name: self._since.get(name, now)
            for name, node in overview.nodes.items()
            if overview.quorate == Known(value=True) and node.online and name not in busy
            if not 0 < node.uptime_s < START_MAX.total_seconds()
        }
        return frozenset(name for name, since in self._since.items() if now - since >= START_MAX)
