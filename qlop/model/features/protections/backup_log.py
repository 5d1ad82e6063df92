"""Describe what the log of a backup task says."""

from collections.abc import Mapping
from dataclasses import field
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.archives.backup_job import DefaultsByPlace
from qlop.model.ids import NodeName, VmId
from qlop.model.reading import Known
from qlop.model.value_class import value_class

_ZONE_STEP = timedelta(minutes=15)
"""Each time zone is a multiple of this away from UTC."""


class Phase(Enum):
    """What a running backup does. That decides how often PVE writes a line."""

    WAITS = "waits"
    """Another backup has the global lock of the node."""
    COPIES_VM = "copies-vm"
    """PVE writes a line for each percent."""
    UPLOADS = "uploads"
    """A new client of Proxmox Backup Server writes the size of a container each minute."""
    SILENT_COPY = "silent-copy"
    """tar, rsync and older clients write nothing until their end. Nor does a validation."""
    BETWEEN_GUESTS = "between-guests"
    """A hook script may run, for example to upload the backups."""


@value_class
class BackupLog:
    """The log of a task ``vzdump``, which may still run."""

    options: Mapping[str, str] | None = None
    """Its command line. None if the task has not got that far."""
    named: frozenset[VmId] = frozenset()
    elsewhere: frozenset[VmId] = frozenset()
    """The chosen guests that were on other nodes."""
    saved: frozenset[VmId] = frozenset()
    """Their backups are complete, even if the pruning has failed afterwards."""
    server_times: Mapping[VmId, datetime] = field(default_factory=dict)
    """The times of those on a Proxmox Backup Server."""
    local_times: Mapping[VmId, datetime] = field(default_factory=dict)
    """When each guest had its turn. The log has no time zone, so these are written as if in UTC."""
    folder: str = ""
    """Where the files were written. A backup server has none."""
    errors: Mapping[VmId, str] = field(default_factory=dict)
    lock_error: str = ""
    phase: Phase = Phase.BETWEEN_GUESTS
    current: VmId | None = None
    steps: int = 0
    """The number of lines that show progress."""
    last_line: str = ""
    limit_bytes_per_s: int = 0

    @property
    def is_scheduled(self) -> bool:
        """Return whether PVE's scheduler or cron has started the task."""
        return (self.options or {}).get("quiet") == "1"

    @property
    def storage(self) -> str:
        """Return the storage, empty if the task has used the default of its node."""
        return (self.options or {}).get("storage", "")

    def storage_by(self, node: NodeName, defaults: DefaultsByPlace) -> str:
        """Return the one storage that has got the backups, empty if none is known.

        A task without ``--storage`` has written to a folder, or to its node's default backup server.
        """
        if self.storage:
            return self.storage
        if not self.folder and not self.server_times:  # It has written to its standard output.
            return ""
        for (place, name), found in defaults.items():
            is_candidate = place == node and bool(name) == bool(self.folder)
            if is_candidate and isinstance(found, Known) and found.value.folder == self.folder:
                return found.value.storage
        return ""

    def times(self, started_at: datetime, ended_at: datetime) -> dict[VmId, datetime]:
        """Return the time of each complete backup, given those of the task.

        The first guest shows the time zone. After a long wait for the lock, the times are too early.
        After the start of summer time, they are up to an hour too late, but never after the task.
        """
        first = next(iter(self.local_times.values()), started_at)
        offset = (first - started_at) // _ZONE_STEP * _ZONE_STEP
        times = {}
        for vmid in self.saved:
            at = self.local_times.get(vmid, first) - offset
            times[vmid] = max(started_at, min(at, ended_at))
        return times | dict(self.server_times)
