"""Read without which nodes Ceph would stop, while a guest in PVE HA is on Ceph."""

import asyncio
import re
from collections.abc import Collection, Iterator
from datetime import datetime

from qlop.features.drain.run import read_ceph
from qlop.features.survive.run.read_ha_services import PERIOD
from qlop.model.evidence import Fact, ReadTimes
from qlop.model.ids import NodeName
from qlop.model.observed import ceph
from qlop.model.observed.ha_services import CephRisks
from qlop.model.observed.state import Observed
from qlop.model.reading import Known, Unknown
from qlop.ports import Json, PveApi
from qlop.pve.parsers.payload import FormatError, Row, flag, row_of, rows_of, text

CEPH_TIMEOUT_S = 12.0
_STOPS_IO = re.compile(r"(PG_AVAILABILITY|OSD_FULL) |OSDMAP_FLAGS .*(pause|nodown)")
"""With ``nodown``, clients keep waiting for the OSDs of a dead node."""
_REPAIR = "Repair Ceph: see `ceph health detail` on a node."


class CephRiskReader:
    """Reads the status each minute. Asks about each OSD, unless Ceph is clean and unchanged."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._tried_at: datetime | None = None
        self.read_at: ReadTimes = {}
        self.found: Known[CephRisks] | Unknown | None = None
        self._safe_map: Json = None
        self._failures = 0

    async def read_due(self, observed: Observed, *, wanted: bool) -> None:
        """Read the risks if they are needed and old; forget them if they are not needed."""
        if not (
            wanted
            and any(one.plugin in ceph.PLUGINS for one in observed.storages.values())
            and any(g.ha_state and ceph.is_on_ceph(g, observed) for g in observed.guests.values())
        ):
            self.found, self.read_at, self._tried_at = None, {}, None
            return
        now = observed.taken_at
        if self._tried_at is None or abs(now - self._tried_at) >= PERIOD:
            try:
                self.found = Known(await asyncio.wait_for(self._read(observed), CEPH_TIMEOUT_S))
                self.read_at = {Fact.CEPH: now}
            except (ValueError, TimeoutError) as error:
                self.found = Unknown(str(error) or "no answer in time")
                self._failures += 1
            self._tried_at = now

    async def _read(self, observed: Observed) -> CephRisks:
        """Return the risks. After a failure, another node is asked first."""
        nodes = sorted(filter(observed.is_online, observed.nodes))
        first = self._failures % max(1, len(nodes))
        found = await read_ceph.first_status(self._api, nodes[first:] + nodes[:first])
        if found is None:  # Ceph runs on other machines.
            return {}
        via, status = found
        risks = dict(_of_status(status, observed.nodes))
        if not flag(row_of(status.get("mgrmap")), "available"):
            raise FormatError("no manager of Ceph is active")
        osd_map = None if read_ceph.unclean_count(status) else status.get("osdmap")
        if osd_map is None or osd_map != self._safe_map:
            needed = await read_ceph.needed_osds(self._api, via, sorted(observed.nodes))
            remedy = _REPAIR if osd_map is None else read_ceph.MORE_COPIES
            risks = {node: (why, remedy) for node, why in needed.items()} | risks
            self._safe_map = None if needed else osd_map
        return risks


def _of_status(
    status: Row, nodes: Collection[NodeName]
) -> Iterator[tuple[NodeName, tuple[str, str]]]:
    monitors = [text(one, "name") for one in rows_of(row_of(status.get("monmap")).get("mons"))]
    if not isinstance(voting := status.get("quorum_names"), list):
        raise FormatError("quorum_names is missing")
    # A monitor with another name than a node may run on each node without one.
    has_other = any(one not in nodes for one in voting)
    for node in nodes:
        left = len(voting) - (node in voting if node in monitors else has_other)
        if 2 * left <= len(monitors):
            why = (
                f"Ceph would stop, because only {left} of {len(monitors)} monitors would be left."
            )
            yield node, (why, _REPAIR if len(monitors) > 2 else read_ceph.MORE_MONITORS)
    for code, check in row_of(row_of(status.get("health")).get("checks")).items():
        summary = text(row_of(row_of(check).get("summary")), "message")
        if _STOPS_IO.match(f"{code} {summary}"):
            yield from (
                (one, (f"Ceph would block its disks: {summary}.", _REPAIR)) for one in nodes
            )
