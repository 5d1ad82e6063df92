"""Read the bridges and the rules of PVE HA, for the check of node failures."""

from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.ids import NodeName
from qlop.model.observed.migration import NodeLimits
from qlop.model.observed.reading import Known
from qlop.ports import PveApi
from qlop.pve.reads import ha_rules
from qlop.pve.reads.assemble import Overview
from qlop.pve.reads.node_offers import TIMEOUT_S, SiteReader

PERIOD = timedelta(minutes=15)
"""Both change rarely, and the check is only a report."""

RULES_PERIOD = timedelta(minutes=1)
"""For a command that sets all resources of a rule. With an old list, it would remove some."""


class NodeLimitReader:
    """Reads the limits from time to time. If a read fails, its last result stays."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._read_at: datetime | None = None
        self._rules_at: datetime | None = None
        self._nodes: frozenset[NodeName] = frozenset()
        self.found = NodeLimits()

    async def read_due(self, now: datetime, overview: Overview) -> None:
        """Read the limits if they are old, or if a node is new."""
        is_fresh = self._read_at is not None and abs(now - self._read_at) < PERIOD
        if len(overview.online) < 2 or (is_fresh and self._nodes.issuperset(overview.online)):
            return
        self._read_at, self._nodes = now, frozenset(overview.online)
        site = await SiteReader(self._api).read(frozenset(), overview)
        self.found = replace(self.found, bridges={**self.found.bridges, **site.bridges})
        await self.read_rules(now)

    async def read_rules_due(self, now: datetime) -> None:
        """Read the rules if they are older than a minute, also in a cluster of one node."""
        if self._rules_at is None or abs(now - self._rules_at) >= RULES_PERIOD:
            await self.read_rules(now)

    async def read_rules(self, now: datetime) -> None:
        """Read the rules now."""
        self._rules_at = now
        rules = await ha_rules.read(self._api, TIMEOUT_S)
        if isinstance(rules, Known):
            self.found = replace(rules.value, bridges=self.found.bridges)
