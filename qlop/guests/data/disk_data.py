"""Say for each disk of a replica whether it holds data, where it is, and which backups have it.

The manifest says which disks hold data. The journal and the owner marks remember the disks that a
guest had. Every rule that could put an empty disk in the place of data asks ``DiskData``.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.ownership import ownership
from qlop.guests.ownership.marks import config_of, mark_of
from qlop.model.desired.backup_job import policy_of_job
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import StorageId
from qlop.model.local_time import utc_seconds_text
from qlop.model.observed.backups import Archive, cluster_in
from qlop.model.observed.last_known import ALL_DISKS, KnownDisks, KnownGuest
from qlop.model.observed.reading import Known, Unknown
from qlop.model.observed.state import BackupContent, ObservedGuest
from qlop.model.plan.questions import Questions


@dataclass(frozen=True, slots=True, kw_only=True)
class LastBackups:
    """The backups with data that newer ones lack. No retention may run until they are protected."""

    until: datetime | None = None
    """Backups up to this time may be among them. None if nothing is at risk."""
    unprotected: tuple[tuple[Archive, str], ...] = ()
    """Each of them, with the disk for which it is kept."""
    unreadable: tuple[tuple[Archive, str], ...] = ()
    """Backups that may be among them, with PVE's error."""


class DiskData:
    """The disks of a replica. Its guest in use may be missing."""

    def __init__(self, builder: PlanBuilder, want: DesiredGuest) -> None:
        self._builder = builder
        self._want = builder.wanted.get(want.replica, want)
        self._declared = frozenset(
            disk.slot
            for disk in self._want.disks
            if disk.volume is None and not disk.is_cd_drive and self._want.holds_data(disk.slot)
        )
        """The disks with data that qlop would create if they were missing."""

    def lost(self, guest: ObservedGuest) -> tuple[str, ...]:
        """Return the disks with data that a guest had, and has given away or lost."""
        absent = self._declared - config_of(guest).disks.keys()
        had = {*self._recorded(guest).used, *mark_of(guest).moved_disks} if absent else set()
        had |= {slot for slot in self._unrecorded(guest) if self.last_with(guest, slot)}
        return tuple(sorted(had & absent))

    def last_with(self, guest: ObservedGuest, slot: str) -> Archive | Unknown | None:
        """Ask for the backups of a guest, and return the newest one with the data of a disk."""
        backups = self._before(guest, self._builder.source.cluster_now)
        if backups == []:
            return None
        volumes = frozenset(one.volume for one in backups or ())
        self._builder.ask(Questions(archives=True, backup_contents=volumes))
        for backup in backups or ():
            content = self._builder.source.observed.backup_contents.get(backup.volume)
            if not isinstance(content, Known):
                return Unknown(f"{backup.volume} could not be read")
            if self._has(content.value, slot):
                return backup
        return Unknown("its backups could not be listed") if backups is None else None

    def way_back(self, guest: ObservedGuest, slot: str) -> str:
        """Return how a person gets back the data of a disk that a guest has lost."""
        found, name = self.last_with(guest, slot), self._want.name
        if isinstance(found, Archive):
            return (
                f"To get {slot} back, restore the whole guest: `qlop restore {name} --swap --at"
                f' "{utc_seconds_text(found.taken_at)}"`.'
            )
        doubt = f" A backup may have it, but {found.reason}." if found else ""
        return f"If the volume of {slot} still exists, attach it in PVE.{doubt}"

    def holder(self, slot: str) -> ObservedGuest | None:
        """Return the guest that has a disk now: the one in use, or else the one before."""
        owners, replica = self._builder.ownership, self._want.replica
        guests = (owners.owned.get(replica), ownership.previous(owners, replica))
        return next((one for one in guests if one and slot in config_of(one).disks), None)

    def fallback(self) -> ObservedGuest | None:
        """Return the earlier guest that can take the place of a missing one: it has its disks."""
        previous = ownership.previous(self._builder.ownership, self._want.replica)
        return previous if previous is not None and not self.lost(previous) else None

    def emptied(self, gone: KnownGuest) -> tuple[str, ...]:
        """Return the disks that come back empty if a missing guest is given up."""
        fallback = self.fallback()
        slots = self._declared | set(gone.disks.used if fallback is None else ())
        return tuple(sorted(slots - set(config_of(fallback).disks if fallback else ())))

    def missing_in(self, backup: BackupContent) -> tuple[str, ...]:
        """Return the disks whose data a restore of this backup does not bring back."""
        return tuple(sorted({*backup.left_out, *(self._declared - backup.config.disks.keys())}))

    def restore_warnings(self, volume: str) -> tuple[str, ...]:
        """Return what a person has to know about the disks before this backup is restored."""
        content = self._builder.source.observed.backup_contents.get(volume)
        slots = self.missing_in(content.value) if isinstance(content, Known) else ()
        return (f"The data of {', '.join(slots)} is not in this backup.",) if slots else ()

    def endangered(self, guest: ObservedGuest) -> Mapping[str, str]:
        """Return the disks that qlop changes only after an approval, and what is at stake."""
        known, have = self._builder.source.history.last_known.get(guest.vmid), config_of(guest)
        in_use = self._builder.ownership.owned.get(self._want.replica)
        if in_use is None or in_use.vmid != guest.vmid or (known and not known.has_run):
            return {}
        found = {
            slot: f"{slot} comes back empty. Guest {holder.vmid} has its data"
            for slot in sorted(self._declared - have.disks.keys())
            if (holder := self.holder(slot)) is not None
        }
        for slot in self.lost(guest):
            found[slot] = f"{slot} had data and is gone, so it comes back empty"
        for disk in self._want.disks:
            if disk.properties.get("backup") == "0" and disk.slot in (
                self._noticed(guest).saved or ()
            ):
                found[disk.slot] = f"new backups will not have the data of {disk.slot}"
        return found

    def known(self, guest: ObservedGuest) -> KnownDisks:
        """Return the disks of a guest that has run, for the journal."""
        if any(isinstance(self.last_with(guest, one), Unknown) for one in self._unrecorded(guest)):
            return self._recorded(guest)
        found = self._noticed(guest)
        if not found.cuts or guest.lock:
            return found  # A running backup may have a disk, and is not listed yet.
        cuts = (cut for cut in found.cuts if next(self._at_risk(guest, *cut), False) is not False)
        return replace(found, cuts=tuple(cuts))

    def last_backups(self, guest: ObservedGuest) -> LastBackups:
        """Ask for the backups of a guest that no later one supersedes, and return them."""
        unprotected: dict[Archive, str] = {}
        unreadable: dict[Archive, str] = {}
        times, volumes = [], set()
        contents = self._builder.source.observed.backup_contents
        for slot, at in self._noticed(guest).cuts:
            for backup in self._at_risk(guest, slot, at):
                times.append(at)
                if backup is None:
                    continue
                content = contents.get(backup.volume)
                if isinstance(content, Known):
                    unprotected.setdefault(backup, slot)
                elif isinstance(content, Unknown):
                    unreadable[backup] = content.reason
            volumes |= {one.volume for one in self._before(guest, at) or ()}
        if times:
            self._builder.ask(Questions(archives=True, backup_contents=frozenset(volumes)))
        return LastBackups(
            until=max(times, default=None),
            unprotected=tuple(unprotected.items()),
            unreadable=tuple(unreadable.items()),
        )

    def _recorded(self, guest: ObservedGuest) -> KnownDisks:
        history = self._builder.source.history
        known, gone = history.last_known.get(guest.vmid), history.vanished.get(self._want.replica)
        if gone is not None and gone.guest.vmid == guest.vmid:
            known = gone.guest  # A person has restored or claimed it.
        return known.disks if known is not None else KnownDisks()

    def _unrecorded(self, guest: ObservedGuest) -> frozenset[str]:
        """Return the missing disks of a guest in use that is older than the journal."""
        history, replica = self._builder.source.history, self._want.replica
        if replica in history.reservations or self._recorded(guest).saved is not None:
            return frozenset()
        is_in_use = self._builder.ownership.owned.get(replica) is guest
        return self._declared.difference(config_of(guest).disks) if is_in_use else frozenset()

    def _noticed(self, guest: ObservedGuest) -> KnownDisks:
        """Return the recorded disks of a guest, with what has changed since."""
        before, content = (
            self._recorded(guest),
            BackupContent(kind=guest.kind, config=config_of(guest)),
        )
        used = {
            slot
            for slot, disk in content.config.disks.items()
            if disk.storage is not None and not disk.is_cdrom and self._want.holds_data(slot)
        }
        waiting = content.config.pending.intersection(before.saved or ())  # Until the reboot.
        saved = used.difference(content.left_out) | waiting
        # At first sight, backups may have each disk.
        expected = used | self._declared if before.saved is None else set(before.saved)
        now = self._builder.source.cluster_now
        return KnownDisks(
            used=tuple(sorted(used.union(self.lost(guest)))),
            saved=tuple(sorted(saved)),
            cuts=(*before.cuts, *((slot, now) for slot in sorted(expected - saved))),
        )

    def _at_risk(self, guest: ObservedGuest, slot: str, at: datetime) -> Iterator[Archive | None]:
        """Yield the last backup with a disk unless it is protected, and those that may be it.

        None stands for backups that are not listed.
        """
        backups, source = self._before(guest, at), self._builder.source
        if slot == ALL_DISKS and not self._want.has_data:
            return
        if backups is None:
            yield None
        # qlop ends the protection of a proven backup with the next restore test.
        passing = source.history.protected_backups.get(self._want.replica, frozenset())
        for backup in backups or ():
            content = source.observed.backup_contents.get(backup.volume)
            if isinstance(content, Known) and not self._has(content.value, slot):
                continue
            if not backup.is_protected or backup.volume in passing:
                yield backup
            if isinstance(content, Known):
                return
            if content is None and backup.is_protected:
                yield None

    def _has(self, backup: BackupContent, slot: str) -> bool:
        mark = backup.config.mark
        if mark is not None and mark.cluster not in self._builder.cluster_names:
            return False
        return slot == ALL_DISKS or (slot in backup.config.disks and slot not in backup.left_out)

    def _before(self, guest: ObservedGuest, at: datetime) -> list[Archive] | None:
        """Return the backups up to a time that a retention applies to, the newest first."""
        builder, found = self._builder, list[Archive]()
        policy = builder.source.desired.services[self._want.service].backup
        places = {policy_of_job(job).place for job in builder.jobs_by_guest.get(guest.vmid, ())}
        archives = builder.source.observed.archives
        for place in sorted(places | ({policy.storage} if policy else set())):
            listed = archives and archives.of(guest.vmid, guest.kind, StorageId(place))
            if not isinstance(listed, Known):
                return None
            found += listed.value
        own = (one for one in found if cluster_in(one.notes) in {None, *builder.cluster_names})
        usable = (one for one in own if one.is_usable and one.taken_at <= at)
        return sorted(usable, key=lambda one: one.taken_at, reverse=True)
