"""Show how well each guest is backed up."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from qlop.model.archives.archives import enabling, unread_text
from qlop.model.bugs import judgement
from qlop.model.features.backups import (
    BackupState,
    BackupStatus,
    GuestBackups,
    ListedBackup,
    MissingKey,
    only_of,
    shared_storage_warning,
)
from qlop.model.features.restore_tests import TestResult
from qlop.model.ids import GuestName
from qlop.model.messages.labels import NO_LABELS, Labels
from qlop.model.messages.text import names_text
from qlop.model.status.event import Event, EventKind
from qlop.model.status.guest_record import GuestRecord, GuestRecords
from qlop.model.status.renamed_guests import labels_of
from qlop.model.status.status import Status, event_in
from qlop.model.status.waits import key_of, need_in, newly_late
from qlop.model.text.duration import age_text
from qlop.model.text.json_value import Plain, json_value
from qlop.model.text.line import Line, Span, Tone, line, table
from qlop.model.times.local_time import utc_seconds_text
from qlop.model.units import counted, rounded_size

NONE_DECLARED = (
    "No manifest declares backups. If no job of PVE saves a guest, add the guest to a job,"
    " or write into its manifest:"
    ' backup: {schedule: "02:30", storage: NAME}'
)
NEEDS_QLOP = (
    "No backup is made while qlop is off, because its token may not create backup jobs in PVE."
    " `qlop doctor` shows the missing privileges."
)
_CLEANUP = (
    "backup.keep does not need these backups of destroyed guests, but no retention deletes them."
    " To delete them, run as root on any node:"
)
_TONES: Mapping[BackupState, Tone] = {
    BackupState.GOOD: Tone.GOOD,
    BackupState.LATE: Tone.BAD,
    BackupState.MISSING: Tone.BAD,
    BackupState.DAMAGED: Tone.BAD,
    BackupState.SMALL: Tone.WARN,
    BackupState.NOT_VERIFIED: Tone.WARN,
    BackupState.UNKNOWN: Tone.WARN,
    BackupState.HELD: Tone.WARN,
    BackupState.AT_RISK: Tone.BAD,
    BackupState.UNDECLARED: Tone.DIM,
}
DECLARED_BACKUPS = judgement("the declared backups")
NOT_CHECKED = f"Not checked because of a bug: {DECLARED_BACKUPS.name}."
HARMLESS = frozenset({BackupState.GOOD, BackupState.NOT_VERIFIED, BackupState.UNDECLARED})
"""These states are no problem of the backups."""


def backup_lines(status: Status, *, now: datetime) -> list[Line]:
    """Return a row for each guest: its newest backup, and what is wrong."""
    labels = labels_of(status)
    managed = (
        replace(backup, guest=GuestName(labels.of(backup.guest))) for backup in status.backups
    )
    backups = [*managed, *map(_known_backup, GuestRecords(status).others())]
    notes = [line(Span(f"{names}: {text}", Tone.WARN)) for names, text in _risks(status, ())]
    if without := [
        found.guest
        for found in backups
        if found.is_running and found.is_needed and found.newest_at is None and not found.is_unread
    ]:
        notes.insert(0, line(Span(f"Running without a backup: {', '.join(without)}.", Tone.BAD)))
    notes += [
        line(Span(f"{key_problem(key, guests)} {key.remedy}", Tone.BAD))
        for key, guests in missing_keys(status).items()
    ]
    is_saved = bool(status.backups) and all(
        found.jobs for found in status.backups if found.is_needed
    )
    is_declared = any(backup.state is not BackupState.UNDECLARED for backup in status.backups)
    if is_hidden_by_bug(status):
        notes.append(line(Span(NOT_CHECKED, Tone.WARN)))
    elif not (is_saved or is_declared or status.only_watches):
        notes.append(line(NONE_DECLARED))
    return [
        *table([backup_row(found, now + status.cluster_ahead) for found in backups]),
        *notes,
    ]


def is_hidden_by_bug(status: Status) -> bool:
    """Return whether the status lacks the declared backups, so that an empty list says nothing."""
    return status.lacks_plan or DECLARED_BACKUPS in status.hiding_parts


def _known_backup(guest: GuestRecord) -> BackupStatus:
    return guest.backup or BackupStatus(
        guest=GuestName(guest.name), state=BackupState.UNDECLARED, message="not read"
    )


def missing_keys(status: Status) -> dict[MissingKey, list[str]]:
    """Return each missing encryption key, with the guests whose backups need it."""
    guests: dict[MissingKey, list[str]] = {}
    for found in status.backups:
        for key in found.missing_keys:
            guests.setdefault(key, []).append(found.guest)
    return guests


def key_problem(key: MissingKey, guests: Sequence[str]) -> str:
    """Return which backups need a key."""
    return f"Backups of {names_text(guests)} need {key.text}."


def dependent_rows(status: Status) -> list[tuple[str, str]]:
    """Return the guests whose backups pause them, or depend on qlop.

    A disk on the storage of the backups is left out, because that is a problem of its own.
    """
    return _risks(status, {found.guest for found in status.backups})


def _risks(status: Status, warned: Collection[str]) -> list[tuple[str, str]]:
    names: dict[str, list[str]] = {}
    for found in status.backups:
        if found.needs_qlop:
            names.setdefault(NEEDS_QLOP, []).append(found.guest)
        if found.pause:
            names.setdefault(f"For each backup, {found.pause}.", []).append(found.guest)
        if found.shared_storage and found.guest not in warned:
            text = " ".join(shared_storage_warning(found.shared_storage))
            names.setdefault(text, []).append(found.guest)
    labels = labels_of(status)
    return [(names_text([*map(labels.of, guests)]), text) for text, guests in names.items()]


def list_lines(found: GuestBackups, *, now: datetime, labels: Labels = NO_LABELS) -> list[Line]:
    """Return a row for each backup of a guest. Its time can be given to ``--at``."""
    number = counted(len(found.backups), "backup")
    is_unknown = (found.unread or found.hidden) and not found.backups
    title = line(
        Span(labels.of(found.guest), Tone.STRONG), f": {'not known' if is_unknown else number}"
    )
    texts = (
        unread_text([name], found.refused) for name in found.unread if name not in found.disabled
    )
    unread = [
        line(Span(f"  {text[0].upper()}{text[1:]}. It may have more.", Tone.BAD)) for text in texts
    ]
    unread += [
        line(Span(f"  Storage {name} is disabled. It may have more. {enabling([name])}", Tone.BAD))
        for name in found.disabled
    ]
    doubts = (found.hidden,) if found.hidden else found.unreadable
    unread += [line(Span(f"  It may have more: {why}.", Tone.BAD)) for why in doubts]
    if found.hint:
        unread.append(line(Span(f"  {found.hint}", Tone.WARN)))
    cleanup = [line(Span(f"  {_CLEANUP}", Tone.WARN))] if found.cleanup else []
    cleanup += [line(f"    {command}") for command in found.cleanup]
    rows = table((_listed_row(one, now) for one in found.backups), indent="  ")
    return [title, *rows, *unread, *cleanup]


def _listed_row(backup: ListedBackup, now: datetime) -> tuple[Span, ...]:
    test, verdict = (
        backup.restore_test,
        "may not count" if backup.is_in_doubt else "does not count",
    )
    remarks = (
        "" if backup.counts else f"{verdict}: {backup.reason}",
        "default for `qlop restore`" if backup.is_default else "",
        f"restore test {test.result.value}" if test is not None else "",
        test.message if test is not None else "",
        "protected" if backup.is_protected else "",
        backup.why_protected,
    )
    is_good = backup.counts and (test is None or test.result is not TestResult.FAILED)
    return (
        Span(utc_seconds_text(backup.taken_at)),
        Span(f"{age_text(now - backup.taken_at)} ago"),
        Span(rounded_size(backup.size_bytes)),
        Span(backup.volume, Tone.DIM),
        Span("; ".join(filter(None, remarks)), Tone.PLAIN if is_good else Tone.WARN),
    )


def backup_document(status: Status) -> Plain:
    """Return the backups of each guest, for JSON."""
    return json_value(status.backups)


def backup_row(found: BackupStatus, now: datetime) -> tuple[Span, ...]:
    """Return the name of a guest, the state of its backups, and the newest one."""
    newest, size = "not known" if found.is_unread else "no backup", ""
    if found.newest_at is not None:
        newest = f"{age_text(now - found.newest_at)} ago on {found.storage}"
        size = rounded_size(found.size_bytes) if found.size_bytes else ""
    left_out = f"not in backups: {', '.join(found.left_out)}" if found.left_out else ""
    missing = "the guest is missing" if found.is_guest_missing else ""
    root = f"only root can restore it: {', '.join(found.needs_root)}" if found.needs_root else ""
    former = only_of(found.predecessor) if found.predecessor and not found.message else ""
    local = "its disks and backups are all on one node" if found.is_lost_with_node else ""
    remarks = "; ".join(filter(None, (missing, former, found.message, local, left_out, root)))
    return (
        Span(found.guest),
        Span(_state_text(found), _TONES[found.state]),
        Span(newest),
        Span(size),
        Span(remarks, Tone.DIM if found.state in HARMLESS else Tone.WARN),
    )


def _state_text(found: BackupStatus) -> str:
    """Return the state. Without ``backup`` in the manifest, return which job saves the guest."""
    if found.state is not BackupState.UNDECLARED:
        return str(found.state.value)
    if not (found.is_needed or found.jobs):
        return "not needed"
    if found.jobs is None:
        return "job unknown"
    return f"job {names_text(found.jobs)}" if found.jobs else "no job"


def backup_events(before: Status | None, after: Status) -> Iterator[Event]:
    """Yield an event if the backups of a guest need attention, and when they no longer do."""
    late = newly_late(before, after)
    if before is not None and before.backups is after.backups and not late:
        return
    old = {found.guest: found.state for found in before.backups} if before is not None else {}
    for found in after.backups:
        was = old.get(found.guest, BackupState.GOOD)
        if (found.state is was and key_of(found) not in late) or found.is_expected:
            continue
        if found.state not in HARMLESS:
            text = f"{found.state.value}: {found.message}"
            event = event_in(after, EventKind.BACKUP_PROBLEM, found.guest, text)
            yield replace(event, need=need_in(after, found))
        elif was not in HARMLESS:
            text = "the newest backup is as expected"
            yield event_in(after, EventKind.BACKUP_GOOD, found.guest, text)
