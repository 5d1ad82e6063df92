"""Read which volumes, backups and backup jobs exist for each VMID, before a VMID is used.

This takes one call for each storage, with shared storages read through one node only, and one
for the backup jobs.
"""

import asyncio
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta

from qlop.model.ids import VmId
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.reading import Known, Unknown
from qlop.model.observed.vmid_uses import StoredVolume, VmidUses
from qlop.observer.assemble import Overview
from qlop.observer.cluster import api_reads
from qlop.ports import PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers import parse_site

TIMEOUT_S = 30.0
"""The timeout of pveproxy for requests to other nodes."""

PERIOD = timedelta(minutes=10)
"""How old the data may be. If a guest disappears, it is read again at once."""

RETRY = timedelta(minutes=1)
"""The same if something could not be read. A dead network mount costs ``TIMEOUT_S`` each time."""

_RELEVANT = frozenset({"images", "rootdir", "backup"})


class VmidUseReader:
    """Reads and keeps the data as long as a plan needs it."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self.found: VmidUses | None = None
        """The data, None if no plan needs it. This is the same object until the next read."""
        self._read_at: datetime | None = None
        self._guests: frozenset[VmId] = frozenset()

    async def read_due(
        self, now: datetime, *, wanted: bool, guests: Iterable[VmId], overview: Overview
    ) -> None:
        """Read the data if it is needed and missing or old; forget it if it is not needed."""
        if not wanted:
            self.found = None
            return
        existing = frozenset(guests)
        if self.found is not None and self._read_at is not None and self._guests <= existing:
            period = RETRY if self.found.unread else PERIOD
            if now - self._read_at < period:
                return
        self.found = await self._read(overview)
        self._read_at, self._guests = now, existing

    async def _read(self, overview: Overview) -> VmidUses:
        stores, unread = [*overview.stores(_RELEVANT)], [*_unavailable(overview)]
        in_jobs = await api_reads.ask(
            self._api, read_calls.backup_jobs(), parse_site.parse_job_vmids, TIMEOUT_S
        )
        answers = await asyncio.gather(*(self._volumes(store) for store in stores))
        volumes: dict[VmId, StoredVolume] = {}
        for answer in answers:
            if isinstance(answer, Unknown):
                unread.append(answer.reason)
                continue
            for volume in answer.value:
                known = volumes.get(volume.vmid)
                if known is None or _rank(known) < _rank(volume):
                    volumes[volume.vmid] = volume
        if isinstance(in_jobs, Unknown):
            unread.append(in_jobs.reason)
        return VmidUses(
            volumes=volumes,
            in_jobs=in_jobs.value if isinstance(in_jobs, Known) else frozenset(),
            unread=tuple(unread),
        )

    async def _volumes(self, store: ObservedStorage) -> Known[tuple[StoredVolume, ...]] | Unknown:
        call = read_calls.storage_volumes(store.node, store.storage)
        answer = await api_reads.read(self._api, call, TIMEOUT_S)
        if isinstance(answer, Unknown):
            return Unknown(f"storage {store.storage} on {store.node} does not answer")
        return parse_site.parse_stored(answer.value, store.node)


def _rank(volume: StoredVolume) -> tuple[bool, float, str]:
    """Return the sort key of a volume. The newest backup has the highest one."""
    at = volume.taken_at.timestamp() if volume.taken_at is not None else 0.0
    return volume.is_backup, at, volume.volume


def _unavailable(overview: Overview) -> Iterator[str]:
    """Yield a message for each shared storage that no node can reach.

    Local storages are left out. Many clusters define a local storage for all nodes, although only
    some nodes have it.
    """
    online = overview.online
    relevant = [
        store
        for store in overview.storages.values()
        if store.node in online and store.content & _RELEVANT
    ]
    reachable = {store.storage for store in relevant if store.active}
    for storage in sorted({store.storage for store in relevant if store.shared} - reachable):
        yield f"storage {storage} is not available on any node"
