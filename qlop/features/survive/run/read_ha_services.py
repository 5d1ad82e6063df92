"""Read what each failover needs: PVE HA, the votes, and Ceph."""

import asyncio
import re
from collections.abc import Collection, Iterator
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.features.drain.run import read_ceph
from qlop.model.evidence import Fact, ReadTimes
from qlop.model.ids import NodeName
from qlop.model.observed import ceph
from qlop.model.observed.ha_services import CephRisks, HaServices, Votes
from qlop.model.observed.state import Observed
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.ports import Json, PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers.parse_survive import parse_ha_services, parse_qdevice, parse_votes
from qlop.pve.parsers.payload import FormatError, Row, flag, row_of, rows_of, text
from qlop.pve.reads import migration
from qlop.pve.reads.api_reads import ask

# Read whether PVE HA works, and who votes.

TIMEOUT_S = 5.0
PERIOD = timedelta(minutes=1)


class HaServiceReader:
    """Reads both each minute. Votes that can't depend on a QDevice are read with PVE's lists."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._tried_at: datetime | None = None
        self._wanted = False, False
        self.read_at: dict[Fact, datetime] = {}
        self.found: Known[HaServices] | Unknown | None = None
        self.votes: Known[Votes] | Unknown | None = None

    async def read_due(self, now: datetime, asked: Questions, *, with_lists: bool) -> None:
        """Read the data if it is needed and old; forget it if it is not needed."""
        wanted = asked.ha_services, asked.votes
        if wanted != self._wanted:
            self._wanted, self._tried_at = wanted, None
        if not asked.ha_services:
            self.found = None
        if not any(wanted):
            self.votes = None
            return
        if not with_lists and self._tried_at and abs(now - self._tried_at) < PERIOD:
            return
        self._tried_at, api = now, self._api
        if asked.ha_services:
            self.found = await ask(api, migration.ha_status(), parse_ha_services, TIMEOUT_S)
        if isinstance(self.found, Known):
            self.read_at[Fact.HA_MANAGER] = now
        last = self.votes.value if isinstance(self.votes, Known) else None
        if last and not (with_lists or asked.votes or last.qdevice or len(last.of_nodes) == 2):
            return
        nodes = await ask(api, migration.node_votes(), parse_votes, TIMEOUT_S)
        state = await ask(api, read_calls.qdevice(), parse_qdevice, TIMEOUT_S)
        if isinstance(nodes, Known) and isinstance(state, Known):
            self.votes = Known(replace(state.value, of_nodes=nodes.value))
            self.read_at[Fact.VOTES] = now
        else:
            self.votes = next(one for one in (nodes, state) if isinstance(one, Unknown))


# Read without which nodes Ceph would stop, while a guest in PVE HA is on Ceph.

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
