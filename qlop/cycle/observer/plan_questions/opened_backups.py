"""Open the newest backups of each guest, so that the status knows whose they are.

PVE lists backups by VMID, and two hosts may share a datastore. Each backup is opened once, in the
background, because PVE needs up to seconds for it.
"""

import asyncio
from collections.abc import Mapping, Sequence
from datetime import datetime

from qlop.adapters.system import progress
from qlop.cycle.observer.plan_questions.backup_contents import (
    CONCURRENCY,
    RETRY,
    WAIT_S,
    read_config,
)
from qlop.model.archives.archives import Archive, Archives
from qlop.model.bugs import LONG_READS
from qlop.model.observed.state import BackupContent, GuestConfig, Observed, ObservedGuest
from qlop.model.reading import Known, Unknown
from qlop.ports import PveApi

WAITS_MAX = 6
"""How often a command waits for ``WAIT_S``, as long as answers arrive."""
IN_BACKGROUND = 2
"""The parallel reads of a daemon. They leave one of the three workers of pvedaemon free."""
FAILURES_MAX = 3
"""After so many unreadable backups of a guest on a storage, the older ones are not tried."""
RETRIES_MAX = 15
"""The pause before unreadable backups are tried again grows to this many times ``RETRY``."""

_Content = Known[BackupContent] | Unknown


class BackupOpener:
    """Opens the backups of each guest on each storage, from the newest to the first of its own."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self.found: Mapping[str, _Content] | None = None
        """The content of each opened backup. This is the same object until it changes."""
        self._contents: dict[str, _Content] = {}
        self._task: asyncio.Task[None] | None = None
        self._lists: Archives | None = None
        self._guests: object = None
        self._retry_at: datetime | None = None
        self._retries = 0

    async def close(self) -> None:
        """Cancel the current reads."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
            self._task = self._lists = None

    async def read_due(self, observed: Observed, *, wanted: bool, waits: bool) -> None:
        """Begin to open new backups. With ``waits``, wait for those of the first list."""
        lists, now = observed.listed_backups, observed.taken_at
        if not wanted or lists is None:
            await self.close()
            self.found, self._lists = None, None
            return
        self._collect(now)
        is_retry = self._retry_at is not None and self._retry_at <= now
        is_new = lists is not self._lists or observed.guests is not self._guests
        if self._task is None and (is_new or is_retry):
            waits = waits and self._lists is None
            self._lists, self._guests = lists, observed.guests
            self._retry_at = None if is_retry else self._retry_at
            workers = CONCURRENCY if waits else IN_BACKGROUND
            work = self._open_all(observed, lists, workers, is_retry=is_retry)
            self._task = asyncio.create_task(work, name="open backups")
            if waits:
                for _ in range(WAITS_MAX):
                    before = len(self._contents)
                    await asyncio.wait({self._task}, timeout=WAIT_S)
                    if len(self._contents) == before:
                        break
            self._collect(now)

    def _collect(self, now: datetime) -> None:
        if self._task is None:
            return
        if self._contents != self.found:
            self.found = {**self._contents}
        if self._task.done():
            task, self._task = self._task, None
            if task.exception() is not None:
                self._retry_at = now + RETRY
            task.result()
            if all(isinstance(one, Known) for one in self._contents.values()):
                self._retry_at, self._retries = None, 0
            elif self._retry_at is None:
                self._retries = min(self._retries + 1, RETRIES_MAX)
                self._retry_at = now + self._retries * RETRY

    async def _open_all(
        self, observed: Observed, lists: Archives, workers: int, *, is_retry: bool
    ) -> None:
        answered = {
            name: one.value for name, one in lists.on_storage.items() if isinstance(one, Known)
        }
        series = (
            (guest, backups)
            for listed in {**lists.single, **answered}.values()
            for vmid, backups in listed.items()
            if (guest := observed.guests.get(vmid)) is not None and not guest.template
        )
        needed = set[str]()

        async def work() -> None:
            for guest, backups in series:
                needed.update(
                    await self._open(guest, backups, observed.taken_at, is_retry=is_retry)
                )

        await asyncio.gather(*(work() for _ in range(workers)))
        self._contents = {
            volume: one
            for volume, one in self._contents.items()
            if volume in needed
            or (isinstance(one, Known) and volume.partition(":")[0] not in answered)
        }

    @progress.watched(LONG_READS)
    async def _open(
        self, guest: ObservedGuest, backups: Sequence[Archive], now: datetime, *, is_retry: bool
    ) -> list[str]:
        """Open backups until one is the guest's, and return their volumes."""
        volumes, failures = [], 0
        for one in reversed(backups):
            if one.kind is not guest.kind or not one.is_usable:
                continue
            found = self._contents.get(one.volume)
            if found is None or (is_retry and isinstance(found, Unknown)):
                read = await read_config(self._api, one.node, one.volume)
                found = self._contents[one.volume] = (
                    Known(BackupContent(kind=one.kind, config=read.value))
                    if isinstance(read, Known)
                    else read
                )
            volumes.append(one.volume)
            failures += isinstance(found, Unknown)
            is_last = isinstance(found, Known) and _ends_series(found.value.config, guest)
            if failures == FAILURES_MAX or (is_last and one.taken_at <= now):
                break
        return volumes


def _ends_series(saved: GuestConfig, guest: ObservedGuest) -> bool:
    """Return whether older backups can't change the status of a guest."""
    if not isinstance(guest.config, Known):
        return True
    is_in_use = saved.mark is None or saved.mark.is_in_use
    return is_in_use and saved.hardware_id == guest.config.value.hardware_id
