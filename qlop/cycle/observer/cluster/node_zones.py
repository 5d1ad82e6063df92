"""Read the time zones of the nodes, for a site whose Cluster document names none."""

import asyncio
from collections.abc import Collection, Mapping
from datetime import datetime, timedelta

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse_archives import parse_zone
from qlop.adapters.pve.reads.api_reads import ask
from qlop.model.ids import NodeName
from qlop.model.reading import Known
from qlop.ports import PveApi

TIMEOUT_S = 5.0
PERIOD = timedelta(hours=6)
"""People set the zone of a node once."""
RETRY = timedelta(minutes=5)
"""The pause while no node has answered."""


class NodeZoneReader:
    """Reads the zones now and then. If a read fails, its last result stays."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._read_at: datetime | None = None
        self._zones: Mapping[NodeName, str] = {}

    async def read(self, online: Collection[NodeName], now: datetime) -> Mapping[NodeName, str]:
        """Return the zone of each node that has ever answered."""
        pause = PERIOD if self._zones else RETRY
        if not online or (self._read_at is not None and abs(now - self._read_at) < pause):
            return self._zones
        self._read_at = now
        nodes = sorted(online)
        answers = await asyncio.gather(
            *(ask(self._api, read_calls.node_time(node), parse_zone, TIMEOUT_S) for node in nodes)
        )
        for node, answer in zip(nodes, answers, strict=True):
            if isinstance(answer, Known):
                self._zones = {**self._zones, node: answer.value}
        return self._zones
