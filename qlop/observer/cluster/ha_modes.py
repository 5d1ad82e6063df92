"""Read the maintenance mode of PVE HA where the list of resources lacks it: before PVE 8.2.9."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.ids import NodeName
from qlop.model.reading import Known
from qlop.ports import PveApi
from qlop.pve.parsers.payload import Row
from qlop.pve.reads import api_reads, migration
from qlop.pve.reads.assemble import Overview
from qlop.pve.reads.limits import WantedReads

TIMEOUT_S = 5.0

PERIOD = timedelta(minutes=15)
"""How old the modes may be while no node is in maintenance, and no guest moves or needs a node."""


class HaModeReader:
    """Reads the modes from the manager of PVE HA. If a read fails, its last result stays."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._read_at: datetime | None = None
        self._nodes: frozenset[NodeName] = frozenset()

    def forget(self) -> None:
        """Read the modes again in the next observation."""
        self._read_at = None

    async def added_to(
        self,
        overview: Overview,
        now: datetime,
        wanted: WantedReads,
        rows: Sequence[Row],
        node_rows: Sequence[Row],
    ) -> Overview:
        """Return the overview with the modes. ``rows`` is the whole list of resources."""
        if any(row.get("hastate") for row in node_rows if row.get("type") == "node"):
            return overview
        states = [row["hastate"] for row in rows if "hastate" in row]
        if not states:
            return overview
        asked = wanted.questions
        is_needed = asked.site or asked.migrations or asked.balancer or wanted.rereads_objects
        is_old = self._read_at is None or abs(now - self._read_at) >= PERIOD
        if is_needed or is_old or self._nodes or "migrate" in states or "relocate" in states:
            call, self._read_at = migration.ha_manager(), now
            found = await api_reads.ask(self._api, call, migration.parse_maintenance, TIMEOUT_S)
            self._nodes = found.value if isinstance(found, Known) else self._nodes
        nodes = {
            name: replace(node, maintenance=name in self._nodes)
            for name, node in overview.nodes.items()
        }
        return replace(overview, nodes=nodes)
