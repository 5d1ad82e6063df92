"""Describe how well each guest is backed up."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.history.restore_tests import RestoreTested
from qlop.model.ids import GuestName, StorageId, VmId
from qlop.model.orders import Restore


class BackupState(Enum):
    """The state of a guest's backups. The values are for metrics and people."""

    GOOD = "good"
    LATE = "late"
    """The newest usable backup is older than the manifest allows."""
    MISSING = "missing"
    """The guest has no usable backup."""
    DAMAGED = "damaged"
    """The newest backup is empty, or its verification or its restore test has failed."""
    SMALL = "small"
    """The newest backup is much smaller than the ones before."""
    UNKNOWN = "unknown"
    """A storage does not answer, so newer backups may exist."""
    HELD = "held"
    """The newest backup is good, but the job for the next ones is held."""
    UNDECLARED = "undeclared"
    """The manifest declares no backups for the guest."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupStatus:
    """The backups of a guest. ``newest_at`` is the start of its newest usable backup."""

    guest: GuestName
    state: BackupState
    message: str = ""
    """What is wrong, and what to do. Empty if nothing is."""
    newest_at: datetime | None = None
    storage: StorageId | None = None
    size_bytes: int = 0
    usual_bytes: int = 0
    """The median size of the backups before. 0 if there are too few."""
    left_out: tuple[str, ...] = ()
    """Disks of the guest that are in no backup."""
    needs_root: tuple[str, ...] = ()
    """Why only root can restore the guest. Empty if qlop can."""
    data_loss_max: timedelta | None = None
    is_guest_missing: bool = False
    needs_qlop: bool = False
    """No job of PVE makes the backups, so none is made while qlop is off."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedBackup:
    """One backup of a guest, or of a guest that it has replaced."""

    taken_at: datetime
    vmid: VmId
    volume: str
    size_bytes: int
    is_protected: bool
    counts: bool
    is_in_doubt: bool
    reason: str
    """Why the backup does not count, or why this is in doubt."""
    is_default: bool
    """``qlop restore`` takes this backup, unless it is given a time."""
    restore_test: RestoreTested | None
    """The last restore test of this backup."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OfferedRestore:
    """The order that would restore a missing guest, and what a person has to know before."""

    order: Restore
    taken_at: datetime
    warnings: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class GuestBackups:
    """All backups of a guest, the newest first. The storages ``unread`` may have more."""

    guest: GuestName
    backups: tuple[ListedBackup, ...]
    unread: tuple[StorageId, ...]
    unreadable: tuple[str, ...] = ()
    """What else may be a backup of this guest, and could not be read."""
    hint: str = ""
