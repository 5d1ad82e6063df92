"""Treat a report that stands still as missing. PVE would list a dead guest as running."""

from collections.abc import Sequence
from datetime import datetime

from qlop.model.observed.node import REPORT_STILL_MAX
from qlop.ports import Json
from qlop.pve.parsers.payload import Row

_REPORTED = ("node", "qemu", "lxc")


class StillReports:
    """Remembers since when each online node has had its listed uptime."""

    def __init__(self) -> None:
        self._since: dict[tuple[str, int], datetime] = {}

    def nodes_in(self, rows: Sequence[Row], now: datetime) -> list[Json]:
        """Return the nodes whose reports stand still."""
        before = self._since
        self._since = {}
        for row in rows:
            if row.get("type") != "node":
                continue
            uptime = row.get("uptime")
            if row.get("status") == "online" and uptime and isinstance(uptime, int):
                report = str(row.get("node")), uptime
                self._since[report] = before.get(report, now)
        return [node for (node, _), at in self._since.items() if now - at >= REPORT_STILL_MAX]


def without_reports(rows: Sequence[Row], nodes: Sequence[Json]) -> list[Row]:
    """Return the list with the states that PVE shows when the reports of these nodes expire."""

    def expired(row: Row) -> Row:
        if row.get("node") in nodes and row.get("type") in _REPORTED:
            return {**row, "status": "unknown"}
        return row

    return [*map(expired, rows)]
