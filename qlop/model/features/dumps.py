"""The values of database dumps: what is declared, what is stored, and their status."""

from collections.abc import Iterable, Mapping
from dataclasses import field
from datetime import datetime, timedelta
from enum import Enum
from typing import Protocol

from qlop.model.archives.retention import Retention, RetentionPolicy
from qlop.model.evidence import ReadTimes
from qlop.model.ids import GuestName
from qlop.model.messages.finding import Origin
from qlop.model.times.schedule import Schedule
from qlop.model.value_class import value_class

# Describe which databases are dumped, when, and where the dumps are kept.

TEST_GUEST_SUFFIX = "-dump-test"
"""The name of a test guest from ``qlop prepare`` ends with this."""


class DatabaseEngine(Enum):
    """The kind of a database server."""

    POSTGRESQL = "postgresql"
    MARIADB = "mariadb"
    MYSQL = "mysql"
    """Any server of this family, at the plain level: rows are only counted, and nothing is replaced."""


@value_class
class LocalFolder:
    """A directory of the machine on which qlop runs, or a network mount there."""

    path: str


@value_class
class RemoteFolder:
    """A folder of another machine, reached over SFTP."""

    host: str
    port: int
    user: str
    path: str


Destination = LocalFolder | RemoteFolder


@value_class
class DesiredDump:
    """The dumps of one database server, with all defaults filled in.

    ``databases`` is empty if all are dumped. A dump can be decrypted with the private key of
    either recipient: ``test_recipient`` is the one whose key qlop has.
    """

    name: str
    guest: GuestName
    engine: DatabaseEngine
    databases: tuple[str, ...]
    schedule: Schedule
    keep: Retention
    test_recipient: str
    offline_recipient: str
    to: Destination
    test_on: GuestName
    max_data_loss: timedelta
    origin: Origin
    scratch_tables: tuple[str, ...] = ()
    """Patterns of the tables whose rows do not count."""

    @property
    def is_always_plain(self) -> bool:
        """Return whether its dumps have the plain level on any server."""
        return self.engine is DatabaseEngine.MYSQL

    @property
    def retention(self) -> RetentionPolicy:
        """Return all that decides how long a dump is kept."""
        host = f"{self.to.host}:" if isinstance(self.to, RemoteFolder) else ""
        place = f"{host}{self.to.path}"
        return RetentionPolicy(keep=self.keep, cron=self.schedule.cron.text, place=place)


# The description of a dump in its folder: its contents, and the result of its test.


@value_class
class StoredFile:
    """An encrypted file of a dump."""

    name: str
    size: int
    sha256: str


@value_class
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
    is_copy: bool = False
    """Whether its rows are from another database, as after ``--as``. Its loss is no alert."""


@value_class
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
    other_server: str = ""
    """The server of the test guest, if it has another product or major version than the dumped one."""


@value_class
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
    small_databases: Mapping[str, str] = field(default_factory=dict)
    """The part of ``small`` about each database. A dropped database is here too."""
    accepted: tuple[str, ...] = ()
    """The databases whose small size a person has accepted."""
    recipients: tuple[str, ...] = ()
    """The public keys for which it is encrypted. Empty in the dumps of older versions."""
    key_fits: bool | None = None
    """Whether the key file opened it at the last read of the folder. None if this is unknown."""

    def database(self, name: str) -> StoredDatabase | None:
        """Return a database of the dump, None if it has none of this name."""
        return next((one for one in self.databases if one.name == name), None)

    @property
    def is_plain(self) -> bool:
        """Return whether the dump has the plain level. ``server_version`` then names the product."""
        return self.engine is DatabaseEngine.MYSQL

    @property
    def shrunk(self) -> Mapping[str, str]:
        """Return why each small database is small. Older versions judged only the whole dump."""
        whole = {one.name: self.small for one in self.databases if self.small}
        return self.small_databases or whole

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


# The status of the dumps of each database server.


@value_class
class DumpStatus:
    """The dumps of one server.

    ``problem`` is the reason why the last attempt failed or can't start, empty if it succeeded.
    """

    name: str
    guest: GuestName
    zone: str
    """The time zone of the site."""
    max_data_loss: timedelta
    dumps: tuple[StoredDump, ...]
    """The dumps when they were last read, oldest first."""
    doing: str = ""
    """The current step."""
    problem: str = ""
    remarks: tuple[str, ...] = ()
    """Folders among the dumps that can't be used."""
    missing_bytes: int = 0
    """Missing space for the next dump."""
    ordered: DumpTask | None = None
    """How far the dump is that was ordered with a backup of the guest."""
    left_out: str = ""
    """The newer rows that a recent order has left out, until a person restores a dump."""
    unread: str = ""
    """Why it is unknown which dumps exist now."""
    read_at: ReadTimes = field(default_factory=dict, compare=False)

    @property
    def verified_at(self) -> datetime | None:
        """Return the time to which the newest verified dump restores the data, if it is known."""
        known = () if self.unread else self.dumps
        return max((one.began_at for one in known if one.is_verified), default=None)

    @property
    def small(self) -> str:
        """Return what is unusually small in the newest dump, empty if nothing is."""
        return self.dumps[-1].small if self.dumps else ""


@value_class
class DumpTask:
    """A dump or restore that a person started. ``problem`` is empty if it succeeded."""

    doing: str
    has_ended: bool = False
    problem: str = ""
    note: str = ""
    """What a restore did besides loading, such as where it keeps the old databases."""


@value_class
class TakeRequest:
    """Take a dump now."""

    dump: str


@value_class
class VerifyRequest:
    """Test the newest dump now, also if it was verified before."""

    dump: str


@value_class
class RestoreRequest:
    """Restore databases of a dump into a guest.

    ``databases`` maps the databases of the dump to their new names. Existing databases are
    replaced only with ``replace``. With ``accounts`` the accounts of the dump are restored first.
    """

    dump: str
    began_at: datetime
    into: GuestName
    databases: tuple[tuple[str, str], ...]
    replace: bool = False
    accounts: bool = False
    earlier: tuple[tuple[str, datetime], ...] = ()
    """The databases that an order takes from an earlier dump, each with the time of that dump."""


@value_class
class TableRequest:
    """Restore one table beside the existing one. Without ``into``, in the guest that is dumped."""

    dump: str
    began_at: datetime
    database: str
    table: str
    """The name as a person has typed it."""
    into: GuestName | None = None


@value_class
class CheckRequest:
    """Check the key, the server and its account for a restore, and change nothing."""

    dump: str
    began_at: datetime
    into: GuestName


@value_class
class AcceptRequest:
    """Take the size of small databases in a dump as their usual one."""

    dump: str
    began_at: datetime
    databases: tuple[str, ...]


DumpRequest = (
    TakeRequest | VerifyRequest | RestoreRequest | TableRequest | CheckRequest | AcceptRequest
)


def part_name(dump: str, database: str) -> str:
    """Return the name under which an order has the dump of one database."""
    return f"{dump}/{database}"


def whole_dumps(ordered: Iterable[str]) -> set[str]:
    """Return the names of the DatabaseDumps in an order, without those of ``part_name``."""
    return {name for name in ordered if "/" not in name}


class DumpWork(Protocol):
    """What takes, tests and restores dumps in the daemon."""

    def statuses(self) -> tuple[DumpStatus, ...]:
        """Return the status of the dumps of each server."""

    def ask(self, request: DumpRequest, by: str) -> str:
        """Start a dump or restore for ``by``, and return its number. May raise ``PortError``."""

    def task(self, number: str) -> DumpTask | None:
        """Return the state of a dump or restore, None if the number is unknown."""
