"""Judge each backup, snapshot and volume that vanishes from pvesim. This uses no rule of qlop."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from pvesim.backup import archives
from pvesim.core.engine import World
from pvesim.core.software import App
from pvesim.core.state import Volume
from pvesim.guests import drives

KEEP = {"keep-daily": "7", "keep-weekly": "4"}
"""The retention of the manifests."""
UPDATE_SNAPSHOT_S = 3 * 86400
"""The manual's span for the snapshot before an update."""
STORAGE = "nas"
COPIES = range(9900, 9950)


def is_by_qlop(backup: Volume) -> bool:
    return "[qlop/" in backup.notes


def application_works(backup: Volume) -> bool:
    units = (disk.software.units for disk in backup.saved.values() if disk.software.units)
    return all(services[0].app is App.OK for services in units)


@dataclass(repr=False)
class Oracle:
    """``look`` must run so often that a guest gets at most one backup between two calls."""

    world: World
    typed_ends: dict[int, float] = field(default_factory=dict)
    """For each guest: the end that a person has typed for its next snapshot."""
    mistakes: dict[str, list[str]] = field(default_factory=dict)
    """By the part of the law."""
    counts: dict[str, int] = field(default_factory=dict)
    _volumes: dict[str, Volume] = field(default_factory=dict)
    _snapshot_ends: dict[tuple[int, str], float] = field(default_factory=dict)
    _tested: dict[int, set[str]] = field(default_factory=dict)

    def begin(self) -> None:
        """Note what people have made. Their snapshots have no end."""
        self._volumes = self._present()
        self._snapshot_ends = dict.fromkeys(self._snapshots(), float("inf"))

    def look(self) -> None:
        before, self._volumes = self._volumes, self._present()
        for vmid in {volume.vmid for volume in before.values()} - {None, *COPIES}:
            self._judge_disks(_of(before, vmid, "images", "rootdir"))
            self._judge_backups(_of(before, vmid, "backup"), _of(self._volumes, vmid, "backup"))
        self._judge_snapshots()

    def note_passed_tests(self, volids: Iterable[str]) -> None:
        """Remember the backups that qlop calls tested, if their application really works."""
        for volid in volids:
            backup = self._volumes.get(volid)
            if backup is not None and application_works(backup):
                self._tested.setdefault(backup.vmid, set()).add(volid)

    def close(self) -> None:
        self.counts["guests with a tested backup"] = len(self._tested)
        for vmid, tested in self._tested.items():
            if tested.isdisjoint(self._volumes):
                self.object("tested", f"each tested and working backup of {vmid} is gone")

    def object(self, part: str, text: str) -> None:
        self.mistakes.setdefault(part, []).append(text)

    def count(self, what: str, times: int = 1) -> None:
        self.counts[what] = self.counts.get(what, 0) + times

    def _present(self) -> dict[str, Volume]:
        return {volume.volid: replace(volume) for volume in self.world.volumes.values()}

    def _snapshots(self) -> set[tuple[int, str]]:
        guests = [guest for guest in self.world.guests.values() if guest.vmid not in COPIES]
        return {(guest.vmid, name) for guest in guests for name in guest.snapshots}

    def _judge_disks(self, before: list[Volume]) -> None:
        for disk in before:
            if disk.volid not in self._volumes:
                self.object("volumes", f"{disk.volid} is gone")

    def _judge_backups(self, before: list[Volume], now: list[Volume]) -> None:
        known = {backup.volid for backup in before}
        new = [backup for backup in now if backup.volid not in known]
        gone = [backup for backup in before if backup.volid not in self._volumes]
        self.count("backups by qlop", sum(map(is_by_qlop, new)))
        self.count("deleted backups", len(gone))
        # qlop may have ended a protection since the last look.
        every = [*now, *(replace(backup, protected=False) for backup in gone)]
        if new and not is_by_qlop(new[-1]):
            written = self.world.backup_jobs["backup-nightly"]["prune-backups"]
            for backup in _kept(gone, every, drives.parse(written, "keep-all")):
                self.object("backups", f"{backup.volid} is gone, although its job keeps it")
            return

        lost = _kept(gone, every, KEEP)
        if len(lost) > len(new) or not all(map(is_by_qlop, lost)):
            self.object("backups", f"keep keeps {[backup.volid for backup in lost]}")
        self.count("rotated backups", len(lost))
        written = self.world.storages[STORAGE].options.get("prune-backups", "keep-all=1")
        for backup in _kept(gone, every, drives.parse(written, "keep-all")):
            if backup in lost or not is_by_qlop(backup):
                self.object("backups", f"no written retention deletes {backup.volid}")

    def _judge_snapshots(self) -> None:
        present, now = self._snapshots(), self.world.now
        for vmid, name in present - self._snapshot_ends.keys():
            taken_at = float(self.world.guests[vmid].snapshots[name]["snaptime"])
            self._snapshot_ends[vmid, name] = self.typed_ends.pop(
                vmid, taken_at + UPDATE_SNAPSHOT_S
            )
        for vmid, name in self._snapshot_ends.keys() - present:
            early_s = self._snapshot_ends.pop((vmid, name)) - now
            self.count("deleted snapshots")
            if early_s > 0:
                self.object("snapshots", f"{name} of {vmid} is gone {early_s:.0f} s too early")


def _of(volumes: Mapping[str, Volume], vmid: int, *contents: str) -> list[Volume]:
    return [one for one in volumes.values() if one.vmid == vmid and one.content in contents]


def _kept(gone: list[Volume], every: list[Volume], policy: Mapping[str, str]) -> list[Volume]:
    """Return the vanished backups that a retention keeps."""
    marks = archives.marks(every, policy)
    return [backup for backup in gone if marks[backup.volid] != "remove"]
