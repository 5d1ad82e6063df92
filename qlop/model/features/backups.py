"""The values of backups and scheduled snapshots: their policy and their status."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.archives.archives import Archive, key_text
from qlop.model.archives.retention import Retention, RetentionPolicy
from qlop.model.features.restore_tests import RestoreTested
from qlop.model.guest.guest import Disk
from qlop.model.ids import GuestName, StorageId, VmId
from qlop.model.times.schedule import Schedule
from qlop.model.value_class import value_class

# Describe how the guests of a service are backed up.


class BackupMode(Enum):
    """What PVE does with a running guest during a backup."""

    SNAPSHOT = "snapshot"
    """The guest keeps running."""
    SUSPEND = "suspend"
    """The guest is paused for a moment."""
    STOP = "stop"
    """The guest is shut down, and started again."""


@value_class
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


# Define the limits of scheduled snapshots.

SNAPSHOTS_MAX = 24
"""How many scheduled snapshots a guest may have."""

DAYS_MAX = 7
AGE_MAX = timedelta(days=DAYS_MAX)
"""How old scheduled snapshots become. They keep all data that was overwritten since then, and so
they fill the storage."""


# Describe how well each guest is backed up.


class BackupState(Enum):
    """The state of a guest's backups. The values are for metrics and people."""

    GOOD = "good"
    LATE = "late"
    """The newest usable backup is older than the manifest allows."""
    MISSING = "missing"
    """The guest has no usable backup."""
    DAMAGED = "damaged"
    """The newest backup is empty, has no key, or its verification or its restore test has failed."""
    SMALL = "small"
    """The newest backup is much smaller than the ones before."""
    NOT_VERIFIED = "not-verified"
    """The copy of the newest backup did not pass a check that only reports."""
    UNKNOWN = "unknown"
    """A storage does not answer, so newer backups may exist."""
    HELD = "held"
    """The newest backup is good, but the job for the next ones is held."""
    AT_RISK = "at-risk"
    """The newest backup is good, but something in PVE deletes backups that ``keep`` keeps, or older
    ones have no key, or have failed their verification."""
    UNDECLARED = "undeclared"
    """The manifest declares no backups for the guest."""


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class MissingKey:
    """An encryption key that backups on a storage need, and that the storage does not have."""

    storage: StorageId
    fingerprint: str

    @property
    def text(self) -> str:
        """Return what is missing."""
        return f"{key_text(self.fingerprint)}, which storage {self.storage} does not have"

    @property
    def remedy(self) -> str:
        """Return how to get the backups back. To enter the key would overwrite the present one."""
        return (
            "Find that key now: in your safe, or on a node in"
            f" /etc/pve/priv/storage/{self.storage}.enc.old. Add the datastore to PVE once more,"
            " under another name and with that key. If the key is lost for ever, delete these"
            " backups. See docs/backups.md#a-missing-encryption-key."
        )


@value_class
class Holdings:
    """What the storages have of one guest."""

    newest: tuple[Archive, ...] = ()
    """For each storage, the newest backup that a restore accepts."""
    unproven: tuple[tuple[Archive, str], ...] = ()
    """For each storage, a newer backup that may be another guest's, with the reason."""
    damaged: tuple[Archive, ...] = ()
    """The backups that have failed their verification."""
    missing_keys: tuple[MissingKey, ...] = ()
    slots: frozenset[str] | None = None
    """The disks in the newest backup, None if they are unknown."""

    def lacks(self, disk: Disk) -> bool:
        """Return whether the newest backup is known to lack a volume with data."""
        has_data = disk.storage is not None and not disk.is_cdrom
        return has_data and self.slots is not None and disk.slot not in self.slots


VERIFY_AGAIN = (
    "Backups share their data, so others may be damaged too. Check the disks of the backup server,"
    " and verify all backups again there. Then make a new backup, which can repair the old ones, and"
    " verify all once more. Delete a failed backup only after the new one has passed."
)


@value_class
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
    is_running: bool = False
    is_needed: bool = True
    """False if the manifest says that the guest needs no backup."""
    predecessor: VmId | None = None
    """The replaced guest that has a backup, while the guest in use has none."""
    shared_storage: str = ""
    """The storage of the declared backups, if it has a disk that they save."""
    missing_keys: tuple[MissingKey, ...] = ()
    """The keys of the backups that no storage can decrypt."""
    jobs: tuple[str, ...] | None = None
    """Without ``backup`` in the manifest: the jobs of PVE that save the guest, None if unknown."""
    holdings: Holdings = Holdings()
    is_lost_with_node: bool = False
    """Only the node of the guest has its backups, and one of its disks."""
    is_expected: bool = False
    """No backup is overdue: the first one is still to come, or the storage was disabled since."""
    pause: str = ""
    """Why PVE pauses the guest for each declared backup, with the space that this needs."""

    @property
    def is_unread(self) -> bool:
        """Return whether no backup is known, although one may exist."""
        is_certain = self.state in {BackupState.MISSING, BackupState.DAMAGED} or (
            self.state is BackupState.UNDECLARED
            and self.message == missing_keys_text(self.missing_keys)
        )
        return self.newest_at is None and not is_certain and bool(self.message)


def missing_keys_text(keys: Iterable[MissingKey], which: str = "backups need") -> str:
    """Return which keys the backups of a guest need, empty if none is missing."""
    return "; ".join(f"{which} {one.text}" for one in keys)


def only_of(predecessor: VmId) -> str:
    """Return the text for a guest that has no backup since it replaced another one."""
    return f"only the replaced guest {predecessor} has backups"


SHARED_STORAGE = "disk-beside-backup"
"""The code of the warning about a manifest. A guest that exists has the risk with this code."""
FORMER_SHARED_STORAGE = "backup-beside-disk"
"""Its code up to release 1.6, in stored acceptances and notifications."""


def shared_storage_warning(storage: str) -> tuple[str, str]:
    """Return the message and the remedy for a guest with a disk on its backup storage."""
    return (
        f"A disk and its backups are on storage {storage}. If {storage} fails, both are lost.",
        "Write another storage in backup.storage.",
    )


@value_class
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
    why_protected: str = ""
    """Why it is still protected, if newer backups have passed a restore test."""


@value_class
class GuestBackups:
    """All backups of a guest, the newest first. The storages ``unread`` may have more."""

    guest: GuestName
    backups: tuple[ListedBackup, ...]
    unread: tuple[StorageId, ...]
    unreadable: tuple[str, ...] = ()
    """What else may be a backup of this guest, and could not be read."""
    hint: str = ""
    hidden: str = ""
    """Why PVE lists none of them. Empty if the API token may see them."""
    disabled: tuple[StorageId, ...] = ()
    """Those of ``unread`` that are disabled."""
    refused: tuple[StorageId, ...] = ()
    """The storages that PVE does not let the API token list."""
    cleanup: tuple[str, ...] = ()
    """The commands that delete the backups of its destroyed guests which ``keep`` does not need."""
