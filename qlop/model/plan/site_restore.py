"""Describe how the guests of a lost site or node come back."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum

from qlop.model.ids import GuestName, NodeName, StorageId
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
    LOST = "no-backup"
    LEFT = "left-out"


@dataclass(frozen=True, slots=True, kw_only=True)
class OfferedDump:
    """A dump of the DatabaseDump ``name``. With a ``part_name``, only one database of it."""

    name: str
    at: datetime
    doubt: str = ""
    """Why it is not verified, empty if it is."""
    problem: str = field(default="", repr=False)
    """Why it may not replace databases, empty if it was restored in a test and is intact."""
    databases: tuple[str, ...] = field(default=(), repr=False)
    small: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The small and the dropped databases, each with the reason."""


@dataclass(frozen=True, slots=True, kw_only=True)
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


Restorable = Mapping[str, Sequence[OfferedDump]]
"""The dumps of each DatabaseDump of a guest."""
