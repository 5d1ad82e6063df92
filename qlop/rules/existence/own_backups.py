"""Decide which backups count for a guest of the manifests, and which one a restore takes.

A backup counts if it is finished, the catalogue shows it as this guest's, and it was made while
that guest was in use. For the status, the notes of qlop's own backups and the line suffice until the
newest one is read.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Self

from qlop.model.addresses.guest_addresses import observed_addresses
from qlop.model.archives.archives import Archive, Verification, cluster_in, disabled_text
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.lineage import Lineage, Turn, in_use_at
from qlop.model.ids import StorageId, VmId
from qlop.model.observed.job_coverage import storages_of_jobs
from qlop.model.observed.state import ObservedBackup
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.times.local_time import utc_text
from qlop.model.value_class import value_class
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data.disk_data import DiskData
from qlop.rules.data.judged_backup import DAMAGED, FUTURE, Judged, record
from qlop.rules.existence import last_seen
from qlop.rules.ownership.catalogue import NOT_READ, Ours, SomebodyElses, Unreadable, doubt_text
from qlop.rules.ownership.marks import config_of

READ_AHEAD = 8
"""How many backups are read at once after one that did not count."""

NOT_IN_USE = "it was made while its guest was not in use"
NOT_LISTED = "not listed yet"


@value_class
class Choice:
    """The best readable backup for a restore, None if there is none.

    With ``unseen``, a better one may exist: it says what could not be read.
    """

    found: Judged[ObservedBackup] | None
    unseen: tuple[str, ...]
    notes: tuple[str, ...]
    """What a person has to know about ``found``, or why there is none."""
    future: datetime | None = None
    """The latest date of the backups that were passed because it is in the future."""

    def repair(self, other: str) -> str:
        """Return the remedy for a future date, or else ``other``."""
        if self.future is None:
            return other
        at = self.future + timedelta(days=1)  # Other guests may have later backups.
        return (
            "Check the clock and the time zone of the nodes."
            f" If the backup with the latest date is the newest, add `--at {at.isoformat()}`."
        )


class OwnBackups:
    """The backups of all guests that a replica has had. Its guest in use may be missing.

    With ``only``, a restore takes no backup from another storage.
    """

    def __init__(self, builder: PlanBuilder, want: DesiredGuest, only: str = "") -> None:
        self._builder, self._want, self._replica, self._only = builder, want, want.replica, only
        service = builder.inputs.desired.services.get(want.service)
        self._declared = service.backup.storage if service and service.backup else None
        owners = builder.ownership
        guest, found = owners.owned.get(self._replica), owners.generations.get(self._replica)
        gone = None if guest is not None else last_seen.vanished(builder).get(self._replica)
        last = guest or (gone.guest if gone is not None else None)
        first: Lineage = (Turn(generation=0, vmid=last.vmid),) if last is not None else ()
        if gone is not None and gone.guest.line and gone.guest.line[-1].vmid == gone.guest.vmid:
            first = gone.guest.line
        self.line: Lineage = found.lineage if found is not None else first
        """Empty if the replica never had a guest."""
        self._kind = last.kind if last is not None else want.kind
        self._gone = gone.guest if gone is not None else None
        existing = (*owners.predecessors.get(self._replica, ()), *([guest] if guest else []))
        self._hardware_ids = {one.vmid: config_of(one).hardware_id for one in existing}
        if gone is not None:
            self._hardware_ids[gone.guest.vmid] = gone.guest.hardware_id
        self.vmids = frozenset(turn.vmid for turn in self.line)
        self._others: frozenset[VmId] = frozenset()

    def with_other_guests(self) -> Self:
        """Add the deleted guests of the replica that are not in its line, and return ``self``.

        A guest that was created empty begins a new line. These backups say nothing about its state.
        """
        own = self._builder.catalogue.ours.get(self._replica, ())
        self._others |= {backup.vmid for backup, _ in own} - self.vmids
        if self._gone is not None:  # The journal may be from before an undo.
            last = self.line[-1]
            later = {backup.vmid for backup, one in own if one.mark.generation > last.generation}
            self._others |= later - {last.vmid}
        self.vmids |= self._others
        return self

    def archives(self) -> list[Judged[Archive]]:
        """Return the backups in ``Observed.archives``, in the order of ``preferred``."""
        archives = self._builder.inputs.observed.archives
        if archives is None:
            return []
        return self.preferred(
            self._judge(vmid, backup)
            for storage in archives.on_storage
            for vmid in self.vmids
            if isinstance(reading := archives.of(vmid, self._kind, storage), Known)
            for backup in reading.value
        )

    def restorable(self, at: datetime | None = None) -> list[Judged[ObservedBackup]] | Unknown:
        """Ask for the backups, and return those without known damage, the best one first.

        With ``at``, later ones are left out. The list may be incomplete: a restore uses ``choice``.
        """
        listed = self._listed(at)
        readings = self._builder.inputs.observed.backups
        if not all(isinstance(readings.get(vmid), Known) for vmid in self.vmids):
            return Unknown("; ".join(self.gaps()))
        disabled = {*self._builder.catalogue.disabled} if not listed else set()
        if disabled and disabled & {
            self._declared,
            *storages_of_jobs(self._builder.inputs.observed),
        }:
            return Unknown("; ".join(self.gaps()))
        return [one for one in listed if one.refusal != DAMAGED]

    def gaps(self) -> tuple[str, ...]:
        """Return why ``restorable`` may lack backups: the storages that did not answer."""
        observed, gaps = self._builder.inputs.observed, list[str]()
        for vmid in sorted(self.vmids):
            listed = observed.backups.get(vmid)
            if not isinstance(listed, Known):
                gaps.append(listed.reason if isinstance(listed, Unknown) else NOT_LISTED)
            else:
                gaps += observed.backup_gaps.get(vmid, ())
        gaps += map(disabled_text, self._builder.catalogue.disabled)
        if self._declared not in self._builder.catalogue.disabled:
            gaps += self._builder.catalogue.absent(self._want)
        if isinstance(observed.disabled_storages, Unknown):
            gaps.append(f"a storage may be disabled: {observed.disabled_storages.reason}")
        return tuple(dict.fromkeys(gaps))

    def _listed(self, at: datetime | None) -> list[Judged[ObservedBackup]]:
        """Ask for the backups, and for the contents of as many as it takes to find one that counts."""
        found = [one for one in self._everywhere(at) if self._only in {"", one.backup.storage}]
        self._builder.ask(Questions(backup_contents=frozenset(self._to_read(found))))
        return found

    def _everywhere(self, at: datetime | None) -> list[Judged[ObservedBackup]]:
        self._builder.ask(Questions(missing=self.vmids))
        readings = self._builder.inputs.observed.backups
        return self.preferred(
            (
                self._judge_for_restore(vmid, backup, at)
                for vmid in sorted(self.vmids)
                if isinstance(listed := readings.get(vmid), Known)
                for backup in listed.value
                if backup.kind is self._kind and (at is None or backup.taken_at <= at)
            ),
            at,
        )

    def _judge_for_restore(
        self, vmid: VmId, backup: ObservedBackup, at: datetime | None
    ) -> Judged[ObservedBackup]:
        """Judge a backup. A missing key is a doubt, because somebody may still have that key."""
        found = self._judge(vmid, backup, at)
        if found.damage == DAMAGED:
            return replace(found, refusal=DAMAGED, doubt="")
        return replace(found, doubt=found.damage) if found.damage and not found.refusal else found

    def choice(self, at: datetime | None = None) -> Choice:
        """Ask for all that a restore must know, and return its backup from ``at`` or before."""
        self.with_other_guests()
        listed, gaps = self._listed(at), self.gaps()
        found = next((one for one in listed if one.counts), None)
        better = listed[: listed.index(found)] if found is not None else listed
        doubts = (
            doubt_text(one.backup.volume, one.backup.taken_at, one.doubt or FUTURE)
            for one in better
            if one.doubt or one.refusal == FUTURE
            if one.doubt == NOT_READ or not _is_copy(one, found)
        )
        is_waiting = any(one.doubt == NOT_READ for one in better) or NOT_LISTED in gaps
        elsewhere = () if is_waiting else self._unseen_elsewhere(found, at)
        passed = next((one for one in better if one.refusal and not _is_copy(one, found)), None)
        return Choice(
            found=found,
            unseen=tuple(dict.fromkeys((*gaps, *doubts, *elsewhere))),
            notes=(
                *self._notes(found, passed, listed),
                *self._storage_notes(found, at),
                *self._with_more_disks(found, listed),
            ),
            future=max(
                (one.backup.taken_at for one in better if one.refusal == FUTURE), default=None
            ),
        )

    def instead_of(self, volume: str) -> ObservedBackup | None:
        """Return the next best backup after a damaged one: its copy, or the last one before it."""
        self.with_other_guests()
        damaged = next((one for one in self._listed(None) if one.backup.volume == volume), None)
        if damaged is None:
            return None
        listed = self._everywhere(damaged.backup.taken_at)
        volumes = [one.backup.volume for one in listed]
        # Copies that a restore prefers have failed before this one.
        rest = [
            one
            for index, one in enumerate(listed)
            if index > volumes.index(volume) or not _is_copy(one, damaged)
        ]
        self._builder.ask(Questions(backup_contents=frozenset(self._to_read(rest))))
        return next((one.backup for one in rest if one.counts), None)

    def _storage_notes(
        self, found: Judged[ObservedBackup] | None, at: datetime | None
    ) -> Iterator[str]:
        """Yield why a backup is from another storage than usual, or what other storages have."""
        everything = self._everywhere(at)
        if self._only:
            other = best(everything)
            if other is not None and other != found and not _is_copy(other, found):
                which = "a backup" if found is None else "a newer backup"
                taken = utc_text(other.backup.taken_at)
                yield f"Storage {other.backup.storage} has {which}, from {taken}."
            return
        for one in everything:
            why = one.refusal or (one.doubt if one.doubt != NOT_READ else "")
            if why and one.backup.storage == self._declared and _is_copy(one, found):
                yield f"This is a copy of the backup on {self._declared}, which is not used: {why}."
        if at is None and not everything and self._is_server(self._declared):
            yield (
                f"Storage {self._declared} may show only the backups that belong to its user on the"
                " backup server. Check their owner there."
            )

    def _is_server(self, name: StorageId | None) -> bool:
        stores = self._builder.inputs.observed.storages.values()
        return any(one.storage == name and one.plugin == "pbs" and one.active for one in stores)

    def _unseen_elsewhere(
        self, found: Judged[ObservedBackup] | None, at: datetime | None
    ) -> tuple[str, ...]:
        """Return what may hide a better backup under a VMID that the journal does not know."""
        history, catalogue, gone = (
            self._builder.inputs.history,
            self._builder.catalogue,
            self._gone,
        )
        is_unsure = found is None or bool(gone and (history.gap or gone.is_only_named))
        if not is_unsure and gone is None:
            return ()
        # Nothing shows that a journal is from before the last guest, except for the backups.
        self._builder.ask(Questions(vmid_uses=True, archived=True))
        doubts = catalogue.doubts(self._want, found.backup.taken_at if found else None)
        return (
            *catalogue.unanswered,
            *(catalogue.unlisted if is_unsure else ()),
            *(
                text
                for backup, text in doubts
                if backup.vmid not in self.vmids
                if at is None or backup.taken_at is None or backup.taken_at <= at
            ),
        )

    def _notes(
        self,
        found: Judged[ObservedBackup] | None,
        passed: Judged[ObservedBackup] | None,
        listed: Iterable[Judged[ObservedBackup]],
    ) -> Iterator[str]:
        if passed is not None:
            at = utc_text(passed.backup.taken_at)
            yield f"The backup from {at} does not count: {passed.refusal}."
        if (
            found
            and passed
            and passed.refusal == DAMAGED
            and passed.backup.storage == found.backup.storage
        ):
            yield (
                f"Backups on {found.backup.storage} share their data, so this one may be damaged"
                " too. To find a good one, verify all backups of the guest again on the server."
            )
        if found is None or not self.line:
            return
        last = self.line[-1].vmid
        if found.vmid in self._others:
            yield f"This backup is of guest {found.vmid}, which was {self._want.name} at that time."
        elif found.vmid != last:
            yield f"This backup is of guest {found.vmid}, from before guest {last} took over."
        earlier = {*self._others, last} - {found.vmid} if self._others else set()
        if other := next((one for one in listed if one.vmid in earlier and not one.refusal), None):
            at = utc_text(other.backup.taken_at)
            yield f"Guest {other.vmid} was {self._want.name} too. Its newest backup is from {at}."

    def _with_more_disks(
        self, found: Judged[ObservedBackup] | None, listed: list[Judged[ObservedBackup]]
    ) -> Iterator[str]:
        """Yield the protected backups that have the disks which ``found`` lacks."""
        data = DiskData(self._builder, self._want)
        lacking = set(data.missing_in(found.backup.volume) if found else ())
        for one in listed:
            if not lacking or not one.backup.is_protected:
                continue
            self._builder.ask(Questions(backup_contents=frozenset({one.backup.volume})))
            at = one.backup.taken_at
            if one.doubt:
                yield f"The protected backup from {utc_text(at)} may have more disks, but {one.doubt}."
            elif one.counts and (slots := lacking & data.saved_in(one.backup.volume)):
                lacking -= slots
                yield (
                    f"The backup from {utc_text(at)} has {', '.join(sorted(slots))}. To put it"
                    f" in use: {self.command(one.backup)}."
                )

    def command(self, backup: ObservedBackup) -> str:
        """Return the command that restores a backup."""
        swap = " --swap" if self._gone is None else ""
        first = best(self._everywhere(backup.taken_at))
        source = (
            f" --from {backup.storage}" if first and first.backup.storage != backup.storage else ""
        )
        return f"`qlop restore {self._want.name}{swap} --at {backup.taken_at.isoformat()}{source}`"

    def preferred[Backup: (Archive, ObservedBackup)](
        self, backups: Iterable[Judged[Backup]], at: datetime | None = None
    ) -> list[Judged[Backup]]:
        """Return first the backups of the guest that was in use at a time, the newest first.

        After an undo, the newest backup of the line has the data that a person has given up. Of a
        backup and its synced copies, those with a key come first, and then the manifest's storage.
        """
        wanted = {turn.vmid for turn in self.line[-1:]} if at is None else in_use_at(self.line, at)
        wanted = wanted | self._others
        return sorted(
            backups,
            key=lambda one: (
                one.vmid in wanted,
                one.backup.taken_at,
                one.backup.verification is not Verification.KEY_MISSING,
                one.backup.storage == self._declared,
                one.backup.volume,
            ),
            reverse=True,
        )

    def ask_for_proof(self) -> None:
        """Ask for the backups that have to be read to find the newest one that counts."""
        usable = [one for one in self.archives() if one.backup.is_usable]
        if volumes := frozenset(self._to_read(usable)):
            self._builder.ask(Questions(backup_contents=volumes))

    def _to_read[Backup: (Archive, ObservedBackup)](
        self, backups: Iterable[Judged[Backup]]
    ) -> Iterator[str]:
        """Yield the backups that were read, or have to be, up to the first one that counts."""
        contents, unread = self._builder.inputs.observed.backup_contents, 1
        for one in backups:
            if one.backup.verification is Verification.KEY_MISSING:
                continue
            was_read = one.backup.volume in contents
            if was_read or one.doubt or (one.counts and self._builder.has_journal):
                yield one.backup.volume
                unread = READ_AHEAD if was_read else unread - 1
            if one.counts or not unread:
                return

    def _judge[Backup: (Archive, ObservedBackup)](
        self, vmid: VmId, backup: Backup, at: datetime | None = None
    ) -> Judged[Backup]:
        owner = self._builder.catalogue.owner(backup.volume, vmid, backup.notes)
        in_use, refusal, doubt = in_use_at(self.line, backup.taken_at), "", ""
        if at is None and self._builder.inputs.is_future(backup.taken_at):
            refusal = FUTURE
        elif not isinstance(owner, Unreadable):
            refusal = self._refusal(vmid, owner, in_use)
        elif vmid in self._others or isinstance(backup, ObservedBackup):
            doubt = owner.reason
        elif vmid not in in_use:
            refusal = NOT_IN_USE
        elif cluster_in(backup.notes) is None or len(in_use) > 1 or owner.reason != NOT_READ:
            doubt = owner.reason
        return record(self._builder, vmid, backup, owner=owner, refusal=refusal, doubt=doubt)

    def _refusal(self, vmid: VmId, owner: Ours | SomebodyElses, in_use: frozenset[VmId]) -> str:
        """Return why the guest in a backup was not the one in use, empty if it was."""
        if isinstance(owner, SomebodyElses) and owner.cluster is not None:
            return f"it is of cluster {owner.cluster}"
        saved = owner.config.hardware_id if owner.config is not None else ""
        is_same = bool(saved) and saved == self._hardware_ids.get(vmid)
        if isinstance(owner, SomebodyElses):
            if not (is_same or self._was_destroyed(vmid, owner, in_use)):
                return "it is of an unmanaged guest with the same VMID"
            return "" if vmid in in_use else NOT_IN_USE
        mark = owner.mark
        if not is_same and owner.replica != self._replica:
            return f"it is of {mark.service}, guest {mark.index}, which had the same VMID"
        if mark.is_in_use or not mark.line:
            return "" if mark.is_in_use else NOT_IN_USE
        # A guest gets its own turn into its mark a moment after the turn has begun.
        last = mark.line[-1]
        has_later = any(one.vmid == vmid and one.generation > last.generation for one in self.line)
        return "" if has_later and in_use == {vmid} else NOT_IN_USE

    def _was_destroyed(self, vmid: VmId, owner: SomebodyElses, in_use: frozenset[VmId]) -> bool:
        """Return whether a backup from before the adoption is of a former guest that is gone.

        Its hardware id has gone with it, but a restored guest keeps the MAC addresses.
        """
        if vmid in self._hardware_ids or vmid not in in_use or owner.config is None:
            return False
        if self._gone is not None:
            claims = self._gone.claims
        elif guest := self._builder.ownership.owned.get(self._replica):
            claims = tuple(observed_addresses(guest))
        else:
            return False
        macs = {nic.mac.lower() for nic in owner.config.nics.values() if nic.mac}
        return any(address.lower() in macs for address, _, _ in claims)


def _is_copy(one: Judged[ObservedBackup], other: Judged[ObservedBackup] | None) -> bool:
    """Return whether two backups have the same guest and time, as after a sync of backup servers."""
    if other is None:
        return False
    return (one.vmid, one.backup.taken_at) == (other.vmid, other.backup.taken_at)


def best[Backup: (Archive, ObservedBackup)](
    backups: Iterable[Judged[Backup]],
) -> Judged[Backup] | None:
    """Return the first backup that is not refused. It may still be in doubt."""
    return next((one for one in backups if not one.refusal), None)


def ask_for_proofs(builder: PlanBuilder) -> None:
    """Ask for the backups that the status needs: those up to the newest one that counts."""
    if not builder.inputs.observed.archives:
        return
    desired = builder.inputs.desired
    for want in desired.guests.values():
        if desired.services[want.service].backup is not None:
            with builder.planning(want.name):
                OwnBackups(builder, want).ask_for_proof()
