"""Read the addresses of all nodes. No health check goes there, whatever a guest reports."""

from dataclasses import replace
from datetime import datetime, timedelta

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_members, parse_site
from qlop.adapters.pve.reads.api_reads import ask
from qlop.adapters.system import progress
from qlop.model.ids import NodeName
from qlop.model.reading import Known, Unknown
from qlop.ports import Clock, PveApi

KEPT_FOR = timedelta(hours=1)


class NodeAddresses:
    """Reads the addresses of all nodes, only when it is asked.

    An offline node keeps its last known addresses.
    """

    def __init__(self, api: PveApi, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        self._of_nodes: dict[NodeName, frozenset[str]] = {}
        self._read_at: datetime | None = None
        self._lock = progress.Turns()

    async def read(self) -> Known[frozenset[str]] | Unknown:
        """Return the addresses. They are unknown until the cluster has answered once."""
        async with self._lock:
            now = self._clock.now()
            if self._read_at is None or abs(now - self._read_at) >= KEPT_FOR:
                status = read_calls.cluster_status()
                members = await ask(self._api, status, parse_members.parse_members)
                if isinstance(members, Known):
                    await self._renew(members.value)
                    self._read_at = now
                elif self._read_at is None:
                    return Unknown(f"the addresses of the nodes are unknown: {members.reason}")
        return Known(frozenset().union(*self._of_nodes.values()))

    async def _renew(self, members: parse_members.Members) -> None:
        found = {}
        for node, address in members.addresses.items():
            others = self._of_nodes.get(node, frozenset())
            if node in members.online:
                call = replace(read_calls.node_bridges(node), params={})
                read = await ask(self._api, call, parse_site.parse_own_addresses)
                others = read.value if isinstance(read, Known) else others
            found[node] = others | {address}
        self._of_nodes = found
