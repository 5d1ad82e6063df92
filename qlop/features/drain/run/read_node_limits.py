"""Read the rules of PVE HA, for the check of node failures."""

from datetime import datetime

from qlop.model.evidence import Fact, ReadTimes
from qlop.model.observed.migration import NodeLimits
from qlop.model.reading import Known
from qlop.ports import PveApi
from qlop.pve.reads import migration
from qlop.pve.reads.limits import NODE_PERIOD, SHORT_NODE_PERIOD
from qlop.pve.reads.node_offers import TIMEOUT_S


class NodeLimitReader:
    """Reads the rules from time to time. If a read fails, its last result stays."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._tried_at: datetime | None = None
        self._nodes_online = 0
        self.read_at: ReadTimes = {}
        self.found = NodeLimits()
        self.error = ""

    async def read_due(self, now: datetime, *, often: bool, nodes_online: int) -> bool:
        """Read the rules if they are old, and return whether they have changed."""
        if nodes_online < self._nodes_online:
            self._tried_at = None  # The advice after a failover depends on the present rules.
        self._nodes_online = nodes_online
        before, period = self.found, SHORT_NODE_PERIOD if often else NODE_PERIOD
        if self._tried_at is None or abs(now - self._tried_at) >= period:
            await self.read(now)
        return before is not self.found and before.rules is not None and before != self.found

    async def read(self, now: datetime) -> None:
        """Read the rules now."""
        self._tried_at = now
        rules = await migration.read_ha_rules(self._api, TIMEOUT_S)
        self.error = "" if isinstance(rules, Known) else rules.reason
        if isinstance(rules, Known):
            self.found, self.read_at = rules.value, {Fact.HA_RULES: now}
