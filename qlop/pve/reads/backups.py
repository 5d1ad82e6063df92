"""Read the backups of guests that are to be destroyed."""

import asyncio
import contextlib
from collections.abc import Mapping
from datetime import datetime
from functools import partial

from qlop.model.ids import VmId
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.reading import Known, Reading, Unknown
from qlop.model.observed.state import ObservedBackup
from qlop.ports import PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers import parse
from qlop.pve.reads import api_reads
from qlop.pve.reads.assemble import Overview
from qlop.pve.reads.limits import ObserverLimits

VERIFYING = frozenset({"pbs"})
"""Storage types that verify backups. For the others, PVE only checks that the file exists."""

TIMEOUT_S = 30.0
"""The timeout of pveproxy for requests to other nodes."""

UNANSWERED = Unknown("the storages did not answer in time; qlop asks them again later")

Backups = Reading[tuple[ObservedBackup, ...]]


class BackupReader:
    """Reads and keeps the backups of guests that a plan asks for."""

    def __init__(self, api: PveApi, options: ObserverLimits) -> None:
        self._api = api
        self._options = options
        self._read_at: dict[VmId, datetime] = {}
        self.readings: Mapping[VmId, Backups] = {}
        """The backups of each guest. This is the same object until the next read."""

    def note_ended(self, vmid: VmId) -> None:
        """Read the backups of a guest again, because one of its tasks has ended."""
        self._read_at.pop(vmid, None)

    async def read_due(self, now: datetime, wanted: frozenset[VmId], overview: Overview) -> None:
        """Read missing or old lists of backups, and forget those that are not wanted."""
        if not wanted and not self.readings:
            return
        readings = {vmid: reading for vmid, reading in self.readings.items() if vmid in wanted}
        self._read_at = {vmid: at for vmid, at in self._read_at.items() if vmid in wanted}
        period = self._options.backup_period
        due = [
            vmid
            for vmid in sorted(wanted)
            if vmid not in self._read_at or now - self._read_at[vmid] >= period
        ]
        stores = list(overview.stores(frozenset({"backup"})))
        limit = asyncio.Semaphore(self._options.concurrency)

        async def read(vmid: VmId) -> None:
            async with limit:
                self._read_at[vmid] = now
                readings[vmid] = await self._read(vmid, stores)

        for vmid in due:
            readings[vmid] = UNANSWERED
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(self._options.reading_time.total_seconds()):
                async with asyncio.TaskGroup() as group:
                    for vmid in due:
                        group.create_task(read(vmid))
        self.readings = readings

    async def _read(self, vmid: VmId, stores: list[ObservedStorage]) -> Backups:
        """Return the backups of a guest. Unreadable storages do not hide the backups on others."""
        found: list[ObservedBackup] = []
        gaps: list[str] = []
        for store in stores:
            call = read_calls.guest_backups(store.node, store.storage, vmid)
            parse_answer = partial(
                parse.parse_backups,
                node=store.node,
                storage=store.storage,
                verifies=store.plugin in VERIFYING,
            )
            reading = await api_reads.ask(self._api, call, parse_answer, TIMEOUT_S)
            if isinstance(reading, Unknown):
                gaps.append(reading.reason)
            else:
                found += reading.value
        if gaps and not found:
            return Unknown("; ".join(gaps))
        return Known(
            tuple(sorted(found, key=lambda backup: (backup.taken_at, backup.volume, backup.node)))
        )
