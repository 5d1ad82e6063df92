"""Describe how the guests of a lost site or node come back."""

from collections.abc import Generator, Mapping, Sequence
from dataclasses import field, replace
from datetime import datetime
from enum import Enum

from qlop.model.ids import GuestName, NodeName, StorageId, VmId
from qlop.model.orders.orders import Restore
from qlop.model.value_class import value_class
from qlop.model.verdict import Hold


class Way(Enum):
    """How a guest comes back."""

    EXISTS = "exists"
    """It exists, or is being restored or created."""
    RESTORE = "restore"
    BUILD = "build"
    """It has no data, and is built from its manifest."""
    EMPTY = "empty"
    """A person has agreed to a new guest without the old data."""
    SHARED = "shared-storage"
    REPLICA = "replica"
    MOVE = "move"
    """Its configuration leaves a dead node, and then shows where its disks are."""
    HA = "pve-ha"
    """PVE HA starts it on another node, or has done so."""
    OFF = "kept-off"
    """It leaves a dead node and stays off. A person restores its backup, or has done so."""
    LOST = "no-backup"
    LEFT = "left-out"


@value_class
class OfferedDump:
    """A dump of the DatabaseDump ``name``. With a ``part_name``, only one database of it."""

    name: str
    at: datetime
    doubt: str = ""
    """Why it is not verified, empty if it is."""
    problem: str = ""
    """Why it may not replace databases, empty if it was restored in a test and is intact."""
    databases: tuple[str, ...] = ()
    small: Mapping[str, str] = field(default_factory=dict)
    """The small and the dropped databases, each with the reason."""


@value_class
class DataCopy:
    """Data of a guest that has outlived its node: a replica, a backup, or disks on shared storage."""

    way: Way
    place: str = ""
    """The node of a replica, or the storage of a backup."""
    taken_at: datetime | None = None
    """None for a replica of unknown age. Disks on shared storage are as new as the failure."""
    slots: tuple[str, ...] = ()
    """The disks on shared storage."""
    lacks: tuple[str, ...] = ()
    """The disks that would be empty after a start from this copy."""
    fault: str = ""
    """Why the copy can't be used."""

    def or_worse(self, other: DataCopy) -> DataCopy:
        """Return the older one of two copies. One of unknown age may be the older one."""
        if self.taken_at is None:
            return self
        if other.taken_at is None or other.taken_at < self.taken_at:
            return other
        return self


@value_class
class Comeback:
    """The plan for one guest. ``hold`` is why it can't come back now, ``note`` explains."""

    name: GuestName
    way: Way
    backup: str = ""
    taken_at: datetime | None = None
    size_bytes: int = 0
    node: NodeName | None = None
    storages: tuple[StorageId, ...] = ()
    storage: str = ""
    """The storage for all disks, if a person has chosen one."""
    queues: tuple[str, ...] = ()
    dump: str = ""
    dump_at: datetime | None = None
    """The first of ``dumps``."""
    restores_dump: bool = False
    hold: Hold | None = None
    note: str = ""
    dumps: tuple[OfferedDump, ...] = ()
    """The newest restorable dump of each DatabaseDump, if it is newer than the backup."""
    dumps_left_out: tuple[str, ...] = ()
    """The other DatabaseDumps of the guest, if dumps were asked for."""
    newer_rows: tuple[str, ...] = ()
    """The newer data that stays out although dumps were asked for, each with its remedy."""
    vmid: VmId | None = None
    """Its VMID on a dead node. None for a missing guest."""
    unsaved: tuple[str, ...] = ()
    """The slots of such a guest that have data, and come back empty."""
    kept: tuple[str, ...] = ()
    """Its slots on shared storage that the restored guest takes over."""
    copies: tuple[DataCopy, ...] = ()
    """All that is left of its data."""
    copy: DataCopy | None = None
    """The copy from which it starts. If it stays, the copy that qlop proposes."""
    chore: str = ""
    """What a person has to do beyond the block, before the guest works."""
    cds: tuple[str, ...] = ()
    """The CD drives that are emptied, because the new node lacks their files."""

    def noting(self, *texts: str) -> Comeback:
        """Return the row with more sentences in its note."""
        return replace(self, note=" ".join(filter(None, (self.note, *texts))))

    def needing(self, chore: str) -> Comeback:
        """Return the row with more work for a person. The note tells it too."""
        return replace(self, chore=f"{self.chore} {chore}".strip()).noting(chore)

    @property
    def stays(self) -> bool:
        """Return whether the guest gets no order. That of a missing guest waits for its hold."""
        return self.way in {Way.LOST, Way.LEFT} or (
            self.vmid is not None and self.hold is not None
        )


def with_dumps(order: Restore, row: Comeback) -> Restore:
    """Return the order with the dumps that follow its backup. It then lasts until it is revoked."""
    if not (row.restores_dump and row.dumps):
        return order
    (name, at), *more = ((one.name, one.at) for one in row.dumps)
    return replace(order, dump=name, dump_at=at, more_dumps=tuple(more) or None, until=None)


@value_class
class OutsideBackup:
    """The newest backup of an unmanaged guest outside its node, or why that is unknown."""

    copy: DataCopy | None = None
    doubt: str = ""


Rehearsal = Mapping[VmId, Comeback]
"""The plan for each guest, if its node died now."""

RehearsalSteps = Generator[None, None, Rehearsal]
"""Makes a rehearsal, and yields after each guest, so that other work can run in between."""

Restorable = Mapping[str, Sequence[OfferedDump]]
"""The dumps of each DatabaseDump of a guest."""
