"""Find traces of an earlier qlop: its tasks, and backups of its guests.

This runs once for each process, if the journal may be older or newer than the cluster.
"""

import asyncio
from collections.abc import Iterable

from qlop.model.ids import NodeName, VmId
from qlop.model.observed.last_known import ArchivedGuest
from qlop.model.observed.reading import Known
from qlop.model.observed.state import ObservedTask
from qlop.model.observed.vmid_uses import StoredVolume, VmidUses
from qlop.observer.plan_questions.guest_tasks import tasks_in
from qlop.ports import PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers import parse_backup_content
from qlop.pve.reads import api_reads

TIMEOUT_S = 30.0
BACKUPS_MAX = 500
"""The number of deleted guests whose backups are read, beginning with the newest backup."""
CONCURRENCY = 6


class PastReader:
    """Reads the old tasks and the backups once, and keeps the results."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self.tasks: tuple[ObservedTask, ...] | None = None
        """Tasks of qlop's user, None if they were not read."""
        self.archived: tuple[ArchivedGuest, ...] | None = None
        """Guests with an owner mark that exist only in backups, None if they were not read."""
        self._partial: VmidUses | None = None
        """The data of ``archived``, if a storage did not list all its backups."""

    async def read_tasks(self, user: str, nodes: Iterable[NodeName]) -> None:
        """Read the tasks of a user from the task lists of all nodes."""
        if self.tasks is not None:
            return
        found = await tasks_in(self._api, [read_calls.user_tasks(node, user) for node in nodes])
        self.tasks = found.value if isinstance(found, Known) else None

    async def read_archived(self, uses: VmidUses | None, guests: frozenset[VmId]) -> None:
        """Read the owner marks in the backups of deleted guests.

        If a storage answers only for single VMIDs, the backups of these are read.
        """
        if uses is None or uses.unread or (uses.unlisted and not uses.checked):
            return
        if self.archived is not None and (self._partial is None or self._partial is uses):
            return
        self._partial = uses if uses.unlisted else None
        backups = [volume for volume in uses.volumes.values() if volume.is_backup]
        left = sorted(
            (backup for backup in backups if backup.vmid not in guests),
            key=lambda backup: backup.taken_at.timestamp() if backup.taken_at is not None else 0.0,
            reverse=True,
        )
        limit = asyncio.Semaphore(CONCURRENCY)

        async def read(backup: StoredVolume) -> ArchivedGuest | None:
            async with limit:
                call = read_calls.backup_config(backup.node, backup.volume)
                answer = await api_reads.read(self._api, call, TIMEOUT_S)
            if not isinstance(answer, Known):
                return None
            return parse_backup_content.parse_archived(answer.value, backup)

        found = await asyncio.gather(*(read(backup) for backup in left[:BACKUPS_MAX]))
        self.archived = tuple(guest for guest in found if guest is not None)
