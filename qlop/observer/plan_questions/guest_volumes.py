"""Read the volumes of single VMIDs on all nodes, while leftovers may be in the way."""

import asyncio
from collections.abc import Mapping
from datetime import datetime, timedelta

from qlop.model.ids import VmId
from qlop.model.observed.vmid_uses import StoredVolume
from qlop.model.reading import Known
from qlop.ports import PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers.parse_site import parse_stored
from qlop.pve.reads import api_reads
from qlop.pve.reads.assemble import Overview

TIMEOUT_S = 10.0

PERIOD = timedelta(seconds=30)
"""How old a list may be. After this time, qlop notices that a person has freed a volume."""


class GuestVolumeReader:
    """Reads and keeps the lists as long as a plan needs them. Silent storages are left out."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._read_at: dict[VmId, datetime] = {}
        self.found: Mapping[VmId, frozenset[StoredVolume]] = {}

    async def read_due(self, now: datetime, asked: frozenset[VmId], overview: Overview) -> None:
        """Read the lists that are missing or old, and forget those that are not needed."""
        self._read_at = {
            vmid: at
            for vmid, at in self._read_at.items()
            if vmid in asked and abs(now - at) < PERIOD
        }
        due = sorted(asked - self._read_at.keys())
        lists = await asyncio.gather(*(self._read(vmid, overview) for vmid in due))
        self.found = {vmid: self.found[vmid] for vmid in self._read_at} | dict(
            zip(due, lists, strict=True)
        )
        self._read_at |= dict.fromkeys(due, now)

    async def _read(self, vmid: VmId, overview: Overview) -> frozenset[StoredVolume]:
        stores = [*overview.stores(frozenset({"images", "rootdir"}))]
        calls = (read_calls.storage_volumes(one.node, one.storage, vmid) for one in stores)
        answers = await asyncio.gather(
            *(api_reads.read(self._api, one, TIMEOUT_S) for one in calls)
        )
        lists = (
            parse_stored(answer.value, store.node)
            for store, answer in zip(stores, answers, strict=True)
            if isinstance(answer, Known)
        )
        volumes = (one for found in lists if isinstance(found, Known) for one in found.value)
        return frozenset(one for one in volumes if not one.is_backup)
