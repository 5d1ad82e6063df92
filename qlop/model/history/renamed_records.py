"""Give the records of the journal the new name of a renamed service.

Ids of actions and texts stay as they were. So do the names of backup jobs and security
groups: these objects have the old name in PVE until qlop has removed them.
"""

from collections.abc import Sequence
from dataclasses import replace

from qlop.model.action import expect
from qlop.model.archives.retention import RetentionApproved
from qlop.model.features.drain import Home
from qlop.model.features.firewall import AccessProbed
from qlop.model.features.healing import Recovered, StepDue
from qlop.model.features.load_tests import LoadTested
from qlop.model.features.restore_tests import CopyChecked, RestoreTested
from qlop.model.features.survive import Failover
from qlop.model.guest.purpose import Purpose, original_service, purpose_of, service_of_copy
from qlop.model.history.by_hand import Watched
from qlop.model.history.commits import CommitActive, CommitDone
from qlop.model.history.records import (
    GuestsSeen,
    Intended,
    JournalRecord,
    Tombstone,
    TombstoneCleared,
)
from qlop.model.history.trial import TrialJudged
from qlop.model.history.turn import Turn, TurnStop
from qlop.model.ids import ObjectId
from qlop.model.observed.last_known import KnownGuest
from qlop.model.orders.orders import Rename
from qlop.model.orders.renames import Renamings, new_guest, new_replica, new_service


def renamed_records(
    records: Sequence[JournalRecord], renames: Renamings
) -> Sequence[JournalRecord]:
    """Return the records with today's names. A later service may have an old name again."""
    for order in renames:
        if isinstance(order, Rename):
            records = [_renamed(one, order) if one.at <= order.at else one for one in records]
    return records


def _renamed(record: JournalRecord, rename: Rename) -> JournalRecord:
    match record:
        case Intended() | TrialJudged() | StepDue() | Recovered() if record.service == rename.old:
            return replace(record, service=rename.new, subject=new_guest(rename, record.subject))
        case Tombstone() | TombstoneCleared() | Home() | RestoreTested() | LoadTested() if (
            record.service == rename.old
        ):
            return replace(record, service=rename.new, name=new_guest(rename, record.name))
        case Intended() | CopyChecked():
            return _of_copy(record, rename)
        case AccessProbed(service=rename.old):
            return replace(record, service=rename.new)
        case RetentionApproved(service=rename.old):
            kind, _, name = record.name.partition("/")
            about = ObjectId(f"{kind}/{new_guest(rename, name)}")
            return replace(record, service=rename.new, name=about)
        case CommitActive():
            return _commit(record, rename)
        case CommitDone(subjects=tuple() as subjects):
            subjects = tuple(new_guest(rename, name) for name in subjects)
            services = record.services and tuple(
                new_service(rename, name) for name in record.services
            )
            return replace(record, subjects=subjects, services=services)
        case GuestsSeen():
            return replace(
                record,
                guests=tuple(_guest(one, rename) for one in record.guests),
                vanished=tuple(_guest(one, rename) for one in record.vanished),
                returned=tuple(new_replica(rename, one) for one in record.returned),
                watched=tuple(_watched(one, rename) for one in record.watched),
                booted=tuple(new_guest(rename, one) for one in record.booted),
                turns=tuple(_turn(turn, rename) for turn in record.turns),
                turn_stop=record.turn_stop and _stop(record.turn_stop, rename),
                failover=_failover(record.failover, rename),
            )
        case _:
            return record


def _of_copy(record: Intended | CopyChecked, rename: Rename) -> JournalRecord:
    """Return a record after a rename, if it is about a copy."""
    purpose = purpose_of(record.service)
    if purpose is Purpose.LOAD_TEST and isinstance(record, Intended):
        # The run of a load test begins with the tested service, also in the copies of others.
        tested, _, rest = (expect.COPY_REASON.get(record) or "").partition("/")
        if tested == rename.old:
            expects = {**record.expects, **expect.COPY_REASON.of(f"{rename.new}/{rest}")}
            record = replace(record, expects=expects)
    if (
        purpose is None
        or purpose is Purpose.TEMPLATE
        or original_service(record.service) != rename.old
    ):
        return record
    new = service_of_copy(purpose, rename.new)
    if isinstance(record, Intended):
        return replace(record, service=new, subject=new_guest(rename, record.subject))
    return replace(record, service=new, name=new_guest(rename, record.name))


def _failover(failover: Failover | None, rename: Rename) -> Failover | None:
    if failover is None or failover.service != rename.old:
        return failover
    return replace(failover, service=rename.new, name=new_guest(rename, failover.name))


def _turn(turn: Turn, rename: Rename) -> Turn:
    service = new_service(rename, turn.service)
    return replace(turn, service=service, guest=new_guest(rename, turn.guest))


def _stop(stop: TurnStop, rename: Rename) -> TurnStop:
    waiting = {new_guest(rename, name): revision for name, revision in stop.waiting.items()}
    return replace(stop, guest=new_guest(rename, stop.guest), waiting=waiting)


def _watched(guest: Watched, rename: Rename) -> Watched:
    if guest.service != rename.old:
        return guest
    return replace(guest, service=rename.new, name=new_guest(rename, guest.name))


def _guest(guest: KnownGuest, rename: Rename) -> KnownGuest:
    if guest.replica is None or guest.replica[0] != rename.old:
        return guest
    replica = new_replica(rename, guest.replica)
    return replace(guest, replica=replica, name=new_guest(rename, guest.name))


def _commit(record: CommitActive, rename: Rename) -> CommitActive:
    services = tuple(dict.fromkeys(new_service(rename, one) for one in record.services))
    unblocked = record.unblocked and tuple(new_service(rename, one) for one in record.unblocked)
    finished = record.finished and tuple(new_service(rename, name) for name in record.finished)
    consequences = record.consequences and tuple(
        replace(consequence, subject=new_guest(rename, consequence.subject))
        for consequence in record.consequences
    )
    edits = record.edits and tuple(
        replace(edit, services=tuple(new_service(rename, name) for name in edit.services))
        for edit in record.edits
    )
    changes = record.changes and tuple(
        replace(change, guests=tuple(new_guest(rename, one) for one in change.guests))
        for change in record.changes
    )
    return replace(
        record,
        services=services,
        unblocked=unblocked,
        finished=finished,
        changes=changes,
        consequences=consequences,
        edits=edits,
    )
