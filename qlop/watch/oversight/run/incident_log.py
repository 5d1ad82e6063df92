"""Collect the crashes and outages of all guests, and the tasks of people, for the history."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from qlop.model.history.incident import Incident, IncidentKind
from qlop.model.history.kept import bounded
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedTask
from qlop.model.status.guest_record import GuestRecord, GuestRecords, State
from qlop.model.status.outage import Cause
from qlop.model.status.status import Status

_KINDS: Final = {
    "qmsnapshot": IncidentKind.SNAPSHOT,
    "vzsnapshot": IncidentKind.SNAPSHOT,
    "qmdelsnapshot": IncidentKind.SNAPSHOT_DELETION,
    "vzdelsnapshot": IncidentKind.SNAPSHOT_DELETION,
    "qmrollback": IncidentKind.ROLLBACK,
    "vzrollback": IncidentKind.ROLLBACK,
    "qmrestore": IncidentKind.RESTORE,
    "vzrestore": IncidentKind.RESTORE,
    "qmigrate": IncidentKind.MIGRATION,
    "vzmigrate": IncidentKind.MIGRATION,
    "qmcreate": IncidentKind.CREATION,
    "vzcreate": IncidentKind.CREATION,
    "qmdestroy": IncidentKind.DELETION,
    "vzdestroy": IncidentKind.DELETION,
}


class IncidentLog:
    """The recent incidents of the cluster, for the history.

    ``incidents`` is replaced with each change, so other threads may read it.
    """

    def __init__(self, stored: Iterable[Incident], caller: str) -> None:
        self.incidents = tuple(stored)
        self._by_key = {incident.key: incident for incident in self.incidents}
        self._caller = caller
        self._noted: tuple[object, ...] = ()
        self._tasks: Sequence[ObservedTask] = ()
        self._names: dict[VmId, str] = {}
        """The last name with each VMID. A guest is gone when the task of its deletion ends."""

    def add(self, incidents: Iterable[Incident], now: datetime) -> None:
        """Add or update incidents, and forget the oldest ones."""
        changed = {new.key: new for new in incidents if self._by_key.get(new.key) != new}
        if changed:
            self.incidents = bounded((self._by_key | changed).values(), now)
            self._by_key = {incident.key: incident for incident in self.incidents}

    def note_guests(self, status: Status) -> None:
        """Note the crashes and outages. If no guest has changed, this takes no time."""
        noted = status.watched, status.subjects, status.unhealthy, status.nodes, len(status.guests)
        if noted == self._noted:
            return
        records = GuestRecords(status)
        self._names |= {vmid: guest.name for vmid, guest in status.guests.items() if guest.name}
        self.add(self._crashes(status, records), status.at)
        still_down = {old.vmid for old in self.incidents if not (old.ended_at or old.is_deleted)}
        cut_off = [new for new in _blackouts(status, records) if new.vmid not in still_down]
        self.add(cut_off, status.at)
        self.add(self._outages(status, records), status.at)
        gone = {old.vmid for old in self.incidents if old.vmid not in status.guests}
        self._note_deleted(dict.fromkeys(filter(None, gone), status.at), status.at)
        self._noted = noted

    def _crashes(self, status: Status, records: GuestRecords) -> Iterable[Incident]:
        for crash in status.seen.crashes:
            incident = Incident(
                kind=IncidentKind.CRASH,
                at=crash.at,
                ended_at=crash.ended_at,
                is_exact=crash.is_exact,
                vmid=crash.vmid,
                name=crash.name,
                node=crash.node,
                cause=crash.trouble.value,
                user=crash.started_by,
            )
            if not self._by_key.get(incident.key, incident).is_deleted:
                yield _named(incident, records.with_vmid(crash.vmid))

    def _outages(self, status: Status, records: GuestRecords) -> Iterable[Incident]:
        """Yield the outages that have ended or begun. A crash has its own entry."""
        noted = {crash.vmid for crash in status.seen.crashes if crash.ended_at is None}
        for old in self.incidents:
            # The status forgets a crash whose guest is left off.
            is_outage = old.kind in {IncidentKind.OUTAGE, IncidentKind.CRASH}
            if is_outage and old.vmid and not (old.ended_at or old.is_deleted):
                noted.add(old.vmid)
                record = records.with_vmid(old.vmid)
                if record is not None and record.state in {State.WORKS, State.OFF}:
                    yield replace(old, ended_at=status.at)
        for guest in records.unusual:
            outage = guest.outage
            if guest.state is not State.DOWN or not (outage and guest.vmid) or guest.vmid in noted:
                continue
            if outage.cause is Cause.NOT_RUNNING and guest.troubled is None:
                continue  # Its tasks may still show a crash, or the stop of a person.
            incident = Incident(
                kind=IncidentKind.OUTAGE,
                at=outage.since or status.at,
                vmid=guest.vmid,
                node=guest.node,
                cause=outage.cause.value,
            )
            yield _named(incident, guest)

    def note_tasks(self, tasks: Sequence[ObservedTask], status: Status) -> None:
        """Note the finished tasks of others. The journal has those of qlop."""
        if tasks == self._tasks:
            return
        records = GuestRecords(status)
        deleted: dict[VmId, datetime] = {}
        new = []
        for task in sorted(tasks, key=lambda task: task.started_at, reverse=True):
            if task.vmid is None or not task.exit_status:
                continue
            if _KINDS.get(task.verb) is IncidentKind.DELETION and not _has_failed(task):
                deleted.setdefault(task.vmid, task.started_at - status.cluster_ahead)
            if task.verb in _KINDS and task.user != self._caller and task.upid not in self._by_key:
                incident = _of_task(task, status.cluster_ahead)
                # The present guest with this VMID is not the one of a task before a deletion.
                if task.vmid not in deleted:
                    incident = _named(incident, records.with_vmid(task.vmid))
                elif task.vmid not in status.guests:
                    incident = replace(incident, name=self._names.get(task.vmid, ""))
                new.append(incident)
        self.add(new, status.at)
        self._note_deleted(deleted, status.at)
        for vmid in deleted.keys() - status.guests.keys():
            self._names.pop(vmid, None)
        self._tasks = tasks

    def _note_deleted(self, deleted: dict[VmId, datetime], now: datetime) -> None:
        marked = []
        for old in self.incidents:
            deleted_at = deleted.get(old.vmid) if old.vmid else None
            if deleted_at and not old.is_deleted and old.at <= deleted_at:
                marked.append(replace(old, is_deleted=True))
        self.add(marked, now)


def _blackouts(status: Status, records: GuestRecords) -> Iterable[Incident]:
    for blackout in status.seen.blackouts:
        for vmid in blackout.vmids:
            incident = Incident(
                kind=IncidentKind.OUTAGE,
                at=blackout.at,
                ended_at=blackout.ended_at,
                is_exact=False,
                vmid=vmid,
                node=blackout.node,
                cause=Cause.ON_OFFLINE_NODE.value,
            )
            yield _named(incident, records.with_vmid(vmid))


def _has_failed(task: ObservedTask) -> bool:
    return task.exit_status != "OK" and not task.exit_status.startswith("WARNINGS")


def _of_task(task: ObservedTask, ahead: timedelta) -> Incident:
    return Incident(
        kind=_KINDS[task.verb],
        at=task.started_at - ahead,
        ended_at=task.ended_at - ahead if task.ended_at else None,
        vmid=task.vmid,
        node=task.node,
        user=task.user,
        upid=task.upid,
        has_failed=_has_failed(task),
    )


def _named(incident: Incident, guest: GuestRecord | None) -> Incident:
    if guest is not None and guest.in_pve is not None:
        incident = replace(incident, name=incident.name or guest.in_pve.name)
    if guest is not None and guest.declared is not None:
        incident = replace(incident, declared_as=(guest.declared.name, guest.declared.service))
    return incident
