"""Follow the contents of disks and backups, without any of qlop's knowledge.

Users write a name on each empty disk that a running guest has. The name stays with the data
through moves, backups and restores.
"""

from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field, replace

from pvesim.core.engine import World
from pvesim.core.software import Software
from pvesim.core.state import Guest, Volume
from pvesim.guests import drives
from pvesim.storage import volumes

FOREIGN = "foreign"
"""The name of the data of other owners."""
_FILE = "/srv/data"


def name_in(software: Software) -> str:
    """Return the name of the data on a disk, empty if it has none."""
    return software.files.get(_FILE, b"").decode()


def with_name(software: Software, name: str) -> Software:
    return replace(software, files={**software.files, _FILE: name.encode()})


def volume_of(world: World, guest: Guest, slot: str) -> Volume | None:
    if slot not in guest.config:
        return None
    return volumes.find(world, drives.parse(guest.config[slot])["file"], guest.node)


@dataclass(slots=True, kw_only=True)
class Backup:
    """A backup of the service. ``data`` has the name of the data of each disk in it."""

    volume: Volume
    data: dict[str, str]
    turn: int | None
    """Which guest in use it shows. None if qlop can't know that the guest was in use."""
    may_go: bool = False
    """qlop had no chance to protect it."""


@dataclass(slots=True)
class DataRecord:
    """What users have written, where it was saved, and which losses people have accepted."""

    slots: Collection[str]
    reached: Counter[str]
    in_use: dict[str, str] = field(default_factory=dict)
    """The data with which users worked last, by slot."""
    accepted: set[str] = field(default_factory=set)
    """The disks of which a person was told that they come back empty, and agreed."""
    backups: dict[str, Backup] = field(default_factory=dict)
    written: int = 0

    def check_start(self, world: World, guest: Guest) -> None:
        """Check that a guest has data on each disk that had some, unless a person agreed."""
        for slot in self.slots:
            volume = volume_of(world, guest, slot)
            name = name_in(volume.software) if volume is not None else ""
            assert name != FOREIGN, f"{guest.vmid} runs with the {slot} of somebody else"
            is_lost = volume is not None and not name and slot in self.in_use
            assert not is_lost or slot in self.accepted, f"{guest.vmid} runs with an empty {slot}"

    def work(self, world: World, guest: Guest) -> None:
        """Let users work with a running guest."""
        self.check_start(world, guest)
        for slot in self.slots:
            volume = volume_of(world, guest, slot)
            if volume is None:
                continue
            if not name_in(volume.software):
                self.written += 1
                self.reached["emptied"] += slot in self.in_use
                self.accepted.discard(slot)
                volume.software = with_name(volume.software, f"{slot}-{self.written}")
            self.in_use[slot] = name_in(volume.software)

    def add(self, volume: Volume, turn: int | None) -> None:
        data = {slot: name_in(one.software) for slot, one in volume.saved.items()}
        data = {slot: name for slot, name in data.items() if name and slot in self.slots}
        self.backups[volume.volid] = Backup(volume=volume, data=data, turn=turn)

    def check_deleted(self, present: Collection[str], *, is_watched: bool) -> None:
        """Check that all data of each deleted backup is in a newer one."""
        lost = [self.backups.pop(name) for name in [*self.backups] if name not in present]
        for one in lost:
            newer = (new for new in self.backups.values() if new.volume.ctime > one.volume.ctime)
            kept = {name for new in newer for name in new.data.values()}
            self.reached["pruned"] += 1
            last = set(one.data.values()) - kept
            is_excused = one.may_go or one.volume.damaged or not is_watched
            assert is_excused or not last, f"{one.volume.volid} was the last backup with {last}"
