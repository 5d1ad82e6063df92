"""The description of a dump in its folder: its contents, and the result of its test."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from qlop.model.desired.features.dumps import DatabaseEngine


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredFile:
    """An encrypted file of a dump."""

    name: str
    size: int
    sha256: str


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredDatabase:
    """One database of a dump.

    ``rows`` has the least and the greatest number of rows that each table can have in the dump.
    ``properties`` are what the server needs to create the database again.
    """

    name: str
    file: StoredFile
    rows: Mapping[str, tuple[int, int]]
    properties: str
    checksums: Mapping[str, str] = field(default_factory=dict)
    """The checksum of each table whose exact contents in the dump are known."""
    comment: str = ""
    """The comment on a database of MariaDB. PostgreSQL has it in the dump."""
    flaws: tuple[str, ...] = ()
    """Why the dump is not an exact copy of the database at one time, each with its remedy."""
    objects: tuple[str, ...] = ()
    """The kind and name of each trigger, routine, view and event that the server had."""
    unchecked: tuple[str, ...] = ()
    """Tables that are not compared: scratch tables, and those that a flaw names."""
    notes: tuple[str, ...] = ()
    """Known differences from the database that change no value as a client reads it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreTest:
    """The result of the last test of a dump.

    ``problem`` is empty if the dump has no flaw, and all databases were restored unchanged.
    """

    at: datetime
    guest: str
    problem: str = ""
    took: timedelta | None = None
    """How long a successful test took. None in the dumps of older versions."""
    only_flaws: bool = False
    """Whether all databases were restored, and ``problem`` only names the flaws of the dump."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredDump:
    """One dump of all wanted databases of a server."""

    guest: str
    engine: DatabaseEngine
    server_version: str
    began_at: datetime
    """The time to which the data is restored."""
    ended_at: datetime
    databases: tuple[StoredDatabase, ...]
    accounts: StoredFile
    test: RestoreTest | None = None
    format: int = 1
    """The version of this description."""
    is_manual: bool = False
    """Whether a person asked for the dump."""
    small: str = ""
    """What is much smaller than in an earlier dump, empty if nothing is."""
    damage: str = ""
    """Why the files are not those that were written. Each read of the folder finds this again."""

    @property
    def files(self) -> tuple[StoredFile, ...]:
        """Return all encrypted files."""
        return (*(one.file for one in self.databases), self.accounts)

    @property
    def problem(self) -> str:
        """Return why the dump is not verified, empty if it is verified or not tested yet."""
        return self.damage or (self.test.problem if self.test is not None else "")

    @property
    def is_verified(self) -> bool:
        """Return whether the dump was restored in a test and is intact. Only then it is a backup."""
        return self.test is not None and not self.problem

    @property
    def was_restored(self) -> bool:
        """Return whether the last test restored all databases."""
        return self.test is not None and (self.test.only_flaws or not self.test.problem)

    @property
    def is_restorable(self) -> bool:
        """Return whether the dump was restored in a test and is intact, even if it has flaws."""
        return self.was_restored and not self.damage

    @property
    def only_counted(self) -> tuple[str, ...]:
        """Return the tables of which a test compares only the number of rows."""
        return tuple(
            f"{one.name}.{table}"
            for one in self.databases
            for table in one.rows
            if table not in one.checksums
        )

    @property
    def unchecked(self) -> tuple[str, ...]:
        """Return the tables that a test does not compare."""
        return tuple(f"{one.name}.{table}" for one in self.databases for table in one.unchecked)

    @property
    def flaws(self) -> tuple[str, ...]:
        """Return the flaws of all databases. A dump with a flaw is never verified."""
        return tuple(flaw for one in self.databases for flaw in one.flaws)

    @property
    def size(self) -> int:
        """Return the size of its files."""
        return sum(one.size for one in self.files)

    @property
    def duration(self) -> timedelta:
        """Return the duration of the dump, without its test."""
        return self.ended_at - self.began_at

    @property
    def row_count(self) -> int:
        """Return the number of rows, or the minimum if it is not exact."""
        return sum(low for one in self.databases for low, _ in one.rows.values())
