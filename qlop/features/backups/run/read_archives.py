"""Read the backups of all guests, and what PVE would delete of them.

This takes one call for each storage and node, and one for each preview. A backup server that can't
list everything is asked for single VMIDs.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from itertools import chain

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_archives
from qlop.adapters.pve.reads import api_reads, encryption_keys, single_vmids
from qlop.adapters.pve.reads.archives import VERIFYING
from qlop.adapters.pve.reads.assemble import Overview
from qlop.adapters.system import progress
from qlop.features.backups.run.idle_nodes import IdleNodes
from qlop.model.archives.archives import (
    Archive,
    Archives,
    PruneRequest,
    by_guest,
    is_prune_refusal,
)
from qlop.model.bugs import LONG_READS
from qlop.model.evidence import Fact, ReadTimes
from qlop.model.ids import StorageId, VmId
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import ObservedTask
from qlop.model.reading import Known, Reading, Unknown
from qlop.ports import PveApi

TIMEOUT_S = 30.0
"""The timeout of pveproxy for requests to other nodes."""

WAIT_S = 5.0
"""How long an observation waits for the lists."""

PREVIEW_TIMEOUT_S = 10.0

SECOND_PREVIEW_S = 2.0
"""After this pause, a preview that a backup server has refused for the first time is repeated."""

PERIOD = timedelta(minutes=10)
"""How old the lists may be. After the end of a backup they are read again at once."""

RETRY = timedelta(minutes=2)
"""The same if a storage did not answer."""

BACKUP = frozenset({"backup"})
_CHANGING = frozenset({"vzdump", "prunebackups", "imgdel"})
"""Tasks that add or delete backups."""

Pruned = Reading[tuple[str, ...]]
Listed = Known[tuple[Archive, ...]] | Unknown


class ArchiveReader:
    """Reads and keeps the lists as long as a plan or the status needs them."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self.found: Archives | None = None
        """The lists, None if no plan needs them. This is the same object until they change."""
        self.listed: Archives | None = None
        """The last lists, also if only the status needs them."""
        self._is_wanted = False
        self.pruned: Mapping[PruneRequest, Pruned] = {}
        self.read_at: ReadTimes = {}
        self.idle = IdleNodes()
        self._began_at: ReadTimes = {}
        self._read_at: datetime | None = None
        self._reading: asyncio.Task[Archives] | None = None
        """The current read. It may take longer than an observation."""
        self._ended: frozenset[str] = frozenset()
        self._active: frozenset[StorageId] = frozenset()
        self._refusing: set[StorageId] = set()
        """The backup servers that have refused the last two previews."""
        self._is_outdated = True
        """Whether backups have changed since the beginning of the last read."""

    def forget(self) -> None:
        """Read the lists again when a plan needs them next."""
        self._is_outdated = True

    async def discard(self) -> None:
        """Drop the lists for the status. PVE has filtered them by earlier privileges."""
        await self.close()
        self.listed = None
        self._is_outdated = True

    async def close(self) -> None:
        """Cancel the current read."""
        if self._reading is not None:
            self._reading.cancel()
            await asyncio.gather(self._reading, return_exceptions=True)
            self._reading = None

    async def read_due(
        self,
        now: datetime,
        *,
        wanted: bool,
        previews: frozenset[PruneRequest],
        tasks: Sequence[ObservedTask],
        overview: Overview,
        own_vmids: Sequence[Sequence[int]] = (),
        guests: frozenset[VmId] = frozenset(),
        for_status: bool = False,
    ) -> None:
        """Read what is needed and missing or old; forget what is not needed.

        A storage that does not answer delays an observation by ``WAIT_S`` only. Until then the
        earlier lists are used. Lists that are only ``for_status`` delay nothing.
        """
        idle = self.idle.take(now, overview, tasks)
        if wanted and not self._is_wanted:  # A plan begins with new lists.
            await self.close()
            self._is_outdated = True
        self._is_wanted = wanted
        if not wanted:
            self.found, self.pruned = None, {}
        if not (wanted or for_status):
            self.listed, self.read_at = None, {}
            return
        ended = frozenset(
            task.upid for task in tasks if task.exit_status and task.verb in _CHANGING
        )
        self._is_outdated |= not ended <= self._ended
        self._ended = ended
        # A storage that was off is in no list. Its server may be a guest that has just booted.
        active = frozenset(store.storage for store in overview.stores(BACKUP))
        self._is_outdated |= not active <= self._active
        self._active = active
        if self._reading is None and (self._is_outdated or not self._is_fresh(now)):
            self._is_outdated, self._began_at = False, {Fact.BACKUPS: now}
            self._reading = asyncio.create_task(
                self._read(overview, own_vmids, guests), name="read backups"
            )
        await self._collect(now)
        if self._reading is not None or self._is_outdated:
            idle = frozenset()
        if self.found is not None and self.found.idle_nodes != idle:
            self.found = replace(self.found, idle_nodes=idle)
        if self.found is not None and previews != self.pruned.keys():
            await self._read_previews(previews, overview)

    async def _collect(self, now: datetime) -> None:
        """Take the result of the current read, if it is there in time."""
        if self._reading is not None and self._is_wanted:
            with progress.waiting():
                await asyncio.wait({self._reading}, timeout=WAIT_S)
        if self._reading is None or not self._reading.done():
            return
        finished = self._reading
        self._reading = None
        self._is_outdated |= finished.exception() is not None
        found = finished.result()
        self._read_at, self.read_at = now, self._began_at
        self.listed = self.listed if found == self.listed else found
        if not self._is_wanted:
            return
        if self.found is None or replace(found, idle_nodes=self.found.idle_nodes) != self.found:
            self.found, self.pruned = found, {}
        self.pruned = {one: got for one, got in self.pruned.items() if isinstance(got, Known)}

    async def _read_previews(self, asked: frozenset[PruneRequest], overview: Overview) -> None:
        missing = sorted(asked - self.pruned.keys(), key=lambda one: one.vmid)
        answers = await asyncio.gather(*(self._pruned(one, overview) for one in missing))
        known = {one: self.pruned[one] for one in asked if one in self.pruned}
        self.pruned = known | dict(zip(missing, answers, strict=True))

    def _is_fresh(self, now: datetime) -> bool:
        if self.listed is None or self._read_at is None:
            return False
        is_complete = all(
            isinstance(found, Known) or self.listed.single.get(name)
            for name, found in self.listed.on_storage.items()
        )
        return now - self._read_at < (PERIOD if is_complete else RETRY)

    @progress.watched(LONG_READS)
    async def _read(
        self, overview: Overview, own_vmids: Sequence[Sequence[int]], guests: frozenset[VmId]
    ) -> Archives:
        stores = list(overview.stores(BACKUP))
        nodes = sorted(overview.online)
        keys, lists, zones = await asyncio.gather(
            encryption_keys.read(self._api),
            asyncio.gather(*(self._archives(store) for store in stores)),
            asyncio.gather(
                *(
                    api_reads.ask(
                        self._api,
                        read_calls.node_time(node),
                        parse_archives.parse_zone,
                        TIMEOUT_S,
                    )
                    for node in nodes
                )
            ),
        )
        single = {
            store.storage: await single_vmids.read(
                partial(self._of_vmid, store, keys), own_vmids, guests
            )
            for store, listed in zip(stores, lists, strict=True)
            if isinstance(listed, Unknown) and store.plugin in single_vmids.PLUGINS
        }
        lists = await asyncio.gather(*(self._with_keys(one, keys) for one in lists))
        return Archives(
            single={
                name: {**found, **by_guest(chain(*found.values()))}
                for name, found in single.items()
            },
            on_storage=_joined(zip(stores, lists, strict=True)),
            encrypting=keys
            if isinstance(keys, Unknown)
            else Known(frozenset(name for name, key in keys.value.items() if key)),
            zones={
                node: zone.value
                for node, zone in zip(nodes, zones, strict=True)
                if isinstance(zone, Known)
            },
        )

    async def _of_vmid(
        self, store: ObservedStorage, keys: encryption_keys.Keys, vmid: VmId
    ) -> Listed:
        return await self._with_keys(await self._archives(store, vmid), keys)

    async def _with_keys(self, listed: Listed, keys: encryption_keys.Keys) -> Listed:
        if isinstance(listed, Unknown):
            return listed
        return await encryption_keys.checked(self._api, listed.value, keys)

    async def _archives(self, store: ObservedStorage, vmid: VmId | None = None) -> Listed:
        parse_answer = partial(
            parse_archives.parse_archives,
            node=store.node,
            storage=store.storage,
            verifies=store.plugin in VERIFYING,
        )
        call = read_calls.storage_backups(store.node, store.storage)
        if vmid is not None:
            call = read_calls.guest_backups(store.node, store.storage, vmid)
        return await api_reads.ask(self._api, call, parse_answer, TIMEOUT_S)

    async def _pruned(self, asked: PruneRequest, overview: Overview) -> Pruned:
        """Return a preview. PVE has one text for a missing privilege and for a passing failure."""
        answer = await self._preview(asked, overview)
        if is_prune_refusal(answer) and asked.storage not in self._refusing:
            await asyncio.sleep(SECOND_PREVIEW_S)
            answer = await self._preview(asked, overview)
        if is_prune_refusal(answer):
            self._refusing.add(asked.storage)
        else:
            self._refusing.discard(asked.storage)
        return answer

    async def _preview(self, asked: PruneRequest, overview: Overview) -> Pruned:
        """Return what PVE would delete. A local storage has other backups on each node."""
        stores = [store for store in overview.stores(BACKUP) if store.storage == asked.storage]
        answers = await asyncio.gather(
            *(
                api_reads.ask(
                    self._api,
                    read_calls.prune_preview(store.node, asked),
                    parse_archives.parse_pruned,
                    PREVIEW_TIMEOUT_S,
                )
                for store in stores
            )
        )
        unread = [answer for answer in answers if isinstance(answer, Unknown)]
        if unread or not answers:
            return unread[0] if unread else Unknown(f"storage {asked.storage} is not available")
        return Known(
            tuple(
                volume
                for answer in answers
                if isinstance(answer, Known)
                for volume in answer.value
            )
        )


def _joined(
    lists: Iterable[tuple[ObservedStorage, Listed]],
) -> Mapping[StorageId, Reading[Mapping[VmId, tuple[Archive, ...]]]]:
    """Return the backups by storage and guest. If one node does not answer, all are unknown."""
    answers: dict[StorageId, list[Listed]] = {}
    for store, answer in lists:
        answers.setdefault(store.storage, []).append(answer)
    found: dict[StorageId, Reading[Mapping[VmId, tuple[Archive, ...]]]] = {}
    for storage, read in answers.items():
        unread = next((answer for answer in read if isinstance(answer, Unknown)), None)
        known = (answer.value for answer in read if isinstance(answer, Known))
        found[storage] = unread or Known(by_guest(chain.from_iterable(known)))
    return found
