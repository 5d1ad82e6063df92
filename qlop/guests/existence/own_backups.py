"""Decide which backups count for a guest of the manifests.

A backup counts if it is finished, is of this guest of this cluster, and was made while that guest
was in use. PVE lists backups by VMID only, and several clusters may share a storage. The proof is
the owner mark in the backup. For the status, the notes of qlop's own backups and the line suffice.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Generic, TypeVar

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.existence import last_seen
from qlop.guests.ownership.marks import config_of
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.line import Line, Turn, in_use_at
from qlop.model.ids import ServiceName, VmId
from qlop.model.observed import backups as archive
from qlop.model.observed.backup_verification import Verification
from qlop.model.observed.backups import Archive
from qlop.model.observed.reading import Known, Unknown
from qlop.model.observed.state import GuestConfig, ObservedBackup
from qlop.model.orders import Rename
from qlop.model.plan.questions import Questions

READ_AHEAD = 8
"""How many backups are read at once after one that did not count."""

NOT_IN_USE = "it was made while its guest was not in use"
NOT_READ = "it has not been read yet"

Backup = TypeVar("Backup", Archive, ObservedBackup)


@dataclass(frozen=True, slots=True, kw_only=True)
class Judged(Generic[Backup]):
    """A backup of a VMID of the line.

    ``refusal`` is why it does not count. ``doubt`` is why this is not known.
    """

    backup: Backup
    vmid: VmId
    refusal: str = ""
    doubt: str = ""

    @property
    def counts(self) -> bool:
        """Return whether the backup is known to count."""
        return not self.refusal and not self.doubt


class OwnBackups:
    """The backups of all guests that a replica has had. Its guest in use may be missing."""

    def __init__(self, builder: PlanBuilder, want: DesiredGuest) -> None:
        self._builder, self._replica = builder, want.replica
        owners = builder.ownership
        guest, found = owners.owned.get(self._replica), owners.generations.get(self._replica)
        gone = None if guest is not None else last_seen.vanished(builder).get(self._replica)
        last = guest or (gone.guest if gone is not None else None)
        first = (Turn(generation=0, vmid=last.vmid),) if last is not None else ()
        self.line: Line = found.line if found is not None else first
        """Empty if the replica never had a guest."""
        self._kind = last.kind if last is not None else want.kind
        existing = (*owners.predecessors.get(self._replica, ()), *([guest] if guest else []))
        self._hardware_ids = {one.vmid: config_of(one).hardware_id for one in existing}
        if gone is not None:
            self._hardware_ids[gone.guest.vmid] = gone.guest.hardware_id
        self.vmids = frozenset(turn.vmid for turn in self.line)

    def archives(self) -> list[Judged[Archive]]:
        """Return the backups in ``Observed.archives``, in the order of ``preferred``."""
        archives = self._builder.source.observed.archives
        readings = archives.on_storage.values() if archives is not None else ()
        return self.preferred(
            self._judge(vmid, backup)
            for reading in readings
            if isinstance(reading, Known)
            for vmid in self.vmids
            for backup in reading.value.get(vmid, ())
            if backup.kind is self._kind
        )

    def restorable(self, at: datetime | None = None) -> list[Judged[ObservedBackup]] | Unknown:
        """Ask for the backups, and return those without known damage, the best one first.

        With ``at``, later ones are left out. A restore takes the first one without a refusal.
        """
        self._builder.ask(Questions(missing=self.vmids))
        found: list[Judged[ObservedBackup]] = []
        for vmid in sorted(self.vmids):
            listed = self._builder.source.observed.backups.get(vmid)
            if not isinstance(listed, Known):
                return listed if isinstance(listed, Unknown) else Unknown("not listed yet")
            found += (
                self._judge(vmid, backup)
                for backup in listed.value
                if backup.kind is self._kind and backup.verification is not Verification.FAILED
                if at is None or backup.taken_at <= at
            )
        found = self.preferred(found, at)
        self._builder.ask(Questions(backup_contents=frozenset(self._to_read(found))))
        return found

    def preferred(
        self, backups: Iterable[Judged[Backup]], at: datetime | None = None
    ) -> list[Judged[Backup]]:
        """Return first the backups of the guest that was in use at a time, the newest first.

        After an undo, the newest backup of the line has the data that a person has given up.
        """
        wanted = {turn.vmid for turn in self.line[-1:]} if at is None else in_use_at(self.line, at)
        return sorted(
            backups,
            key=lambda one: (one.vmid in wanted, one.backup.taken_at, one.backup.volume),
            reverse=True,
        )

    def ask_for_proof(self) -> None:
        """Ask for the backups that have to be read to find the newest one that counts."""
        usable = [one for one in self.archives() if one.backup.is_usable]
        if volumes := frozenset(self._to_read(usable)):
            self._builder.ask(Questions(backup_contents=volumes))

    def _to_read(self, backups: Iterable[Judged[Backup]]) -> Iterator[str]:
        """Yield the backups that were read, or have to be, up to the first one that counts."""
        contents, unread = self._builder.source.observed.backup_contents, 1
        for one in backups:
            was_read = one.backup.volume in contents
            if was_read or one.doubt:
                yield one.backup.volume
                unread = READ_AHEAD if was_read else unread - 1
            if one.counts or not unread:
                return

    def _judge(self, vmid: VmId, backup: Backup) -> Judged[Backup]:
        content = self._builder.source.observed.backup_contents.get(backup.volume)
        in_use, cluster = in_use_at(self.line, backup.taken_at), archive.cluster_in(backup.notes)
        if cluster is not None and cluster not in self._builder.cluster_names:
            return Judged(backup=backup, vmid=vmid, refusal=f"it is of cluster {cluster}")
        if isinstance(content, Known):
            refusal = self._refusal(vmid, content.value.config, in_use)
            return Judged(backup=backup, vmid=vmid, refusal=refusal)
        if isinstance(backup, Archive):
            if vmid not in in_use:
                return Judged(backup=backup, vmid=vmid, refusal=NOT_IN_USE)
            if cluster is not None and len(in_use) == 1:
                return Judged(backup=backup, vmid=vmid)
        doubt = f"it can't be read: {content.reason}" if isinstance(content, Unknown) else NOT_READ
        return Judged(backup=backup, vmid=vmid, doubt=doubt)

    def _refusal(self, vmid: VmId, config: GuestConfig, in_use: frozenset[VmId]) -> str:
        """Return why the guest in a backup was not the one in use, empty if it was."""
        is_same = bool(config.hardware_id) and config.hardware_id == self._hardware_ids.get(vmid)
        if config.mark is None or config.mark.vmid != vmid:
            if not is_same:
                return "it is of an unmanaged guest with the same VMID"
            return "" if vmid in in_use else NOT_IN_USE
        mark = config.mark
        if mark.cluster not in self._builder.cluster_names:
            return f"it is of cluster {mark.cluster}"
        if not is_same and (mark.service not in self._names() or mark.index != self._replica[1]):
            return f"it is of {mark.service}, guest {mark.index}, which had the same VMID"
        if not mark.line:
            return NOT_IN_USE if mark.next_build else ""
        # A guest gets its own turn into its mark a moment after the turn has begun.
        last = mark.line[-1]
        has_later = any(one.vmid == vmid and one.generation > last.generation for one in self.line)
        has_begun = has_later and in_use == {vmid}
        return "" if last.vmid == vmid or has_begun else NOT_IN_USE

    def _names(self) -> set[ServiceName]:
        """Return the name of the service, and those that it had before it was renamed."""
        names = {self._replica[0]}
        for order in reversed(self._builder.orders.renames):
            if isinstance(order, Rename) and order.new in names:
                names.add(order.old)
        return names


def best(backups: Iterable[Judged[Backup]]) -> Judged[Backup] | None:
    """Return the first backup that is not refused. It may still be in doubt."""
    return next((one for one in backups if not one.refusal), None)


def ask_for_proofs(builder: PlanBuilder) -> None:
    """Ask for the backups that the status needs: newer ones than qlop's own, made by others."""
    desired = builder.source.desired
    for want in desired.guests.values() if builder.source.observed.archives else ():
        if desired.services[want.service].backup is not None:
            OwnBackups(builder, want).ask_for_proof()
