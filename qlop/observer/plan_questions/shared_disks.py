"""Check that the disks of HA guests exist on their shared storages.

A running guest keeps a deleted file open, so only its next start would show the loss.
"""

import asyncio
from collections.abc import Mapping
from datetime import datetime

from qlop.features.drain.run.read_node_limits import PERIOD, SHORT_PERIOD
from qlop.model.guest import start_needs
from qlop.model.ids import StorageId, VmId
from qlop.model.observed.reading import Known
from qlop.model.observed.state import ObservedGuest
from qlop.observer.plan_questions.token_rights import TokenRightsReader
from qlop.ports import PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers import parse_site
from qlop.pve.reads import api_reads
from qlop.pve.reads.assemble import Overview


class SharedDiskReader:
    """Lists the disks of each guest when they are new, old or in doubt."""

    def __init__(self, api: PveApi) -> None:
        self._api, self._rights = api, TokenRightsReader(api)
        self._read_at: dict[str, datetime] = {}
        self.found: dict[str, bool | None] = {}
        """Whether each volume exists, None if this is unknown."""

    async def read_due(
        self, now: datetime, guests: Mapping[VmId, ObservedGuest], overview: Overview
    ) -> None:
        """Read the lists that are due."""
        lists: dict[tuple[VmId, StorageId], list[str]] = {}
        for vmid, guest in guests.items():
            if guest.ha_state and isinstance(guest.config, Known):
                for volume in start_needs.own_disks(vmid, guest.config.value.disks.values()):
                    storage = StorageId(volume.partition(":")[0])
                    if (store := overview.storages.get((storage, guest.node))) and store.shared:
                        lists.setdefault((vmid, storage), []).append(volume)
        self.found = {one: self.found.get(one) for volumes in lists.values() for one in volumes}
        self._read_at = {one: at for one, at in self._read_at.items() if one in self.found}
        reads = (
            self._read(now, guests[vmid], storage, volumes)
            for (vmid, storage), volumes in lists.items()
            if guests[vmid].node in overview.online
            and any(self._is_due(one, now) for one in volumes)
        )
        await asyncio.gather(*reads)

    def _is_due(self, volume: str, now: datetime) -> bool:
        period = PERIOD if self.found[volume] else SHORT_PERIOD
        return volume not in self._read_at or abs(now - self._read_at[volume]) >= period

    async def _read(
        self, now: datetime, guest: ObservedGuest, storage: StorageId, volumes: list[str]
    ) -> None:
        call = read_calls.storage_volumes(guest.node, storage, guest.vmid)
        listed = await api_reads.ask(self._api, call, parse_site.parse_files)
        for one in volumes:
            exists = start_needs.is_among(one, listed.value) if isinstance(listed, Known) else None
            if exists is False:
                await self._rights.read_due(now, wanted=True)
                if not (self._rights.found and self._rights.found.sees_disks(guest.vmid, storage)):
                    exists = None
            self.found[one], self._read_at[one] = exists, now
