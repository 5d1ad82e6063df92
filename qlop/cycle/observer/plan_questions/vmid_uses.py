"""Read which volumes, backups and backup jobs exist for each VMID, before a VMID is used.

PVE runs ``qemu-img`` for each disk image on a file storage, and a backup server reads each backup.
So these storages are asked for single VMIDs. The others are listed by content type. A shared
storage is read through one node only.
"""

import asyncio
from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from itertools import chain, count

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_site
from qlop.adapters.pve.reads import api_reads, next_id, single_vmids
from qlop.adapters.pve.reads.assemble import Overview
from qlop.model.ids import StorageId, VmId
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.vmid_uses import StoredVolume, VmidUses
from qlop.model.reading import Known, Unknown
from qlop.ports import PveApi

TIMEOUT_S = 30.0
"""The timeout of pveproxy for requests to other nodes."""

PERIOD = timedelta(minutes=10)
"""How old the data may be. If a guest disappears, it is read again at once."""

RETRY = timedelta(minutes=1)
"""The same if something could not be read, or ``next-id`` is enforced.

A dead network mount costs ``TIMEOUT_S`` each time.
"""

_DISKS = frozenset({"images", "rootdir"})
_RELEVANT = _DISKS | {"backup"}
_BLOCK_PLUGINS = frozenset(
    {"lvm", "lvmthin", "zfspool", "zfs", "rbd", "iscsi", "iscsidirect", "nvmeof"}
)
"""Storage types that list all their volumes with one command, also for a single VMID."""

_Volumes = Known[tuple[StoredVolume, ...]] | Unknown


class VmidUseReader:
    """Reads and keeps the data as long as a plan needs it."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self.found: VmidUses | None = None
        """The data, None if no plan needs it. This is the same object until the next read."""
        self._read_at: datetime | None = None
        self._guests: frozenset[VmId] = frozenset()
        self._storages: frozenset[StorageId] = frozenset()

    async def read_due(
        self,
        now: datetime,
        *,
        wanted: bool,
        guests: Iterable[VmId],
        overview: Overview,
        vmids: frozenset[VmId] = frozenset(),
        all_backups: bool = False,
        own_vmids: Sequence[Sequence[int]] = (),
    ) -> None:
        """Read the data if it is needed and missing or old; forget it if it is not needed."""
        if not wanted:
            self.found = None
            return
        uses, before, self._guests = self.found, self._guests, frozenset(guests)
        stores = [*overview.stores(_RELEVANT)]
        slow = [store for store in stores if _is_slow(store)]
        storages = frozenset(store.storage for store in stores)
        is_changed = not before <= self._guests or not storages <= self._storages
        if uses is None or is_changed or self._is_old(uses, now):
            uses = await self._list([store for store in stores if store not in slow], overview)
            uses = replace(uses, checked=frozenset() if slow or _is_unique(uses) else None)
            self._read_at, self._storages = now, storages
        if uses.checked is not None and not vmids <= uses.checked:
            uses = await self._look_for(uses, vmids, slow)
        if all_backups and not uses.has_all_backups:
            uses = await self._list_backups(uses, _answering(uses, slow), own_vmids)
        self.found = uses

    def _is_old(self, uses: VmidUses, now: datetime) -> bool:
        period = RETRY if uses.unread or uses.unread_disks or uses.policy else PERIOD
        return self._read_at is None or abs(now - self._read_at) >= period

    async def _list(self, stores: Sequence[ObservedStorage], overview: Overview) -> VmidUses:
        jobs = read_calls.backup_jobs()
        in_jobs, policy = await asyncio.gather(
            api_reads.ask(self._api, jobs, parse_site.parse_job_vmids, TIMEOUT_S),
            next_id.enforced_policy(self._api),
        )
        uses = (
            VmidUses(in_jobs=in_jobs.value, policy=policy)
            if isinstance(in_jobs, Known)
            else VmidUses(unread=(in_jobs.reason,), policy=policy)
        )
        lists = [
            (store, kind) for store in stores for kind in sorted(store.listed_content & _RELEVANT)
        ]
        answers = await asyncio.gather(*(self._volumes(*one) for one in lists))
        read = zip((store for store, _ in lists), answers, strict=True)
        return _with(uses, [*overview.unavailable(_RELEVANT), *read])

    async def _look_for(
        self, uses: VmidUses, vmids: frozenset[VmId], stores: Sequence[ObservedStorage]
    ) -> VmidUses:
        """Ask storages for some VMIDs. For each that is in use, the plan will need a later one."""
        loop, checked = asyncio.get_running_loop(), {*(uses.checked or ())}
        due, deadline = deque(sorted(vmids - checked)), loop.time() + TIMEOUT_S
        passed = {*checked, *due, *self._guests, *uses.volumes, *uses.in_jobs, *uses.used_before}
        while due and loop.time() < deadline:
            vmid = due.popleft()
            if _is_unique(uses) and await next_id.was_used(self._api, vmid):
                uses = replace(uses, used_before=uses.used_before | {vmid})
            if vmid in vmids or vmid not in uses.used_before:
                asked = _answering(uses, stores)
                answers = await asyncio.gather(*(self._volumes(store, vmid) for store in asked))
                uses = _with(uses, zip(asked, answers, strict=True))
                checked.add(vmid)
            if vmid in uses.volumes or vmid in uses.in_jobs or vmid in uses.used_before:
                due.append(VmId(next(one for one in count(vmid) if one not in passed)))
                passed.add(due[-1])
        return replace(uses, checked=frozenset(checked))

    async def _list_backups(
        self, uses: VmidUses, slow: Sequence[ObservedStorage], own_vmids: Sequence[Sequence[int]]
    ) -> VmidUses:
        stores = [store for store in slow if "backup" in store.content]
        answers = await asyncio.gather(*(self._volumes(store, "backup") for store in stores))
        read = [*zip(stores, answers, strict=True)]
        unlisted = {store.storage for store, answer in read if isinstance(answer, Unknown)}
        uses = _with(uses, [one for one in read if isinstance(one[1], Known)])
        for store, answer in read:
            if isinstance(answer, Unknown) and store.plugin in single_vmids.PLUGINS:
                found = await single_vmids.read(
                    partial(self._volumes, store), own_vmids, self._guests
                )
                uses = _with(uses, [(store, Known(tuple(chain.from_iterable(found.values()))))])
        return replace(uses, unlisted=tuple(sorted(unlisted)), has_all_backups=True)

    async def _volumes(self, store: ObservedStorage, only: str | VmId) -> _Volumes:
        call = read_calls.storage_volumes(store.node, store.storage, only)
        answer = await api_reads.read(self._api, call, TIMEOUT_S)
        if isinstance(answer, Unknown) and answer.is_refused:
            return answer
        if isinstance(answer, Unknown):
            return Unknown(f"storage {store.storage} on {store.node} does not answer")
        return parse_site.parse_stored(answer.value, store.node)


def _answering(uses: VmidUses, stores: Iterable[ObservedStorage]) -> list[ObservedStorage]:
    silent = uses.unread_backups | uses.unread_disks.keys()
    return [store for store in stores if store.storage not in silent]


def _is_unique(uses: VmidUses) -> bool:
    """Return whether PVE allows each VMID only once. It has no list of the used ones."""
    return uses.policy is not None and uses.policy.is_unique


def _is_slow(store: ObservedStorage) -> bool:
    """Return whether a list takes time for each volume (``list_volumes`` of the storage plugins)."""
    has_files = store.plugin not in _BLOCK_PLUGINS and bool(store.listed_content & _DISKS)
    return has_files or store.plugin == "pbs"


def _with(uses: VmidUses, answers: Iterable[tuple[ObservedStorage, _Volumes]]) -> VmidUses:
    """Return the data with the answers of some storages."""
    for store, answer in answers:
        if isinstance(answer, Unknown) and "backup" in store.content:
            uses = replace(uses, unread=tuple(dict.fromkeys((*uses.unread, answer.reason))))
            uses = replace(uses, unread_backups=uses.unread_backups | {store.storage})
        elif isinstance(answer, Unknown):
            uses = replace(uses, unread_disks={**uses.unread_disks, store.storage: answer.reason})
        elif answer.value:
            volumes = dict(uses.volumes)
            for one in answer.value:
                volumes[one.vmid] = max(volumes.get(one.vmid, one), one, key=StoredVolume.rank)
            backups = {one for one in answer.value if one.is_backup and one.taken_at}
            disks = {one for one in answer.value if not one.is_backup}
            uses = replace(
                uses, volumes=volumes, backups=uses.backups | backups, disks=uses.disks | disks
            )
    return uses
