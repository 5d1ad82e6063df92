"""The answer to "Are we safe?": what could lose data, or leave a running guest down."""

from collections.abc import Mapping
from dataclasses import field
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.features.backups import BackupStatus
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.messages.remedy import Command
from qlop.model.value_class import value_class

RECENT = timedelta(days=8)
"""A backup is recent for this time, unless a job of its guest has a schedule that qlop can read."""


class RiskKind(Enum):
    """What is at risk, in the order of the report. The values are in the JSON output."""

    NO_RECENT_BACKUP = "no-recent-backup"
    KEY_MISSING = "backup-key-missing"
    DAMAGED = "backup-damaged"
    BACKUP_UNKNOWN = "backup-unknown"
    NO_JOB = "no-job"
    JOB_UNKNOWN = "job-unknown"
    JOB_WITHOUT_BACKUP = "job-without-backup"
    SCHEDULE_UNKNOWN = "schedule-unknown"
    NEW_MOUNT_POINT = "mount-point-in-no-backup"
    DISK_LEFT_OUT = "disk-left-out"
    BESIDE_BACKUP = "disk-beside-backup"
    SAME_NODE = "backup-on-same-node"
    NO_START = "no-start-with-node"
    STAYS_DOWN = "stays-down"
    FAILOVER_UNKNOWN = "failover-unknown"
    UNREAD = "unread"
    STOPPED_WITHOUT_BACKUP = "stopped-without-backup"


@value_class
class GuestAtRisk:
    """A guest. ``detail`` is what differs from the other guests with this risk, such as a slot."""

    name: str
    vmid: VmId
    node: NodeName
    is_managed: bool
    detail: str = ""
    left_out: tuple[str, ...] = ()
    """The slots of the disks and folders that are in no backup."""
    is_expected: bool = False
    """The risk should end with the next run of a job, so nobody has to act yet. The guest or a
    disk is new, the guest is new in its job, or the storage is disabled between two runs."""

    @property
    def name_and_vmid(self) -> str:
        """Return the subject of an unmanaged guest. Its name alone may not be unique."""
        return f"{self.name} ({self.vmid})"


@value_class
class Risk:
    """The guests that have the same risk and the same remedy."""

    kind: RiskKind
    message: str
    remedy: str
    guests: tuple[GuestAtRisk, ...] = ()
    commands: tuple[str, ...] = ()
    """The remedy for all of the guests, to run as root on any node."""
    steps: tuple[Command, ...] = ()
    """The same commands as values."""
    is_lasting: bool = False
    """The backups are unknown and no later read will show them, as on a disabled storage."""
    storage: str = ""
    """The storage whose server causes the risk. It has one problem for all of these guests."""


@value_class
class AssumedServer:
    """A storage for backups that is assumed to outlive each node. qlop can't prove that."""

    storage: StorageId
    server: str = ""
    guest: str = ""
    """The server, if it is a guest with all disks on shared storage."""


class Loss(Enum):
    """What a guest loses if its node dies, the worst first. The values are in the JSON output."""

    EVERYTHING = "everything"
    UNKNOWN = "unknown"
    SINCE_BACKUP = "since-backup"
    SINCE_REPLICA = "since-replica"
    POWER_CUT = "power-cut"


@value_class
class GuestLoss:
    """What a guest would lose with its node. This is information, and never a problem."""

    name: str
    vmid: VmId
    node: NodeName
    loses: Loss
    since: datetime | None = None
    """The time of the replica or the backup, by the clock of the cluster."""
    detail: str = ""
    lacks: tuple[str, ...] = ()
    """The slots of the disks that the replica or the backup does not have."""
    is_restorable: bool = False
    """``qlop restore --node`` would bring the guest back, without any other flag or step."""
    is_recovered_by_ha: bool = False
    obstacle: str = ""
    """Why a running guest would need more than that, with the remedy."""
    lacks_room: bool = False
    is_running: bool = True
    age: timedelta | None = None


@value_class
class RiskReport:
    """The risks of all guests. Templates and qlop's temporary guests are left out."""

    unread: str = ""
    """Why nothing is known. Empty if the other fields are valid."""
    running: Mapping[NodeName, int] = field(default_factory=dict)
    """The number of running guests on each node that is online."""
    backed_up: int = 0
    """The number of running guests with a recent backup, without ``last_run_failed``."""
    partly_read: frozenset[VmId] = frozenset()
    """The guests with the risk ``UNREAD`` that are known to run, and so are in ``to_back_up``."""
    need_no_backup: tuple[str, ...] = ()
    """The running guests with ``backup.needed: false``. Their backups are not judged."""
    last_run_failed: tuple[GuestAtRisk, ...] = ()
    """These running guests have a recent backup, but a later run has failed."""
    assumed_servers: tuple[AssumedServer, ...] = ()
    from_task_logs: tuple[StorageId, ...] = ()
    """The storages whose backups are known only from the logs of PVE's tasks."""
    has_hidden_disks: bool = False
    """The token may not list disks, so a failover was judged by the settings of their storages."""
    risks: tuple[Risk, ...] = ()
    unopened: tuple[StorageId, ...] = ()
    """The storages whose backups were accepted by VMID and date: the token may not open them."""
    is_reading: bool = False
    """Backups are still being listed or opened, so more risks may appear in a moment."""
    losses: tuple[GuestLoss, ...] = ()
    """Of all guests that could be read."""
    helpers: frozenset[VmId] = frozenset()
    """The guests that qlop has added for its tests. They have no data and no users."""
    other_backups: Mapping[VmId, BackupStatus] = field(default_factory=dict, repr=False)
    """The backups of the guests that ``Status.backups`` lacks. Views read ``GuestRecords``."""

    @property
    def to_back_up(self) -> int:
        """Return the number of running guests that should have a backup."""
        return sum(self.running.values()) - len(self.need_no_backup)

    def guests_with(self, kind: RiskKind) -> list[GuestAtRisk]:
        """Return the guests that have a kind of risk."""
        return [guest for risk in self.risks if risk.kind is kind for guest in risk.guests]


@value_class
class HiddenBackups:
    """What is known about the backups that PVE does not list for the API token."""

    newest: Mapping[StorageId, Mapping[VmId, datetime]] = field(default_factory=dict)
    doubts: Mapping[StorageId, str] = field(default_factory=dict)
    """Why a storage may have newer backups."""
    from_task_logs: tuple[StorageId, ...] = ()
    """Of these storages, only the backups after ``logs_since`` are known."""
    logs_since: datetime | None = field(default=None, compare=False)
    logs_gap: str = ""
    """Why earlier logs are unread. Empty if no job needs them."""
    unread_nodes: tuple[NodeName, ...] = ()
    """These may have further logs."""
    oldest_tasks: Mapping[NodeName, datetime] = field(default_factory=dict)
    """The start of the oldest task of each node that may have dropped older ones."""
