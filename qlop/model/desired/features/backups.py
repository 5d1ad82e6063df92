"""Describe how the guests of a service are backed up."""

from dataclasses import dataclass, field
from datetime import timedelta
from enum import Enum

from qlop.model.desired.backup_retention import Retention, RetentionPolicy
from qlop.model.desired.schedule import Schedule
from qlop.model.ids import StorageId


class BackupMode(Enum):
    """What PVE does with a running guest during a backup."""

    SNAPSHOT = "snapshot"
    """The guest keeps running."""
    SUSPEND = "suspend"
    """The guest is paused for a moment."""
    STOP = "stop"
    """The guest is shut down, and started again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupPolicy:
    """When the guests of a service are backed up, where to, and how long backups are kept.

    ``data_loss_max`` is how old the newest backup may be. None: as old as two scheduled times.
    ``restore_time_max`` is how long a restore may take in a restore test.
    """

    schedule: Schedule
    storage: StorageId
    keep: Retention = field(default_factory=Retention)
    mode: BackupMode = BackupMode.SNAPSHOT
    data_loss_max: timedelta | None = None
    restore_time_max: timedelta | None = None
    encrypted: bool = False
    """Only a storage that encrypts backups may be used."""

    @property
    def retention(self) -> RetentionPolicy:
        """Return all that decides how long a backup is kept."""
        return RetentionPolicy(keep=self.keep, cron=self.schedule.cron.text, place=self.storage)
