"""Keep what qlop has seen of each guest and pool, also across a restart."""

from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

import structlog
from pydantic import TypeAdapter, ValidationError

from qlop.model.features.oversight import DamagedPool, Trouble, TroubledGuest, Unseen
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest
from qlop.system import atomic_file

log = structlog.get_logger(__name__)


@dataclass(slots=True, kw_only=True)
class Remembered:
    """What qlop has seen of one guest."""

    hardware_id: str = ""
    is_running: bool = False
    ran_at: datetime | None = None
    """When a guest last ran. None while it runs, and after it was stopped on purpose."""
    has_answered: bool = False
    is_silent: bool = False
    """It has hung, and its agent has not answered since. A new start does not end that."""


@dataclass(slots=True, kw_only=True)
class Memory:
    """All that a restart must not lose. ``at`` is the last observation, by the cluster's clock."""

    at: datetime | None = None
    guests: dict[VmId, Remembered] = field(default_factory=dict)
    troubled: dict[VmId, TroubledGuest] = field(default_factory=dict)
    pools: tuple[DamagedPool, ...] = ()
    unseen: set[Unseen] = field(default_factory=set)

    def trouble_of(self, vmid: VmId) -> Trouble | None:
        """Return why a guest does not work, None if nothing is known against it."""
        return self.troubled[vmid].trouble if vmid in self.troubled else None

    def note(self, guest: ObservedGuest, trouble: Trouble | None, since: datetime) -> None:
        """Begin, change or end the trouble of a guest. A change keeps the time of its beginning."""
        before = self.troubled.pop(guest.vmid, None)
        if trouble is not None:
            self.troubled[guest.vmid] = TroubledGuest(
                vmid=guest.vmid,
                name=guest.name or (before.name if before else ""),
                kind=guest.kind,
                node=guest.node,
                trouble=trouble,
                since=before.since if before else since,
                lock=guest.lock,
                ha_state=guest.ha_state,
            )


class MemoryFile:
    """The file of a ``Memory``. Without ``saves`` it is only read.

    Until it exists, ``earlier`` is read: a managing daemon goes on where its watcher has ended.
    """

    def __init__(self, path: Path, *, saves: bool, earlier: Path | None = None) -> None:
        self.path, self._saves, self._earlier = path, saves, earlier or path
        self._format = TypeAdapter(Memory)
        self.error = ""
        """Why the last write has failed."""

    def read(self) -> Memory:
        """Return the stored memory, an empty one if there is none."""
        try:
            path = self.path if self.path.exists() else self._earlier
            return self._format.validate_json(path.read_bytes())
        except FileNotFoundError:
            pass
        except (OSError, ValidationError):
            log.warning("earlier states of guests can't be read", file=str(self.path))
        return Memory()

    def save(self, memory: Memory) -> None:
        """Write the file, once there was an observation."""
        if self._saves and memory.at is not None:
            try:
                atomic_file.write(self.path, self._format.dump_json(memory))
            except OSError as error:
                self.error = error.strerror or str(error)
            else:
                self.error = ""
