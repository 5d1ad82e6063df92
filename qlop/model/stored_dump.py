"""The description of a dump in its folder: its contents, and the result of its test."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from qlop.model.desired.database_dump import DatabaseEngine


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


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreTest:
    """The result of the last test of a dump.

    ``problem`` is empty if all databases were restored, with all rows.
    """

    at: datetime
    guest: str
    problem: str = ""
    took: timedelta | None = None
    """How long a successful test took. None in the dumps of older versions."""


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

    @property
    def is_verified(self) -> bool:
        """Return whether the dump was restored in a test. Only then it counts as a backup."""
        return self.test is not None and not self.test.problem

    @property
    def size(self) -> int:
        """Return the size of its files."""
        return sum(one.file.size for one in self.databases) + self.accounts.size

    @property
    def duration(self) -> timedelta:
        """Return the duration of the dump, without its test."""
        return self.ended_at - self.began_at

    @property
    def row_count(self) -> int:
        """Return the number of rows, or the minimum if it is not exact."""
        return sum(low for one in self.databases for low, _ in one.rows.values())
