"""Say for each disk of a replica whether it holds data, where it is, and which backups have it.

The manifest says which disks hold data. The journal and the owner marks remember the disks that a
guest had. Every rule that could put an empty disk in the place of data asks ``DiskData``.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from qlop.model.action.verb import Verb
from qlop.model.archives.archives import Archive
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.owner_mark import OPEN_HARDWARE_ID
from qlop.model.observed.last_known import ALL_DISKS, BEFORE, OTHER_DISKS, KnownDisks, KnownGuest
from qlop.model.observed.state import BackupContent, ObservedGuest
from qlop.model.orders.orders import Restore
from qlop.model.reading import Known, Unknown
from qlop.model.times.local_time import utc_seconds_text
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data import disk_places, sources
from qlop.rules.data.disk_backups import DiskBackups, LastBackups
from qlop.rules.dead_node import moved_guest
from qlop.rules.ownership import ownership
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.reverts import removed_keys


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
        if not absent:
            return ()
        had = {*self._recorded(guest).used, *mark_of(guest).moved_disks, *self._inherited(guest)}
        had |= config_of(guest).attached.keys()
        had |= {
            slot
            for slot in self._unrecorded(guest) - had
            if self._backups(guest).newest_with(slot)
        }
        return tuple(sorted(had & absent))

    def needed(self, guest: ObservedGuest) -> list[str]:
        """Return the lost disks without which a guest must not start.

        A mere doubt keeps no guest off that the journal has seen in use without this disk.
        """
        is_seen = self._recorded(guest).saved is not None
        doubtful = self._doubtful(guest).keys() - self._inherited(guest) if is_seen else set()
        in_use = config_of(guest).attached if guest.power is Power.RUNNING else {}
        return [slot for slot in self.lost(guest) if slot not in {*doubtful, *in_use}]

    def way_back(self, guest: ObservedGuest, slot: str) -> str:
        """Return how a person gets back the data of a disk that a guest has lost."""
        found, name = self._backups(guest).newest_with(slot), self._want.name
        if isinstance(found, Archive):
            return (
                f"To get {slot} back, restore the whole guest: `qlop restore {name} --swap --at"
                f' "{utc_seconds_text(found.taken_at)}"`.'
            )
        doubt = f" A backup may have it, but {found.reason}." if found else ""
        have = config_of(guest)
        others = sources.without(self._builder, guest, have).unused
        outdated = sorted(volume for entry, volume in have.unused.items() if entry not in others)
        never = (
            f" Do not attach the outdated source of a move: {', '.join(outdated)}."
            if outdated
            else ""
        )
        return f"If the volume of {slot} still exists, attach it in PVE.{never}{doubt}"

    def holder(self, slot: str) -> ObservedGuest | None:
        """Return the guest that has a disk now: the one in use, or else the one before."""
        owners, replica = self._builder.ownership, self._want.replica
        guests = (owners.owned.get(replica), ownership.previous(owners, replica))
        return next((one for one in guests if one and slot in config_of(one).disks), None)

    def fallback(self) -> ObservedGuest | None:
        """Return the earlier guest that can take the place of a missing one: it has its disks."""
        previous = ownership.previous(self._builder.ownership, self._want.replica)
        if previous is None or moved_guest.start_hold(self._builder, previous):
            return None
        return None if self.lost(previous) else previous

    def undo_hold(self, previous: ObservedGuest, returning: Iterable[str]) -> Held | None:
        """Return why an earlier guest can't take the place of the one in use, None if it can."""
        if held := moved_guest.start_hold(self._builder, previous):
            return held
        slots = ", ".join(sorted(self._declared.difference(config_of(previous).disks, returning)))
        if not slots:
            return None
        return Held(
            reason=Hold.REPLACEMENT,
            message=f"Guest {previous.vmid} lacks {slots}, so qlop does not return to it.",
            remedy=f"Give it {slots} in PVE, or restore a backup from its time: see"
            f" `qlop backups {self._want.name}`.",
        )

    def emptied(self, gone: KnownGuest) -> tuple[str, ...]:
        """Return the disks that come back empty if a missing guest is given up."""
        fallback = self.fallback()
        slots = self._declared | set(gone.disks.used if fallback is None else ())
        return tuple(sorted(slots - set(config_of(fallback).disks if fallback else ())))

    def saved_in(self, volume: str) -> set[str]:
        """Return the disks whose data is in a backup that was read."""
        found = self._builder.inputs.observed.backup_contents.get(volume)
        if not isinstance(found, Known):
            return set()
        return found.value.config.disks.keys() - found.value.left_out

    def missing_in(self, volume: str) -> tuple[str, ...]:
        """Return the disks whose data is not in a backup that was read."""
        found = self._builder.inputs.observed.backup_contents.get(volume)
        if not isinstance(found, Known):
            return ()
        return tuple(sorted({*found.value.left_out, *(self._declared - self.saved_in(volume))}))

    def unsaved(self, guest: ObservedGuest, volume: str) -> list[str]:
        """Return the data disks that a guest has or has lost, and that a read backup lacks."""
        if not isinstance(self._builder.inputs.observed.backup_contents.get(volume), Known):
            return []
        existing = {disk.slot for disk in self._want.disks if disk.volume is not None}
        return sorted({*self._used(guest), *self.lost(guest)} - self.saved_in(volume) - existing)

    def _used(self, guest: ObservedGuest) -> set[str]:
        """Return the slots in which a guest has data on a storage."""
        return {
            slot
            for slot, disk in config_of(guest).disks.items()
            if disk.storage is not None and not disk.is_cdrom and self._want.holds_data(slot)
        }

    def restore_warnings(self, volume: str) -> tuple[str, ...]:
        """Return what a person has to know about the disks before this backup is restored."""
        slots = self.missing_in(volume)
        return (f"The data of {', '.join(slots)} is not in this backup.",) if slots else ()

    def endangered(self, guest: ObservedGuest) -> Mapping[str, str]:
        """Return the disks that qlop changes only after an approval, and what is at stake."""
        in_use = self._builder.ownership.owned.get(self._want.replica)
        found = self._moving(guest)
        if in_use is None or in_use.vmid != guest.vmid or self._never_ran(guest):
            return found
        boot = disk_places.other_boot_disk(self._want, config_of(guest))
        if boot is not None and all(disk.slot != boot[0] for disk in self._want.disks):
            found["boot"] = f"the VM leaves its system on {boot[0]}, and {boot[1]} may be empty"
        for slot in self.lost(guest):
            found[slot] = f"{slot} had data and is gone, so it comes back empty"
            if why := self._doubtful(guest).get(slot):
                found[slot] = f"{slot} may have had data ({why}), and comes back empty"
            if holder := self.holder(slot):
                found[slot] += f". Guest {holder.vmid} has older data of it"
        history = self._builder.inputs.history
        for disk in removed_keys.with_earlier(self._want, guest, config_of(guest), history).disks:
            if disk.properties.get("backup") == "0" and disk.slot in (
                self._noticed(guest).saved or ()
            ):
                loss = f"new backups will not have the data of {disk.slot}"
                found[disk.slot] = "; ".join(filter(None, (found.get(disk.slot), loss)))
        return found

    def _moving(self, guest: ObservedGuest) -> dict[str, str]:
        """Return the volumes that get a new path. A new clone has no data of its own yet."""
        have = config_of(guest)
        made = self._builder.inputs.history.reservations.get(self._want.replica)
        if made is not None and made.by is Verb.CLONE and ownership.needs_hardware_id(have):
            return {}
        return {
            slot: f"the data of {old} moves to {new} (for a new, empty volume, write a slot"
            f" other than {slot})"
            for slot, (old, new) in disk_places.new_paths(self._want, have).items()
        }

    def known(self, guest: ObservedGuest) -> KnownDisks:
        """Return the disks of a guest that has run, for the journal."""
        if self._doubtful(guest):
            return self._recorded(guest)
        found = self._noticed(guest)
        if not found.cuts or guest.lock:
            return found  # A running backup may have a disk, and is not listed yet.
        backups = self._backups(guest)
        cuts = [cut for cut in found.cuts if backups.is_at_risk(*cut)]
        ended = ((slot, backups.last(slot, at)) for slot, at in {*found.cuts} - {*cuts})
        kept = {*found.kept, *((slot, last.volume) for slot, last in ended if last is not None)}
        return replace(found, cuts=tuple(cuts), kept=tuple(sorted(kept)))

    def last_backups(self, guest: ObservedGuest) -> LastBackups:
        """Ask for the backups of a guest that no later one supersedes, and return them."""
        return self._backups(guest).not_superseded(self._noticed(guest).cuts)

    def _backups(self, guest: ObservedGuest) -> DiskBackups:
        return DiskBackups(self._builder, self._want, guest)

    def _recorded(self, guest: ObservedGuest) -> KnownDisks:
        history = self._builder.inputs.history
        known, gone = history.last_known.get(guest.vmid), history.vanished.get(self._want.replica)
        if gone is not None and gone.guest.vmid == guest.vmid:
            known = gone.guest  # A person has restored or claimed it.
            if known.hardware_id not in {"", OPEN_HARDWARE_ID, mark_of(guest).hardware_id}:
                return replace(known.disks, cuts=(*known.disks.cuts, (ALL_DISKS, gone.since)))
        return known.disks if known is not None else KnownDisks()

    def _never_ran(self, guest: ObservedGuest) -> bool:
        known = self._builder.inputs.history.last_known.get(guest.vmid)
        return known is not None and not known.has_run and guest.power is Power.STOPPED

    def _is_unknown(self, guest: ObservedGuest) -> bool:
        """Return whether the journal has not followed the disks of a guest since its creation."""
        history, same = (
            self._builder.inputs.history,
            {OPEN_HARDWARE_ID, mark_of(guest).hardware_id},
        )
        known, made = (
            history.last_known.get(guest.vmid),
            history.reservations.get(self._want.replica),
        )
        if known is not None and known.disks.saved is not None:
            return known.hardware_id not in same
        return not (made is not None and made.vmid == guest.vmid and made.hardware_id in same)

    def _is_new(self, guest: ObservedGuest) -> bool:
        """Return whether qlop is setting a guest up. Its order has named the disks that it lacks."""
        builder, replica = self._builder, self._want.replica
        if self._never_ran(guest) or builder.ownership.successors.get(replica) is guest:
            return True
        made = builder.inputs.history.reservations.get(replica)
        order = builder.orders.restores.get(replica)
        is_made = made is not None and made.vmid == guest.vmid and made.by is Verb.RESTORE
        return is_made and isinstance(order, Restore) and order.replaces is None

    def _inherited(self, guest: ObservedGuest) -> tuple[str, ...]:
        """Return the disks that the guest before the one in use has, or has passed on."""
        owners, replica = self._builder.ownership, self._want.replica
        old = ownership.previous(owners, replica)
        if old is None or owners.owned.get(replica) is not guest or self._is_new(guest):
            return ()
        return (*config_of(old).disks, *mark_of(old).moved_disks)

    def _unrecorded(self, guest: ObservedGuest) -> frozenset[str]:
        """Return the missing disks that only backups can tell from new ones. A journal may be old."""
        absent = self._declared.difference(config_of(guest).disks, self._recorded(guest).used)
        is_saved = absent and self._backups(guest).places and not self._is_new(guest)
        return absent if is_saved else frozenset()

    def _doubtful(self, guest: ObservedGuest) -> dict[str, str]:
        """Return the missing disks that may be in a backup, and what qlop has not read."""
        found = {one: self._backups(guest).newest_with(one) for one in self._unrecorded(guest)}
        return {
            slot: backup.reason for slot, backup in found.items() if isinstance(backup, Unknown)
        }

    def _noticed(self, guest: ObservedGuest) -> KnownDisks:
        """Return the recorded disks of a guest, with what has changed since."""
        before, content = (
            self._recorded(guest),
            BackupContent(kind=guest.kind, config=config_of(guest)),
        )
        used = self._used(guest)
        # Backups have a disk with a pending change until the reboot.
        waiting = content.config.pending.intersection(
            used if before.saved is None else before.saved
        )
        saved = used.difference(content.left_out) | waiting
        # At first sight, backups may have each disk.
        expected = used | self._declared if before.saved is None else set(before.saved)
        lost, now = set(self.lost(guest)), self._builder.inputs.cluster_now
        left = (expected - saved) | lost.difference(before.used) | self._exchanged(guest)
        if self._builder.has_journal and self._is_unknown(guest):
            left |= {OTHER_DISKS}
        damaged = {
            volume: at
            for _, volume in before.kept
            if (at := self._backups(guest).damaged_at(volume))
        }
        again = ((slot, damaged[volume]) for slot, volume in before.kept if volume in damaged)
        return KnownDisks(
            used=tuple(sorted(used | lost)),
            saved=tuple(sorted(saved)),
            cuts=(*before.cuts, *again, *((slot, now) for slot in sorted(left))),
            kept=tuple(one for one in before.kept if one[1] not in damaged),
            volumes=tuple(
                (slot, content.config.disks[slot].volume) for slot in sorted(saved & used)
            ),
        )

    def _exchanged(self, guest: ObservedGuest) -> set[str]:
        """Return the slots that have another volume. A move to another place may rename it."""
        known = self._builder.inputs.history.last_known.get(guest.vmid)
        if known is None or known.node != guest.node:
            return set()
        disks = config_of(guest).disks
        return {
            f"{slot}{BEFORE}{disks[slot].volume}"
            for slot, volume in known.disks.volumes
            if slot in disks and disks[slot].volume != volume
            if volume.startswith(f"{disks[slot].storage}:")
        }
