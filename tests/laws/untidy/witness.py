"""Follow the processes and the data of all guests in pvesim, without any of qlop's knowledge.

Users write the time on each disk of a working guest. If they later find another time there, the
disk has gone back. A guest keeps its name under a new VMID.
"""

import math
import re
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from pvesim.core.engine import World
from pvesim.core.state import Guest, Volume
from tests.laws.support.data_record import name_in, volume_of, with_name

LOOK_S = 2.0
"""No guest starts and stops again in this time."""
WRITE_S = 10.0
_SLOTS = ("scsi0", "scsi1", "rootfs", "mp0")
_MAC = re.compile(r"(?:\w\w:){5}\w\w")

Disk = tuple[str, str]
"""The name of a guest, and a slot."""


@dataclass(frozen=True)
class _OldDisk:
    volume: Volume
    data: str


def name_of(guest: Guest) -> str:
    return guest.config.get("name") or guest.config.get("hostname", "")


def mac_of(guest: Guest) -> str:
    return _MAC.findall(guest.config["net0"])[0].upper()


class Witness:
    """Calls ``report`` for each violation, because qlop would catch an exception in a call."""

    def __init__(self, world: World, report: Callable[[str], None]) -> None:
        self._world, self._report = world, report
        self.pace_s = LOOK_S
        self.has_word = False
        """A person has agreed to give up the old disks."""
        self.died_at = math.inf
        self.went_back: dict[Disk, float] = {}
        """The time of the data with which each disk came back. 0: it is empty or missing."""
        self._written: dict[Disk, str] = {}
        self._written_at = 0.0
        self._old: dict[Disk, _OldDisk] = {}
        self._interrupted: set[str] = set()
        for guest in world.guests.values():
            self._write(guest)
        self._tick()

    def working(self, name: str) -> Guest | None:
        """Return the guest that users reach under a name."""
        for guest in self._connected():
            if name_of(guest) == name and self._works(guest):
                return guest
        return None

    def note_death(self, node: str) -> None:
        """Remember the disks that have the last data of the guests of a node."""
        self.died_at = self._world.now
        for guest in self._world.guests.values():
            if guest.node != node:
                continue
            self._interrupted.add(name_of(guest))
            for slot in (*_SLOTS, "unused0"):
                if volume := volume_of(self._world, guest, slot):
                    self._old[name_of(guest), slot] = _OldDisk(volume, name_in(volume.software))

    def _tick(self) -> None:
        self._world.schedule(self.pace_s, self._tick)
        self._check_processes()
        self._check_old_disks()
        if self._world.now - self._written_at >= WRITE_S:
            self._written_at = self._world.now
            for guest in filter(self._works, self._connected()):
                self._read(guest)
                self._write(guest)

    def _connected(self) -> list[Guest]:
        running = [guest for guest in self._world.guests.values() if guest.run]
        return [guest for guest in running if "link_down=1" not in guest.config["net0"]]

    def _works(self, guest: Guest) -> bool:
        run = guest.run
        return not (run.paused or run.hung or run.units) and run.booted_at <= self._world.now

    def _check_processes(self) -> None:
        for identity in (mac_of, name_of):
            for value, count in Counter(map(identity, self._connected())).items():
                if count > 1:
                    self._report(f"twice: {count} guests run as {value}")
        if self._world.left_running or self._world.truth.ran_twice:
            self._report("twice: a guest runs on a node that lacks its configuration")

    def _write(self, guest: Guest) -> None:
        for slot in _SLOTS:
            disk = name_of(guest), slot
            if volume := volume_of(self._world, guest, slot):
                self._written[disk] = f"{name_of(guest)} {slot} {self._world.now}"
                volume.software = with_name(volume.software, self._written[disk])
            else:
                self._written.pop(disk, None)

    def _read(self, guest: Guest) -> None:
        name = name_of(guest)
        for slot in _SLOTS:
            if (name, slot) not in self._written:
                continue
            volume = volume_of(self._world, guest, slot)
            data = name_in(volume.software) if volume else ""
            if data == self._written[name, slot]:
                if name in self._interrupted:
                    self._old.pop((name, slot), None)  # Its last data lives on.
            elif data and not data.startswith(f"{name} {slot} "):
                self._report(f"data: {slot} of {name} has the data of another disk")
            elif name in self._interrupted:
                self.went_back[name, slot] = float(data.split()[-1]) if data else 0
            else:
                self._report(f"data: {slot} of {name} has lost data without a failure")
        self._interrupted.discard(name)

    def _check_old_disks(self) -> None:
        for (name, slot), old in [*self._old.items()]:
            if self._is_kept(slot, old):
                continue
            del self._old[name, slot]
            if not self.has_word:
                self._report(f"old disk: {slot} of {name} is gone without a person's word")
            elif not self._has_new_backup(name):
                self._report(f"old disk: {slot} of {name} is gone before a new backup")

    def _is_kept(self, slot: str, old: _OldDisk) -> bool:
        present = self._world.volumes.get((old.volume.volid, old.volume.node))
        if present is not None and name_in(present.software) == old.data:
            return True
        if slot not in _SLOTS:
            return False
        # A reassigned disk has another name.
        return any(name_in(volume.software) == old.data for volume in self._world.volumes.values())

    def _has_new_backup(self, name: str) -> bool:
        """Return whether a sound backup shows the guest after its return."""
        for backup in self._world.volumes.values():
            if backup.ctime < self.died_at or backup.damaged or backup.unfinished:
                continue
            guest = self._world.guests.get(backup.vmid)
            is_successor = guest is not None and self.working(name) in (guest, None)
            if backup.saved and is_successor and name_of(guest) == name:
                return True
        return False
