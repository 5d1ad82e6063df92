"""Describe the copy of a server, as it is saved before each step."""

from dataclasses import dataclass
from enum import Enum

from qlop.model.desired.database_dump import DatabaseEngine


class Step(Enum):
    """The steps in their order. A step that was interrupted is repeated."""

    COPY_FILES = "copy files"
    ADD_SPARE_ADDRESS = "add the spare address"
    STOP_SOURCE = "stop the source"
    LAST_ROUND = "last round"
    REBOOT_GUEST = "reboot the guest"
    COPY_DATABASES = "copy databases"
    START_GUEST = "start and check the guest"
    SWITCH = "switch to the guest"
    DONE = "done"
    STOP_GUEST = "undo: stop the guest"
    START_SOURCE = "undo: start the source"
    CLEAN_SOURCE = "undo: clean up"


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """What a person wants to copy. Without ``spare_address``, no address moves."""

    host: str
    port: int = 22
    paths: tuple[str, ...] = ("/",)
    excluded: tuple[str, ...] = ()
    units: tuple[str, ...] = ()
    spare_address: str = ""

    @property
    def is_whole(self) -> bool:
        """Return whether the operating system is copied too."""
        return self.paths == ("/",)


@dataclass(frozen=True, slots=True, kw_only=True)
class Target:
    """The guest, with everything that an undo needs while the cluster can't be read."""

    name: str
    hardware_id: str
    address: str
    macs: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Database:
    """A database server that is copied by dump."""

    engine: DatabaseEngine
    unit: str
    program: str
    folder: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Addresses:
    """The address that moves, and the one that the source gets instead. Both have a prefix."""

    moved: str
    spare: str
    source_device: str
    guest_device: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerRecord:
    """A copy and its next step. Both machines have a file with ``id``."""

    id: str
    request: Request
    guest: Target
    source_macs: tuple[str, ...]
    mounts: tuple[str, ...]
    """The local file systems of the source. If one is missing later, its copy is not deleted."""
    units: tuple[str, ...]
    """The units of the application, in the order in which they are stopped."""
    schedulers: tuple[str, ...]
    """Cron and timers. Their jobs must never run on both machines."""
    databases: tuple[Database, ...]
    addresses: Addresses | None
    step: Step = Step.COPY_FILES
    is_used: bool = False
    """Whether users may have reached the guest."""
    failure: str = ""
    """Why the last switch was undone."""

    @property
    def held_in_guest(self) -> tuple[str, ...]:
        """Return the units that must not run in the guest while the source is in service."""
        copied = (one.unit for one in self.databases if self.request.is_whole)
        return (*self.schedulers, *self.units, *copied)
