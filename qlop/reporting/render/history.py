"""Show past actions, orders and notes of the journal."""

import heapq
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import assert_never

from qlop.features.load_tests.show.report import record_text
from qlop.features.survive.show.outlook import failover_text
from qlop.model.action import expect
from qlop.model.archives.retention import RetentionApproved, RetentionPolicy
from qlop.model.desired.commit import Commit
from qlop.model.features.drain import Home
from qlop.model.features.firewall import AccessProbed
from qlop.model.features.healing import Recovered, StepDue
from qlop.model.features.load_tests import LoadTested
from qlop.model.features.restore_tests import CopyChecked, RestoreTested
from qlop.model.features.survive import Failover
from qlop.model.history.commits import CommitActive, CommitDone
from qlop.model.history.incident import Incident
from qlop.model.history.records import (
    OURS,
    AnyIntended,
    CommitRecord,
    Dispatched,
    Finished,
    GuestsSeen,
    Intended,
    JournalRecord,
    Notice,
    ObjectIntended,
    Outcome,
    Tombstone,
    TombstoneCleared,
)
from qlop.model.history.trial import TrialJudged
from qlop.model.history.uptime import Heartbeat
from qlop.model.ids import ActionId, ServiceName, Upid, VmId
from qlop.model.messages.labels import NO_LABELS, Labels
from qlop.model.orders.orders import Order, Revoke
from qlop.model.orders.renames import with_new_names
from qlop.model.subject import access_of
from qlop.model.text.duration import age_text, duration_text
from qlop.model.text.json_value import Document, json_value
from qlop.model.text.labelled import labelled
from qlop.model.text.line import Line, Span, Tone, line
from qlop.model.times.local_time import utc_seconds_text
from qlop.model.value_class import value_class
from qlop.reporting.descriptions import by_hand
from qlop.reporting.descriptions.by_hand import HandEvent
from qlop.reporting.descriptions.commit import commit_text
from qlop.reporting.descriptions.incident import incident_text
from qlop.reporting.descriptions.order import end_text, names_of, order_document, order_text

# Find in the journal when guests went missing, and who deleted them.


@value_class
class LostGuest:
    """A guest went missing. Without ``by``, ``at`` is when qlop noticed it."""

    at: datetime
    subject: str
    service: ServiceName
    vmid: VmId
    by: str = ""

    @property
    def summary(self) -> str:
        """Return what happened."""
        guest = f"{self.subject} ({self.vmid})"
        return f"{self.by} deleted {guest}" if self.by else f"qlop noticed that {guest} is missing"


def lost_guests(records: Iterable[JournalRecord], name: str | None) -> list[LostGuest]:
    """Return each loss of a guest, oldest first. With ``name``, only of this guest or service."""
    found: list[LostGuest] = []
    newest: dict[VmId, int] = {}
    for record in records:
        if not isinstance(record, GuestsSeen):
            continue
        for guest in record.vanished:
            if guest.replica is not None and name in {None, guest.name, guest.replica[0]}:
                newest[guest.vmid] = len(found)
                found.append(
                    LostGuest(
                        at=record.at, subject=guest.name, service=guest.replica[0], vmid=guest.vmid
                    )
                )
            else:
                newest.pop(guest.vmid, None)
        for deletion in record.deletions:
            if deletion.vmid in newest and deletion.by:
                lost = found[newest[deletion.vmid]]
                found[newest[deletion.vmid]] = replace(
                    lost, by=deletion.by, at=min(deletion.at or lost.at, lost.at)
                )
    return found


# Show past actions, orders and notes of the journal.

_NOTICE_NAMES: Mapping[type[Notice], str] = {
    Tombstone: "tombstone",
    TombstoneCleared: "reprieve",
    TrialJudged: "judged",
    AccessProbed: "access-probed",
    CopyChecked: "copy-checked",
    RestoreTested: "restore-tested",
    LoadTested: "load-tested",
    StepDue: "step-due",
    Recovered: "recovered",
    Home: "home",
    RetentionApproved: "retention-approved",
}
"""The names of notices in JSON."""

_TONES = {
    Outcome.SUCCEEDED: Tone.GOOD,
    Outcome.FAILED: Tone.BAD,
    Outcome.SUPERSEDED: Tone.WARN,
    Outcome.UNKNOWN: Tone.BAD,
}


@value_class
class Attempt:
    """One attempt at an action. ``finished`` is None while its result is unknown."""

    intended: AnyIntended
    upid: Upid | None
    finished: Finished | None
    number: int = 1
    """Counts from the last success. The journal also numbers an action that is needed again."""


Entry = Attempt | Notice | CommitRecord | Order | LostGuest | Failover | HandEvent | Incident


@value_class
class Folded:
    """One line for many entries, of which the first began at ``at``."""

    at: datetime
    text: str


def with_orders(
    entries: Iterable[Entry], orders: Iterable[Order], name: str | None = None
) -> tuple[Entry, ...]:
    """Return ``entries`` and ``orders`` by time. With ``name``, leave out orders for others."""
    given = with_new_names(orders)
    ids = {order.id for order in given if name is None or name in names_of(order)}
    chosen = [
        one for one in given if one.id in ids or (isinstance(one, Revoke) and one.order in ids)
    ]
    return tuple(sorted([*chosen, *entries], key=time_of))  # An order comes before its action.


def time_of(entry: Entry) -> datetime:
    """Return when an entry began."""
    return entry.intended.at if isinstance(entry, Attempt) else entry.at


def entries(records: Iterable[JournalRecord], name: str | None = None) -> tuple[Entry, ...]:
    """Return the attempts and notices in the journal, oldest first.

    With ``name``, return only those of this guest or service.
    """
    records = tuple(records)
    found: dict[tuple[ActionId, int], Entry] = {}
    for position, record in enumerate(records):
        match record:
            case Intended() | ObjectIntended():
                service = record.service if isinstance(record, Intended) else None
                if name is None or name in {record.subject, service}:
                    key = (record.action, record.attempt)
                    number = _next_number(found.get((record.action, record.attempt - 1)))
                    found[key] = Attempt(intended=record, upid=None, finished=None, number=number)
            case Dispatched() | Finished():
                key = (record.action, record.attempt)
                attempt = found.get(key)
                if isinstance(attempt, Attempt):
                    found[key] = (
                        replace(attempt, upid=record.upid)
                        if isinstance(record, Dispatched)
                        else replace(attempt, finished=record)
                    )
            case GuestsSeen() | Heartbeat() | RetentionApproved(approval=None):
                pass  # These record no change.
            case CommitActive():
                for commit in _commits_about(record, name):
                    found[ActionId(commit.id), position] = replace(record, commit=commit)
            case CommitDone():
                if name is None and record.subjects is None:
                    found[ActionId(""), position] = record
            case _:
                # The hourly probes would hide the changes, so only their own subject shows them.
                wider = () if isinstance(record, AccessProbed) else (None, record.service)
                if name in {_subject_of(record), *wider}:
                    found[ActionId(""), position] = record
    seen = (lost_guests(records, name), _failovers(records, name))
    changed = by_hand.events(records, name)  # Each comes before the action that undoes it.
    return tuple(heapq.merge(changed, found.values(), *seen, key=time_of))


def _commits_about(active: CommitActive, name: str | None) -> list[Commit]:
    """Return the commits of a push that have changed a service. Without a name, return all."""
    if name is None:
        return [*(edit.commit for edit in active.edits or () if edit.services), active.commit]
    if name not in active.services:
        return []
    return active.commits_of(ServiceName(name)) or [active.commit]


def _next_number(before: Entry | None) -> int:
    if not isinstance(before, Attempt):
        return 1
    has_succeeded = before.finished is not None and before.finished.outcome is Outcome.SUCCEEDED
    return 1 if has_succeeded else before.number + 1


def _failovers(records: Iterable[JournalRecord], name: str | None) -> list[Failover]:
    found = (record.failover for record in records if isinstance(record, GuestsSeen))
    return [one for one in found if one and name in {None, one.name, one.service}]


def history_lines(
    entries: Sequence[Entry | Folded],
    *,
    now: datetime,
    with_notes: bool = False,
    given: Iterable[Order] = (),
    labels: Labels = NO_LABELS,
) -> list[Line]:
    """Return the history as text. Only people get ``with_notes``: anybody may have written them.

    ``given`` are more orders that an entry may end.
    """
    if not entries:
        return [line("No changes yet.")]
    orders, lines = (
        {one.id: one for one in (*given, *entries) if isinstance(one, Order)},
        list[Line](),
    )
    for entry in entries:
        if isinstance(entry, Folded):
            lines.append(line(Span(f"{utc_seconds_text(entry.at)}  ", Tone.DIM), entry.text))
            continue
        ended = orders.get(entry.order) if isinstance(entry, Revoke) else None
        lines += entry_lines(entry, now=now, with_notes=with_notes, ended=ended, labels=labels)
    return lines


def entry_lines(
    entry: Entry,
    *,
    now: datetime | None,
    with_notes: bool = False,
    ended: Order | None = None,
    labels: Labels = NO_LABELS,
) -> list[Line]:
    """Return an entry: a line with its result, and below it the reason and the error message.

    Without ``now``, it has no age, so it stays true until the entry changes. ``ended`` is the
    order that the entry ends.
    """
    when = Span(f"{utc_seconds_text(time_of(entry))}  ", Tone.DIM)
    if isinstance(entry, Order):
        text = (
            end_text(entry, ended, labels)
            if ended and isinstance(entry, Revoke)
            else order_text(entry, labels)
        )
        return [line(when, Span("order: ", Tone.STRONG), text)]
    if isinstance(entry, CommitRecord):
        return [line(when, Span("manifests: ", Tone.STRONG), commit_record_text(entry))]
    # The details may quote people.
    first, *details = _event_lines(entry, when, now, with_notes=with_notes)
    return [*labelled([first], labels), *details]


def _event_lines(
    entry: Attempt | Notice | LostGuest | Failover | HandEvent | Incident,
    when: Span,
    now: datetime | None,
    *,
    with_notes: bool,
) -> list[Line]:
    if isinstance(entry, Incident):
        return [line(when, Span(incident_text(entry), Tone.WARN if entry.upid else Tone.BAD))]
    if isinstance(entry, LostGuest):
        return [line(when, Span(entry.summary, Tone.BAD))]
    if isinstance(entry, Failover):
        return [line(when, Span(failover_text(entry), Tone.WARN))]
    if isinstance(entry, HandEvent):
        details = by_hand.detail_lines(entry, with_notes=with_notes)
        return [line(when, Span(entry.beside_its_time, Tone.WARN)), *details]
    if not isinstance(entry, Attempt):
        return [line(when, notice_text(entry))]
    return _attempt_lines(entry, when, now)


def _attempt_lines(entry: Attempt, when: Span, now: datetime | None) -> list[Line]:
    intended, finished = entry.intended, entry.finished
    attempt = f", attempt {entry.number}" if entry.number > 1 else ""
    if finished is None:
        age = f" for {age_text(now - intended.at)}" if now is not None else ""
        result = Span(f"running{age}", Tone.CHANGE)
    else:
        took = duration_text(finished.at - intended.at)
        result = Span(f"{finished.outcome.value} after {took}", _TONES[finished.outcome])
    lines = [line(when, f"{_summary(intended)}{attempt}: ", result)]
    if intended.reason:
        lines.append(line(Span(f"    because {intended.reason}", Tone.DIM)))
    if finished is not None and finished.message:
        lines.append(line(f"    {finished.message}"))
    return lines


def _summary(intended: AnyIntended) -> str:
    """Return what an action does. For PVE, an adoption or a release only edits the notes."""
    if isinstance(intended, Intended) and (owner := expect.OWNER.get(intended)):
        guest = f"{intended.subject} ({intended.vmid})"
        return f"mark {guest} as managed by qlop" if owner == OURS else f"release {guest}"
    return intended.summary or intended.action


def commit_record_text(record: CommitRecord) -> str:
    """Return what happened to a commit."""
    if isinstance(record, CommitDone):
        return f"all changes of commit {record.commit.short_id} are complete"
    return f"{commit_text(record.commit)} is in force"


def notice_text(notice: Notice) -> str:
    """Return a notice of the journal as a sentence."""
    match notice:
        case Tombstone(name=name, vmid=vmid):
            return (
                f"{name} ({vmid}) was removed from the manifests and is stopped:"
                " waiting for deletion"
            )
        case TombstoneCleared(name=name, vmid=vmid, reason=reason):
            return f"deletion of {name} ({vmid}) cancelled: {reason}"
        case CopyChecked(name=name, result=result, message=message):
            what = notice.recovery.value if notice.recovery is not None else "checks"
            took = f" in {duration_text(notice.took)}" if notice.took is not None else ""
            return f"{what} of {name}: {result.value}{took}{f': {message}' if message else ''}"
        case RestoreTested(name=name, result=result, message=message):
            took = f" in {duration_text(notice.took)}" if notice.took is not None else ""
            backup = f" from {notice.backup}" if notice.backup else ""
            text = f"restore test of {name}{backup}: {result.value}{took}"
            return f"{text}: {message}" if message else text
        case AccessProbed(service=service):
            return "; ".join((f"paths to {service}: {notice.summary}", *notice.wrong))
        case LoadTested():
            return record_text(notice)
        case TrialJudged(subject=name, result=judgment, reason=reason):
            return f"trial of {name}: {judgment.value}{f': {reason}' if reason else ''}"
        case StepDue(subject=name, step=step, check=check):
            return f"{name}: {step} was due, because {check} failed. Not done: heal.mode is report"
        case Home(name=name, node=node):
            if node is None:
                return f"the drain is over for {name}"
            return (
                f"PVE HA may return {name} to {node} now"
                if notice.awaits_ha
                else f"{name} was on {node} before the drain"
            )
        case RetentionApproved(policy=RetentionPolicy(cron="", keep=keep, place=storage)):
            return f"storage {storage} keeps {keep.text()}, as approved"
        case RetentionApproved(name=about, policy=policy):
            return f"{about} is {policy.keep.text()} at '{policy.cron}', as approved"
        case Recovered(subject=name, was_restarted=was_restarted):
            return f"{name} is healthy again{', after a restart' if was_restarted else ''}"
        case _ as never:
            assert_never(never)


def _subject_of(notice: Notice) -> str:
    if isinstance(notice, AccessProbed):
        return access_of(notice.service).object_id
    if isinstance(notice, TrialJudged | StepDue | Recovered):
        return notice.subject
    return notice.name


def history_document(entries: Sequence[Entry]) -> list[Document]:
    """Return the history for JSON. Incidents have a list of their own."""
    return [_entry_document(entry) for entry in entries if not isinstance(entry, Incident)]


def _entry_document(entry: Entry) -> Document:
    assert not isinstance(entry, Incident)
    if isinstance(entry, Order):
        return order_document(entry)
    if isinstance(entry, HandEvent):
        return by_hand.event_document(entry)
    if isinstance(entry, LostGuest):
        return {
            "at": json_value(entry.at),
            "notice": "missing",
            "subject": entry.subject,
            "service": entry.service,
            "summary": entry.summary,
        }
    if isinstance(entry, Failover):
        return {
            "at": json_value(entry.at),
            "notice": "failover",
            "subject": entry.name,
            "service": entry.service,
            "summary": failover_text(entry),
            "away_s": entry.away_s,
            "lost_s": entry.lost_s,
        }
    if isinstance(entry, CommitRecord):
        return {
            "at": json_value(entry.at),
            "notice": "commit-done" if isinstance(entry, CommitDone) else "commit-active",
            "commit": json_value(entry.commit),
            "summary": commit_record_text(entry),
        }
    return _attempt_document(entry) if isinstance(entry, Attempt) else _notice_document(entry)


def _notice_document(notice: Notice) -> Document:
    return {
        "at": json_value(notice.at),
        "notice": _NOTICE_NAMES[type(notice)],
        "subject": _subject_of(notice),
        "service": notice.service,
        "summary": notice_text(notice),
    }


def _attempt_document(attempt: Attempt) -> Document:
    intended, finished = attempt.intended, attempt.finished
    guest = intended if isinstance(intended, Intended) else None
    return {
        "at": json_value(intended.at),
        "cycle": intended.cycle,
        "action": intended.action,
        "attempt": intended.attempt,
        "verb": intended.verb.value,
        "subject": intended.subject,
        "service": guest.service if guest else None,
        "vmid": guest.vmid if guest else None,
        "node": guest.node if guest else None,
        "target": guest.target if guest else None,
        "summary": intended.summary,
        "reason": intended.reason,
        "upid": attempt.upid,
        "ending": finished.outcome.value if finished else None,
        "finished_at": json_value(finished.at) if finished else None,
        "error": finished.error if finished else "",
        "message": finished.message if finished else "",
    }
