"""List all changes that qlop can make to a cluster. Each action is one change.

Parameters have the form that PVE accepts, so they can be sent as they are. An action is either on
a guest, with its VMID and node, or on an object of the cluster. ``traits`` describes the effects
of each action.
"""

from collections.abc import Mapping
from dataclasses import field
from enum import Enum

from qlop.model.features.backups import BackupMode
from qlop.model.features.balancer import Server
from qlop.model.features.files import DesiredFile
from qlop.model.features.software import DesiredProvision
from qlop.model.guest.guest import GuestKind, MigrationMode
from qlop.model.guest.guest_run import RunKind
from qlop.model.ids import (
    GuestName,
    NodeName,
    ObjectId,
    OrderId,
    PoolId,
    ReplicaId,
    StorageId,
    VmId,
)
from qlop.model.subject import Subject
from qlop.model.value_class import value_class


@value_class
class _OnGuest:
    """Fields that all actions on guests have."""

    subject: GuestName
    vmid: VmId
    kind: GuestKind
    node: NodeName


@value_class
class CreateGuest(_OnGuest):
    """Create a VM or container, with empty disks or from an ISO, an image or an archive.

    ``params`` are the parameters of PVE's create call except ``vmid``. ``description`` has the
    owner mark. ``storages`` are the storages on which PVE will allocate volumes.
    """

    params: Mapping[str, str]
    storages: frozenset[StorageId]


@value_class
class CloneGuest(_OnGuest):
    """Clone a template. ``node`` is that of the template, ``vmid`` is that of the new guest."""

    source: VmId
    target: NodeName
    full: bool
    name: str
    description: str
    storage: StorageId | None = None
    pool: PoolId | None = None
    format: str | None = None


@value_class
class RestoreGuest(_OnGuest):
    """Create a guest from the backup ``volume``.

    ``params`` replace options of the guest in the backup, before it can start. ``storage`` is for
    all disks; None: each disk goes to the storage on which it was. ``over_remains``: the VMID has
    the empty VM that an interrupted restore left behind, and PVE may overwrite it.
    """

    volume: str
    params: Mapping[str, str]
    storage: StorageId | None = None
    over_remains: bool = False


@value_class
class ConfigureGuest(_OnGuest):
    """Write options of a guest, if its configuration still has this ``digest``."""

    digest: str
    set: Mapping[str, str] = field(default_factory=dict)
    delete: tuple[str, ...] = ()
    discards: tuple[str, ...] = field(default=(), compare=False)
    """The written options that get their running value again, which ends their pending change."""


@value_class
class MarkForReplacement(_OnGuest):
    """Start a replacement: write the new source into the owner mark of the old guest.

    This requires the configuration with ``digest``. ``build`` is the source of the new guest,
    ``moved_disks`` are the slots whose disks will move to it. ``writes`` are the options to
    write: the mark, and that the guest no longer starts with its node.
    """

    digest: str
    build: str
    moved_disks: tuple[str, ...]
    writes: Mapping[str, str]


@value_class
class ReassignDisk(_OnGuest):
    """Move the disk in ``slot`` of a stopped guest to ``successor``, a guest on the same node."""

    slot: str
    successor: VmId
    digest: str


@value_class
class MoveDisk(_OnGuest):
    """Copy ``volume`` in ``slot`` to ``storage``, and use the copy. The source stays as unused.

    ``format`` is empty for a container, whose format PVE chooses. The last three fields are the
    same in all moves of a guest, so that one approval covers them.
    """

    slot: str
    volume: str
    storage: StorageId
    format: str
    size_bytes: int
    digest: str
    layout: tuple[str, ...]
    """Where the manifest puts each disk: ``scsi0=fast``."""
    last_volume: str
    """The source of the last move. That move uses up the approval."""
    with_stop: bool
    """The approval includes a shutdown of the guest."""


@value_class
class DeleteOldDisk(_OnGuest):
    """Delete ``volume``, the source of a move. ``slot`` is its entry, such as ``unused0``."""

    slot: str
    volume: str
    digest: str


@value_class
class ResizeDisk(_OnGuest):
    """Grow a disk to ``size_bytes``."""

    slot: str
    size_bytes: int
    digest: str


@value_class
class RegenerateCloudInit(_OnGuest):
    """Write the cloud-init drive again from the configuration."""


@value_class
class AssignPool(_OnGuest):
    """Put the guest into a pool, and remove it from its current pool."""

    pool: PoolId
    leaves: bool = False
    """Only remove the guest from ``pool``."""


@value_class
class StartGuest(_OnGuest):
    """Start a stopped or hibernated guest."""


@value_class
class ResumeGuest(_OnGuest):
    """Resume a paused VM."""


@value_class
class ShutdownGuest(_OnGuest):
    """Ask the guest to shut down. With ``force_stop``, stop it by force after ``grace_s``."""

    grace_s: int
    force_stop: bool
    pending: str = ""
    """As in ``MigrateGuest``, if the guest is shut down for a move."""


@value_class
class RebootGuest(_OnGuest):
    """Shut the guest down and start it again, which applies pending changes.

    ``applies`` lists these changes (``cores=4``). So a reboot for another reason is another
    action, and needs its own approval.
    """

    grace_s: int
    applies: tuple[str, ...] = ()
    force_stop: bool = False
    """Stop a container by force after ``grace_s``. PVE never does that in the reboot of a VM."""


@value_class
class RestartUnit(_OnGuest):
    """Restart a systemd unit in the guest, through its guest agent or over SSH."""

    unit: str
    over_ssh: bool = False


@value_class
class WriteFile(_OnGuest):
    """Write a file in a VM, if it still has this ``digest``. Empty means that it must not exist."""

    file: DesiredFile
    digest: str


@value_class
class _Run(_OnGuest):
    """Fields that all runs in guests have. ``basis`` and ``fallback`` are as in ``GuestRun``.

    ``after`` is the id of the last run of this kind, empty if there was none. So each run has its
    own approval, and the guest refuses it if another run came first.
    """

    run: RunKind
    timeout_s: int
    after: str = ""
    basis: str = ""
    fallback: str = ""
    provision: DesiredProvision | None = None


@value_class
class ProvisionGuest(_Run):
    """Run playbooks or a script. If ``basis`` is an earlier digest, run those earlier files."""


@value_class
class UpdatePackages(_Run):
    """Install the updates of all packages in the guest."""


@value_class
class CheckSoftware(_Run):
    """Find out what the playbooks, or an update of packages, would change."""


@value_class
class Mount:
    """A disk of a VM that a run mounts at ``path``."""

    slot: str
    volume: str
    serial: str
    path: str
    new_file_system: str
    """What the disk gets if it is blank. Empty: it is never formatted."""


@value_class
class GrowFileSystems(_Run):
    """Mount ``mounts``. Then grow the file system at the end of each of ``disks``, if it has room."""

    disks: tuple[tuple[str, int, str], ...] = ()
    """The slot, the size in bytes and the serial number, which may be empty."""
    mounts: tuple[Mount, ...] = ()
    remounts: tuple[str, ...] = ()
    """The slots that were mounted, and are not any more. A person has to approve exactly these."""
    sizes: tuple[tuple[int, int], ...] = ()
    """The guest keeps them in its record: see ``GuestRun.sizes``."""


RunAction = ProvisionGuest | UpdatePackages | CheckSoftware | GrowFileSystems


@value_class
class RestartGuest(_OnGuest):
    """Shut the guest down and start it again, because it does not work.

    ``order`` is the order of a person, None if a health check has failed. So each order is another
    action.
    """

    grace_s: int
    order: OrderId | None = None
    force_stop: bool = False
    """As in ``RebootGuest``."""


@value_class
class ResetGuest(_OnGuest):
    """Reset a VM, without a shutdown. ``order`` is as in ``RestartGuest``."""

    order: OrderId | None = None


@value_class
class SetServers(_OnGuest):
    """Set all servers of the HAProxy in a VM, without a reload. ``removed`` are former servers."""

    servers: tuple[Server, ...]
    removed: tuple[ReplicaId, ...] = ()


@value_class
class MigrateGuest(_OnGuest):
    """Move the guest from ``node`` to ``target``."""

    target: NodeName
    mode: MigrationMode
    with_local_disks: bool
    grace_s: int
    with_conntrack: bool = False
    """Copy the connections that the firewall of the node tracks."""
    pending: str = ""
    """A digest of the pending changes that a restart applies. Other ones need another approval."""


@value_class
class CreateSnapshot(_OnGuest):
    """Create a snapshot. Its description has qlop's mark."""

    snapshot: str
    description: str
    memory: bool


@value_class
class DeleteSnapshot(_OnGuest):
    """Delete a snapshot that qlop created.

    With ``force``, PVE removes its entry also if a disk has no such snapshot. Otherwise the deletion
    of an incomplete snapshot fails and leaves the guest locked.
    """

    snapshot: str
    force: bool = False


@value_class
class RollbackSnapshot(_OnGuest):
    """Roll back disks and configuration to a snapshot. Later data is lost.

    PVE stops the guest for this. With ``start``, PVE starts it afterwards. If the snapshot
    contains the RAM, the guest continues without a start.
    """

    snapshot: str
    start: bool


@value_class
class DestroyGuest(_OnGuest):
    """Destroy a stopped guest with its volumes, and remove it from backup jobs and HA."""


class OlderBackups(Enum):
    """What PVE does with the older backups of a guest when it makes a new one."""

    BY_STORAGE = "by-storage"
    """PVE applies the retention of the storage."""
    KEEP = "keep"
    """PVE deletes none. The token needs ``Datastore.Allocate`` on the storage."""
    KEEP_OR_FAIL = "keep-or-fail"
    """PVE deletes none, and refuses the backup if the storage's retention allows no more."""


@value_class
class BackUpGuest(_OnGuest):
    """Make the backup that was scheduled for ``due``. ``notes`` has qlop's mark."""

    storage: StorageId
    mode: BackupMode
    notes: str
    due: str
    older: OlderBackups = OlderBackups.KEEP_OR_FAIL


@value_class
class DeleteBackup(_OnGuest):
    """Delete a backup of the guest that qlop made. ``holder`` is a node that can reach it."""

    volume: str
    holder: NodeName


@value_class
class ProtectBackup(_OnGuest):
    """Protect a backup of the guest against deletion, or end the protection."""

    volume: str
    holder: NodeName
    protected: bool


@value_class
class StopCopy(_OnGuest):
    """Stop a copy of a guest at once, before it is deleted."""


@value_class
class DeleteCopy(_OnGuest):
    """Delete a stopped copy of a guest, with all volumes of its VMID.

    With ``is_remains``, it is the empty VM that an interrupted restore left behind.
    """

    is_remains: bool = False


@value_class
class CleanIdentity(_OnGuest):
    """Remove the machine id, the host keys and the state of cloud-init from a future template."""


@value_class
class MakeTemplate(_OnGuest):
    """Convert a stopped VM to a template."""


GuestAction = (
    CreateGuest
    | CloneGuest
    | RestoreGuest
    | ConfigureGuest
    | MarkForReplacement
    | ReassignDisk
    | MoveDisk
    | DeleteOldDisk
    | ResizeDisk
    | RegenerateCloudInit
    | AssignPool
    | StartGuest
    | ResumeGuest
    | ShutdownGuest
    | RebootGuest
    | RestartUnit
    | WriteFile
    | RunAction
    | RestartGuest
    | ResetGuest
    | SetServers
    | MigrateGuest
    | CreateSnapshot
    | DeleteSnapshot
    | RollbackSnapshot
    | DestroyGuest
    | BackUpGuest
    | DeleteBackup
    | ProtectBackup
    | StopCopy
    | DeleteCopy
    | CleanIdentity
    | MakeTemplate
)


@value_class
class _OnObject:
    """Fields that all actions on objects of the cluster have."""

    about: Subject
    options: Mapping[str, str] = field(default_factory=dict)
    """The options to write, as PVE accepts them."""

    @property
    def subject(self) -> ObjectId:
        """Return the id of the object."""
        return self.about.object_id


@value_class
class AddObject(_OnObject):
    """Add an object to the cluster's configuration."""


@value_class
class EditObject(_OnObject):
    """Write options of an object. For a node, switch the maintenance mode of PVE HA."""


@value_class
class RemoveObject(_OnObject):
    """Remove an object. PVE refuses this unless the object is empty."""


ObjectAction = AddObject | EditObject | RemoveObject
Action = GuestAction | ObjectAction
Creation = CreateGuest | CloneGuest | RestoreGuest
