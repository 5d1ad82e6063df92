"""Check right before a change that the node belongs to a part of the cluster with quorum.

Without quorum PVE refuses most changes, but not all: a DELETE removes local disks before it
fails, and shutdown and reset work. No API call returns whether a node has quorum. But all
members of a Corosync partition agree on its members. So a node has quorum if a node with quorum
shows it as online.
"""

from datetime import datetime, timedelta

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_resources
from qlop.adapters.pve.parsers.parse_resources import ClusterStatus
from qlop.adapters.pve.reads import live_guest
from qlop.adapters.system import progress
from qlop.model.ids import NodeName
from qlop.ports import Clock, PveApi

VALID_FOR = timedelta(seconds=1)
"""Actions that start together share one answer. Corosync notices a failure after seconds."""


class QuorumCheck:
    """The status of the cluster from one node, never older than ``VALID_FOR``."""

    def __init__(self, api: PveApi, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        self._lock = progress.Turns()
        self._read: tuple[datetime, ClusterStatus] | None = None

    async def objection(self, node: NodeName | None) -> str:
        """Return why nothing may be changed on ``node`` now, empty if changes are allowed.

        Without a node, the change is one of the cluster's configuration, which needs a quorum.

        Raises:
            PortError: if the cluster's status could not be read.
        """
        status = await self._fresh_status()
        if not status.quorate:
            return "The cluster has no quorum, so nothing is changed."
        if node is not None and not status.online.get(node, False):
            return f"Node {node} has no connection to the cluster, so nothing is changed there."
        return ""

    async def _fresh_status(self) -> ClusterStatus:
        async with self._lock:
            now = self._clock.now()
            if self._read is not None:
                read_at, status = self._read
                if now - read_at <= VALID_FOR:
                    return status
            answer = await self._api.call(read_calls.cluster_status())
            status = live_guest.value_of(parse_resources.parse_cluster_status(answer))
            self._read = (now, status)
            return status
