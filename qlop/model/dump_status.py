"""The status of the dumps of each database server."""

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Protocol

from qlop.model.evidence import ReadTimes
from qlop.model.ids import GuestName
from qlop.model.stored_dump import StoredDump


@dataclass(frozen=True, slots=True, kw_only=True)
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
    ordered: "DumpTask | None" = None
    """How far the dump is that was ordered with a backup of the guest."""
    unread: str = ""
    """Why it is unknown which dumps exist now."""
    read_at: ReadTimes = field(default_factory=dict, compare=False, repr=False)

    @property
    def verified_at(self) -> datetime | None:
        """Return the time to which the newest verified dump restores the data, if it is known."""
        known = () if self.unread else self.dumps
        return max((one.began_at for one in known if one.is_verified), default=None)

    @property
    def small(self) -> str:
        """Return what is unusually small in the newest dump, empty if nothing is."""
        return self.dumps[-1].small if self.dumps else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class DumpTask:
    """A dump or restore that a person started. ``problem`` is empty if it succeeded."""

    doing: str
    has_ended: bool = False
    problem: str = ""
    note: str = ""
    """What a restore did besides loading, such as where it keeps the old databases."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TakeRequest:
    """Take a dump now."""

    dump: str


@dataclass(frozen=True, slots=True, kw_only=True)
class VerifyRequest:
    """Test the newest dump now, also if it was verified before."""

    dump: str


@dataclass(frozen=True, slots=True, kw_only=True)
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


DumpRequest = TakeRequest | VerifyRequest | RestoreRequest


class DumpWork(Protocol):
    """What takes, tests and restores dumps in the daemon."""

    def statuses(self) -> tuple[DumpStatus, ...]:
        """Return the status of the dumps of each server."""

    def ask(self, request: DumpRequest, by: str) -> str:
        """Start a dump or restore for ``by``, and return its number. May raise ``PortError``."""

    def task(self, number: str) -> DumpTask | None:
        """Return the state of a dump or restore, None if the number is unknown."""
