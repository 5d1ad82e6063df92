"""Describe which databases are dumped, when, and where the dumps are kept."""

from dataclasses import dataclass, field
from datetime import timedelta
from enum import Enum

from qlop.model.desired.backup_retention import Retention, RetentionPolicy
from qlop.model.desired.schedule import Schedule
from qlop.model.finding import Origin
from qlop.model.ids import GuestName


class DatabaseEngine(Enum):
    """The kind of a database server."""

    POSTGRESQL = "postgresql"
    MARIADB = "mariadb"


@dataclass(frozen=True, slots=True, kw_only=True)
class LocalFolder:
    """A directory of the machine on which qlop runs, or a network mount there."""

    path: str


@dataclass(frozen=True, slots=True, kw_only=True)
class RemoteFolder:
    """A folder of another machine, reached over SFTP."""

    host: str
    port: int
    user: str
    path: str


Destination = LocalFolder | RemoteFolder


@dataclass(frozen=True, slots=True, kw_only=True)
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
    scratch_tables: tuple[str, ...] = field(default=(), repr=False)
    """Patterns of the tables whose rows do not count. Digests contain ``repr()``."""

    @property
    def retention(self) -> RetentionPolicy:
        """Return all that decides how long a dump is kept."""
        host = f"{self.to.host}:" if isinstance(self.to, RemoteFolder) else ""
        place = f"{host}{self.to.path}"
        return RetentionPolicy(keep=self.keep, cron=self.schedule.cron.text, place=place)
