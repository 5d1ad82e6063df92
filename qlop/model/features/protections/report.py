"""Describe the protections that a site has: each works, is broken, or can't be seen."""

from collections.abc import Mapping
from dataclasses import field, replace
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.features.protections.hardware import PoolDamage
from qlop.model.features.protections.replicas import ReplicaStart, Replicated
from qlop.model.features.protections.updates import NodeUpdates
from qlop.model.ids import NodeName, VmId
from qlop.model.value_class import value_class


class Protection(Enum):
    """A kind of protection. The value is the code of its problem, and the name of its risk."""

    NO_TWINS = "twin"
    REPLICATION = "replication"
    BACKUP_RUNS = "backup-failed"
    BACKUP_PROGRESS = "backup-stalled"
    QDEVICE = "qdevice"
    CEPH = "ceph"
    SERVICES = "service-stopped"
    THIN_METADATA = "thin-metadata"
    ZFS_DATA = "zfs-errors"
    DISKS = "disk-health"
    ROOT_SPACE = "root-space"
    NODE_MEMORY = "node-memory"
    STORAGE_GROWTH = "fills-up"
    UPDATES = "updates"
    """It has no faults, blind spots or memo."""


@value_class
class FoundFault:
    """One cause that has broken a protection. Its texts mean the same as in ``Problem``."""

    subject: str
    """What a person types to accept it."""
    cause: str
    """An acceptance covers only this cause, so a worse state needs another one."""
    variant: str = ""
    """It tells apart the faults that one subject can have at the same time."""
    parts: frozenset[str] = frozenset()
    """The things that it has broken, such as jobs. Empty if that is just the subject."""
    signs: Mapping[str, int] = field(default_factory=dict, hash=False)
    """What is wrong with a disk, each with its amount at the time when it was told."""
    title: str
    message: str = ""
    remedy: str
    details: tuple[str, ...] = ()
    node: NodeName | None = None
    guests: tuple[VmId, ...] = ()
    other_names: tuple[str, ...] = ()
    level: int = 0
    near_level: int = 0
    part_of: tuple[str, ...] = ()
    patience: timedelta = timedelta()
    """The delay: it is no problem until it has lasted so long. State files have this name."""
    is_outage: bool = False
    """Users are cut off already, so ``/cluster-ok`` fails."""


@value_class
class ProtectionResult:
    """What a check sees of a protection on one node, or in the cluster.

    A subject or a part that it does not name no longer exists. A protection that was never set up
    has no result.
    """

    protection: Protection
    node: NodeName | None = None
    faults: tuple[FoundFault, ...] = ()
    working: frozenset[str] = frozenset()
    undecided: frozenset[str] = frozenset()
    """These keep their last result: they are near a limit, or hidden for the moment."""
    is_hidden: bool = False
    """Everything keeps its last result, for example because the node is offline."""
    unread: str = ""
    """Why a read has failed. Empty if another problem explains that."""
    unread_parts: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The same for single parts, such as disks. Each reason names its part."""
    pool_damage: Mapping[str, PoolDamage] = field(default_factory=dict, hash=False)
    """As in the report. A pool that is ``ONLINE`` has an empty entry."""
    memo: int | None = None
    """What the check must still know after a restart of qlop."""
    updates: NodeUpdates | None = None


@value_class
class ActiveFault:
    """A fault with its history. ``seen_on`` is the checked node, None for the whole cluster."""

    protection: Protection
    seen_on: NodeName | None
    fault: FoundFault
    since: datetime
    is_confirmed: bool
    """It has outlasted its delay."""
    all_parts: frozenset[str]
    """The parts that it has had at any time."""
    spreads: tuple[datetime, ...] = ()
    """When it was told again, because it has reached other parts."""
    has_untold_parts: bool = False
    young_parts: Mapping[str, datetime] = field(default_factory=dict, hash=False)
    """Since when further parts are broken that have not outlasted the delay yet."""


@value_class
class BlindSpot:
    """A protection that qlop has not been able to read since ``since``."""

    protection: Protection
    node: NodeName | None
    reason: str
    since: datetime
    is_lasting: bool = False
    part: str = ""
    """Empty if it is about the whole node, or the whole cluster."""


@value_class
class ProtectionReport:
    """The last known state of all protections. The keys are those of their problems."""

    breakages: Mapping[str, ActiveFault] = field(default_factory=dict)
    """The active faults. State files have this name."""
    mended: Mapping[str, datetime] = field(default_factory=dict)
    """When the recent faults were seen to be over."""
    blind_spots: tuple[BlindSpot, ...] = ()
    working: frozenset[Protection] = frozenset()
    """The protections that were seen everywhere, and without a fault."""
    replicated: Mapping[VmId, Replicated] = field(default_factory=dict)
    replica_starts: Mapping[VmId, ReplicaStart] = field(default_factory=dict)
    """Each stays for a day, and for as long as its old disks."""
    pool_damage: Mapping[str, PoolDamage] = field(default_factory=dict)
    """The last known damage of each degraded ZFS pool, by its subject."""
    memos: Mapping[Protection, int] = field(default_factory=dict)
    updates: Mapping[NodeName, NodeUpdates] = field(default_factory=dict)
    is_reading: bool = False
    """A first answer is missing, so more faults may appear in a moment."""

    @property
    def broken(self) -> dict[str, ActiveFault]:
        """Return the active faults that are problems."""
        return {key: seen for key, seen in self.breakages.items() if seen.is_confirmed}

    @property
    def is_settled(self) -> bool:
        """Return whether each fault that exists now is a problem already."""
        return not self.is_reading and len(self.broken) == len(self.breakages)

    def without_proof(self) -> ProtectionReport:
        """Return the report without the good news, which needs a fresh look."""
        updates = {node: replace(known, is_seen=False) for node, known in self.updates.items()}
        return replace(self, working=frozenset(), updates=updates)

    def faults_of(self, protection: Protection) -> list[FoundFault]:
        """Return the faults of a protection, also the young ones. No promise may ignore them."""
        return [seen.fault for seen in self.breakages.values() if seen.protection is protection]


def key_of(protection: Protection, subject: str, variant: str = "") -> str:
    """Return the key of the problem of a fault that is no outage."""
    return f"protection/{protection.value}/{subject}/{variant}"
