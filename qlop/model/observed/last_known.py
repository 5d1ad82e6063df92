"""Remember the last known data of each guest, for times when it can't be read.

An offline or deleted guest no longer shows its owner mark, its addresses, or whether it ever
ran. The journal keeps this data.
"""

from datetime import datetime

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.lineage import Lineage, Turn
from qlop.model.ids import NodeName, ReplicaId, StorageId, VmId
from qlop.model.value_class import value_class

AddressClaim = tuple[str, str, str]
"""An address or MAC, with the bridge and the VLAN in which it must be unique."""

ALL_DISKS = ""
"""The slot in a cut that is about all disks: an empty guest got the VMID of one with data."""
OTHER_DISKS = "*"
"""The same when the journal first sees a guest: its last backup may have disks that it lacks."""
BEFORE = " before "
"""In the cut of an exchanged disk, this joins the slot and its new volume."""
ANY_SERVICE = "*"
"""The service in a damaged owner mark."""


@value_class
class KnownDisks:
    """The disks with data of a managed guest, by slot (``rules.data.disk_data``)."""

    used: tuple[str, ...] = ()
    """Those that it has, and those of the manifest that it has lost."""
    saved: tuple[str, ...] | None = None
    """Those that new backups contain. None if qlop has not seen the guest yet."""
    cuts: tuple[tuple[str, datetime], ...] = ()
    """Since when new backups lack the data of a disk, until its last backup is protected."""
    kept: tuple[tuple[str, str], ...] = ()
    """The protected backup of each former cut. If it turns out damaged, the cut applies again."""
    volumes: tuple[tuple[str, str], ...] = ()
    """The volume in each slot of ``saved``."""


@value_class
class KnownDrive:
    """A disk or an ISO file in its slot."""

    slot: str
    volume: str
    size_bytes: int = 0
    is_saved: bool = True
    """Whether backups include it."""
    is_system: bool = False
    """Whether the guest needs it to boot."""
    is_marked_shared: bool = False
    """The disk has ``shared=1``: all nodes see it, whatever its storage says."""


@value_class
class KnownHardware:
    """What a guest needs on another node. PVE does not show it while its own node is offline."""

    volumes: tuple[str, ...] = ()
    """Its disks, without CDs and the cloud-init drive."""
    memory_bytes: int = 0
    unreplicated: tuple[str, ...] = ()
    storages: tuple[StorageId, ...] = ()
    files: tuple[str, ...] = ()
    """ISO files and snippets."""
    bridges: tuple[str, ...] = ()
    ties: tuple[str, ...] = ()
    """The options with a device or a folder of its node."""
    disks: tuple[KnownDrive, ...] = ()
    """The slots of ``volumes``. Records up to 1.3 lack this field and the following ones."""
    cds: tuple[KnownDrive, ...] = ()
    has_snapshots: bool = False
    is_protected: bool = False
    starts_at_boot: bool = False
    disconnected: tuple[AddressClaim, ...] = ()
    """The addresses of the NICs with *Disconnect*."""


@value_class
class KnownGuest:
    """The last known data of a guest, from the last read or from its creation by qlop.

    This data does not prove that the guest still exists: somebody may have deleted it and reused
    its VMID. So qlop never changes a guest because of it. qlop uses it only to avoid duplicate
    guests and addresses.
    """

    vmid: VmId
    kind: GuestKind
    name: str
    """The name in the manifests. For an unmanaged guest, the name in PVE."""
    node: NodeName
    replica: ReplicaId | None
    hardware_id: str = ""
    """The hardware id, in the form of ``OwnerMark.hardware_id``."""
    claims: tuple[AddressClaim, ...] = ()
    has_run: bool = True
    """False only if qlop created the guest and it has never run. Then it has no data."""
    storage: str = ""
    """The storage of a container's root disk, which is needed to restore the container."""
    generation: int = 0
    """How often the replica had been replaced when this guest was created."""
    line: Lineage = ()
    """The line in its owner mark."""
    fingerprint: str = ""
    """The last revision of its service. A renamed service has the same one."""
    is_removed: bool = False
    """Its service was removed from the manifests, and did not look renamed."""
    is_in_ha: bool = False
    """Whether PVE HA has the guest, or had it before a restore whose order is still in force."""
    ha_rules: tuple[str, ...] = ()
    """The names of its rules in PVE HA, for the same time."""
    replications: tuple[tuple[NodeName, str], ...] = ()
    """The target and the schedule of each of its replication jobs, for the same time."""
    disks: KnownDisks = KnownDisks()
    is_template: bool = False
    marked_as: str = ""
    """The service in the owner mark of a guest without ``replica``, such as a copy by hand."""
    hardware: KnownHardware | None = None
    """None in records of older versions."""
    ran_after: str = ""
    """The ``Relocate`` order after which the guest has run on another node."""
    taken_from: NodeName | None = None
    """The failed node from which PVE HA or a person has moved it, without an order of qlop."""
    disks_on: NodeName | None = None
    """The same node, if the guest can't start because its disks have stayed there."""
    keeps_onboot: bool = False
    """An older version has retired the guest, and it has not run since."""
    unstarted_backup: str = ""
    """The backup from which qlop has restored the guest, until the guest runs."""

    @property
    def is_only_named(self) -> bool:
        """Return whether a managed guest was never seen: a backup or an owner mark names it.

        Then ``node`` is a guess.
        """
        return not self.fingerprint and not self.claims

    @property
    def lineage(self) -> Lineage:
        """Return its line. A guest that was never replaced has only its own turn."""
        return self.line or (Turn(generation=self.generation, vmid=self.vmid),)


@value_class
class KnownSource:
    """The source in the owner mark of a guest, and how its manifest last spelled this source."""

    build: str
    """For a VM of a template: the digest of the Template."""
    hardware_id: str
    url: str = ""
    """Without its query, which may be secret."""
    checksum: str = ""
    meaning: str = ""
    """A digest of the user data, or of the Template, that does not depend on its spelling."""


@value_class
class Deletion:
    """The task that deleted a guest. ``by`` and ``at`` are empty if no such task was found."""

    vmid: VmId
    by: str = ""
    at: datetime | None = None
    stopped_by: str = ""
    """Who had stopped the guest. Empty unless people have both stopped and deleted it."""


@value_class
class VanishedGuest:
    """The last guest of a replica that has no guest now.

    Somebody deleted the guest, gave it another VMID, or removed its owner mark. ``since`` is when
    qlop noticed this. ``deletion`` is None until qlop has searched the task lists.
    """

    guest: KnownGuest
    since: datetime
    deletion: Deletion | None = None
