"""Find the times of the backups that PVE hides from the API token.

PVE lists a backup only for a token that may also delete it, and leaves it out without an error
(``check_volume_access``, PVE/Storage.pm). The preview of a pruning has all backups. But from
pve-storage 9.1.16 on, PVE refuses it to such a token too. And for a Proxmox Backup Server, it runs
one ``prune --dry-run`` for each guest, which is slow and often forbidden. In both cases, the logs
of the backup tasks are read instead.
"""

import asyncio
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime, timedelta
from functools import partial
from itertools import product

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.calls.protections.backups import oldest_tasks, whole_log
from qlop.adapters.pve.parsers import parse, parse_risks
from qlop.adapters.pve.parsers.parse_backups import parse_defaults
from qlop.adapters.pve.parsers.parse_protections.backup_log import parse_backup_log
from qlop.adapters.pve.reads.api_reads import ask
from qlop.adapters.pve.reads.assemble import Overview
from qlop.model.archives import backup_job
from qlop.model.archives.archives import unread_text
from qlop.model.evidence import Fact
from qlop.model.features.protections.backup_log import BackupLog
from qlop.model.features.risks import RECENT, HiddenBackups
from qlop.model.ids import NodeName, StorageId, Upid, VmId
from qlop.model.observed.account import TokenRights
from qlop.model.observed.job_coverage import jobs_in
from qlop.model.observed.lasting import is_lasting
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import Observed, ObservedTask
from qlop.model.reading import Known, Unknown
from qlop.model.times.calendar_event import parse_event
from qlop.model.value_class import value_class
from qlop.ports import PveApi

TIMEOUT_S = 5.0
"""For all previews, and for all logs. Logs that were read are kept for the next attempt."""
LOGS_AT_ONCE = 4
OLDEST_EVERY = timedelta(hours=6)
TASKS_MAX = 5000

_ZONES = timedelta(hours=15)
"""No time zone is further from UTC."""

_Times = dict[StorageId, dict[VmId, datetime]]


@value_class
class _Logged:
    """The backups of one task. ``storage`` is empty if they are in a folder of no storage."""

    started_at: datetime
    storage: StorageId
    times: Mapping[VmId, datetime]


class HiddenBackupReader:
    """Reads the times of the backups that PVE hides from the API token.

    It reads whenever the lists of backups were read. A token that sees them all reads nothing.
    """

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._read_for: datetime | None = None
        self._refused: set[StorageId] = set()
        self._refused_with: tuple[TokenRights, date] | None = None
        """A refused preview is tried again after a change of privileges, and once a day."""
        self._logs: dict[Upid, _Logged] = {}
        self._oldest: dict[NodeName, datetime] = {}
        self._oldest_read_at: dict[NodeName, datetime] = {}
        self.found: HiddenBackups | None = None

    async def read_due(self, observed: Observed, overview: Overview, *, wanted: bool) -> None:
        """Read the times if they are needed and old; forget them if they are not needed."""
        listed_at, rights = observed.read_at.get(Fact.BACKUPS), observed.own_rights
        lists = observed.listed_backups
        if not wanted or lists is None or rights is None:
            self.found = self._read_for = None
        elif listed_at != self._read_for:
            stores = [
                store
                for store in overview.stores(frozenset({"backup"}))
                if isinstance(lists.on_storage.get(store.storage), Known)
                and not all(rights.sees_backups(vmid, store.storage) for vmid in observed.guests)
            ]
            self.found, self._read_for = await self._read(stores, observed, rights), listed_at

    async def _read(
        self, stores: Sequence[ObservedStorage], observed: Observed, rights: TokenRights
    ) -> HiddenBackups:
        if self._refused_with != (rights, observed.taken_at.date()):
            self._refused = set()
            self._refused_with = rights, observed.taken_at.date()

        newest: _Times = {store.storage: {} for store in stores}
        servers = {store.storage for store in stores if store.plugin == "pbs"}
        asked = [store for store in stores if store.storage not in servers | self._refused]
        answers = await asyncio.gather(*(self._preview(store, observed) for store in asked))
        doubts = {}
        for store, answer in zip(asked, answers, strict=True):
            if isinstance(answer, Known):
                _add(newest[store.storage], answer.value)
            elif answer.is_refused:
                self._refused.add(store.storage)
            else:
                doubts[store.storage] = unread_text([store.storage])

        logged = {name: newest[name] for name in sorted(newest.keys() & (servers | self._refused))}
        if not logged:
            return HiddenBackups(newest=newest, doubts=doubts)
        since = _needed_since(observed)
        tasks, unread_nodes = await self._tasks(observed, rights, since)
        missing = {*_expected(observed, logged.keys())}
        unread = await self._add_logs(logged, tasks, missing, observed)
        self._add_dropped(logged, since)
        for node in sorted({observed.guests[vmid].node for name, vmid in missing if name}):
            if node not in unread_nodes and not await self._read_oldest(node, observed.taken_at):
                unread_nodes.add(node)
        return HiddenBackups(
            newest=newest,
            doubts=doubts,
            from_task_logs=tuple(logged),
            logs_since=max((task.ended_at or observed.taken_at for task in unread), default=since),
            logs_gap="the log of a backup task could not be read" if unread else "",
            unread_nodes=tuple(sorted(unread_nodes)),
            oldest_tasks=dict(self._oldest),
        )

    async def _preview(
        self, store: ObservedStorage, observed: Observed
    ) -> Known[Mapping[VmId, datetime]] | Unknown:
        parse_answer = partial(parse_risks.parse_newest_backups, guests=observed.guests)
        call = read_calls.backup_times(store.node, store.storage)
        return await ask(self._api, call, parse_answer, TIMEOUT_S)

    async def _add_logs(
        self,
        newest: _Times,
        tasks: Sequence[ObservedTask],
        missing: set[tuple[StorageId | None, VmId]],
        observed: Observed,
    ) -> list[ObservedTask]:
        """Add the backups of ``tasks`` until none is ``missing``. Return those with an unread log."""
        unread: list[ObservedTask] = []
        rest = [*tasks]
        with suppress(TimeoutError):
            async with asyncio.timeout(TIMEOUT_S):
                while rest and missing:
                    batch = rest[:LOGS_AT_ONCE]
                    logs = await asyncio.gather(*(self._log(task, observed) for task in batch))
                    del rest[:LOGS_AT_ONCE]
                    for task, log in zip(batch, logs, strict=True):
                        if log is None:
                            unread.append(task)
                        elif log.storage in newest:
                            _add(newest[log.storage], log.times)
                            missing -= {*product((log.storage, None), log.times)}
                return unread
        return [*unread, *rest]

    def _add_dropped(self, newest: _Times, since: datetime) -> None:
        """Add the kept logs. A busy node drops the task of a monthly job long before the next run."""
        self._logs = {upid: log for upid, log in self._logs.items() if log.started_at >= since}
        for log in self._logs.values():
            if log.storage in newest:
                _add(newest[log.storage], log.times)

    async def _read_oldest(self, node: NodeName, now: datetime) -> bool:
        """Note how far the task list of a node reaches. Return whether that is known."""
        if node in self._oldest_read_at and abs(now - self._oldest_read_at[node]) < OLDEST_EVERY:
            return True
        answer = await ask(self._api, oldest_tasks(node), parse.parse_tasks, TIMEOUT_S)
        if isinstance(answer, Unknown):
            return False
        self._oldest_read_at[node] = now
        if answer.value:
            self._oldest[node] = answer.value[-1].started_at
        return True

    async def _tasks(
        self, observed: Observed, rights: TokenRights, since: datetime
    ) -> tuple[tuple[ObservedTask, ...], set[NodeName]]:
        """Return the recent backup tasks, and the unread nodes. PVE hides tasks without ``Sys.Audit``."""
        nodes = [
            node
            for node in sorted(observed.nodes)
            if observed.is_online(node) and not rights.lacks("Sys.Audit", f"/nodes/{node}")
        ]
        calls = (read_calls.backup_tasks(node, since, limit=TASKS_MAX) for node in nodes)
        answers = await asyncio.gather(
            *(ask(self._api, call, parse.parse_tasks, TIMEOUT_S) for call in calls)
        )
        read = {
            node: one.value
            for node, one in zip(nodes, answers, strict=True)
            if isinstance(one, Known) and len(one.value) < TASKS_MAX
        }
        return (
            parse.newest_first(task for tasks in read.values() for task in tasks),
            observed.nodes.keys() - read.keys(),
        )

    async def _log(self, task: ObservedTask, observed: Observed) -> _Logged | None:
        """Return the backups of a task, None if they are unknown. A finished task is read once."""
        if task.upid in self._logs:
            return self._logs[task.upid]
        log = await ask(self._api, whole_log(task.node, task.upid), parse_backup_log)
        if isinstance(log, Unknown):
            return None
        storage = await self._storage_of(log.value, task.node, observed)
        if storage is None:
            return None
        times = log.value.times(task.started_at, task.ended_at or observed.taken_at)
        logged = _Logged(started_at=task.started_at, storage=StorageId(storage), times=times)
        if task.exit_status:
            self._logs[task.upid] = logged
        return logged

    async def _storage_of(self, log: BackupLog, node: NodeName, observed: Observed) -> str | None:
        """Return the storage of a task, empty for a folder of no storage, None if it is unknown."""
        if log.storage or not log.saved:
            return log.storage
        names = [""]
        if log.folder:
            stores = (store for store in observed.storages.values() if "backup" in store.content)
            names = [
                store.storage for store in stores if store.node == node and store.plugin != "pbs"
            ]
        defaults = {
            (node, name): await ask(
                self._api, read_calls.backup_defaults(node, name), parse_defaults
            )
            for name in names
        }
        if storage := log.storage_by(node, defaults):
            return storage
        return None if any(isinstance(found, Unknown) for found in defaults.values()) else ""


def _needed_since(observed: Observed) -> datetime:
    """Return a time before the last two runs of each job, in any time zone."""
    since = observed.taken_at - RECENT - _ZONES
    jobs = jobs_in(observed)
    if not isinstance(jobs, Known):
        return since
    for job in jobs.value.all:
        event = parse_event(job.found.options.get(backup_job.SCHEDULE, ""))
        if event is None:
            continue
        last = event.last_before(observed.taken_at - _ZONES, "UTC")
        before = last and event.last_before(last - timedelta(seconds=1), "UTC")
        if job.is_enabled and before is not None:
            since = min(since, before - _ZONES)
    return since


def _expected(
    observed: Observed, storages: Collection[StorageId]
) -> Iterator[tuple[StorageId | None, VmId]]:
    """Yield where each guest should have a backup. None is any of the storages."""
    jobs = jobs_in(observed)
    for vmid, guest in observed.guests.items():
        if is_lasting(guest):
            own = (
                jobs.value.covering(vmid, guest.node, guest.pool)
                if isinstance(jobs, Known)
                else ()
            )
            yield None, vmid
            yield from ((job.storage, vmid) for job in own if job.storage in storages)


def _add(newest: dict[VmId, datetime], more: Mapping[VmId, datetime]) -> None:
    newest |= {vmid: max(at, newest.get(vmid, at)) for vmid, at in more.items()}
