"""Say what qlop has done since some time, and which incidents are over."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from qlop.model.guest.guest import Power
from qlop.model.history.deed import Deed
from qlop.model.messages.remedy import Remedy, command
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.problem import Problem
from qlop.model.status.status import Status
from qlop.model.subject import SubjectKind, parse_subject
from qlop.model.units import counted
from qlop.reporting.descriptions import by_hand
from qlop.reporting.problems import crashes
from qlop.reporting.render.status.briefing.rows import Note, Row

DETAILS_SHOWN = 2
"""A guest that was changed more often shows only the last changes. Its history has all."""
_OBJECTS: Mapping[SubjectKind, str] = {
    SubjectKind.POOL: "pool",
    SubjectKind.BACKUP_JOB: "backup job",
    SubjectKind.REPLICATION: "replication job",
    SubjectKind.HA_RESOURCE: "HA resource",
    SubjectKind.HA_RULE: "HA rule",
    SubjectKind.HA_GROUP: "HA group",
}
"""Several objects of these kinds are counted, because their names tell little."""
_INCIDENTS = frozenset({"unclean-boot", "gap"})


def done_rows(
    status: Status, since: datetime, problems: Sequence[Problem] = ()
) -> tuple[Row, ...] | None:
    """Return the incidents, and then qlop's own work. None without an incident and a journal."""
    incidents = (*_site_rows(problems), *_crash_rows(status, since))
    if status.only_watches and status.watched:
        return incidents
    if status.deeds is None:
        return incidents or None
    return (*incidents, *_deed_rows(status, since))


def _site_rows(problems: Sequence[Problem]) -> Iterator[Row]:
    """Yield the news of nodes and of qlop. A long gap began before the period, and ended in it."""
    for problem in problems:
        if problem.code in _INCIDENTS and problem.is_news:
            note = Note(topic="done", message=f"{problem.title} {problem.message}".strip())
            yield Row(names=(), notes=(note,))


def _crash_rows(status: Status, since: datetime) -> Iterator[Row]:
    for guest, known in reversed(crashes.by_guest(status, GuestRecords(status))):
        ended = [crash for crash in known if crash.ended_at and crash.ended_at >= since]
        if not ended:
            continue
        counts = Counter(crashes.WORDS[crash.trouble] for crash in ended)
        texts = [what if count == 1 else f"{what} {count} times" for what, count in counts.items()]
        history = command("qlop", "history", guest.name if guest.declared else guest.vmid)
        note = Note(topic="done", message="; ".join(texts), remedy=Remedy(history))
        yield Row(names=(guest.name,), notes=(note,))


def _deed_rows(status: Status, since: datetime) -> tuple[Row, ...]:
    """Return the rows, the newest first. Guests to which the same was done share a row."""
    undone = [*by_hand.undone(status, status.at)]
    by_service: dict[str, list[Deed]] = {}
    for deed in _newest_first(status):
        if deed.at >= since:
            by_service.setdefault(deed.service or deed.subject, []).append(deed)
    shared: dict[tuple[str, tuple[str, ...], str], list[str]] = {}
    for service, found in by_service.items():
        name = found[0].subject if len({one.subject for one in found}) == 1 else service
        ways_back = tuple({one.remedy: 0 for one in undone if one.guest.service == service})
        noun = _OBJECTS.get(subject.kind, "") if (subject := parse_subject(name)) else ""
        shared.setdefault((_text(found[::-1]), ways_back, noun), []).append(name)
    rows = []
    for (text, ways_back, noun), names in shared.items():
        history = f"`qlop history {names[0]}`" if len(names) == 1 else "`qlop history`"
        note = Note(
            topic="done", message=text, remedy=history, details=tuple(filter(None, ways_back))
        )
        if noun and len(names) > 1:
            message = f"{counted(len(names), noun)} {text}: {history}"
            note = Note(topic="done", message=message, details=(", ".join(sorted(names)),))
            rows.append(Row(names=(), notes=(note,)))
        else:
            rows.append(Row(names=tuple(sorted(names)), notes=(note,)))
    return tuple(rows)


def _newest_first(status: Status) -> Iterator[Deed]:
    """Yield the deeds. A write whose values are still pending has not changed its guest yet."""
    pending: set[str] = {guest.name for guest in status.subjects if guest.pending}
    off: set[str] = {one.name for one in status.subjects if one.power is not Power.RUNNING}
    for deed in reversed(status.deeds or ()):
        if deed.awaits_start and deed.subject in off:
            yield replace(deed, what=f"{deed.what}, but not started")
            continue
        if deed.is_boot:
            pending.discard(deed.subject)
            off.add(deed.subject)  # If a new guest still awaits its start, another one has booted.
        is_pending = deed.needs_reboot and deed.subject in pending
        yield replace(deed, what="prepared for its next reboot") if is_pending else deed


def _text(deeds: Sequence[Deed]) -> str:
    """Return ``changed (memory 4GiB -> 8GiB); rebooted 2 times``."""
    kinds: dict[str, list[Deed]] = {}
    for deed in deeds:
        kinds.setdefault(deed.what, []).append(deed)
    everybody, parts = {one.subject for one in deeds}, []
    for what, found in kinds.items():
        guests = {one.subject for one in found}
        details = [*dict.fromkeys(one.detail for one in found if one.detail)]
        times = len(found) // len(guests)
        is_listed = times <= len(details) <= DETAILS_SHOWN
        text = what
        if guests != everybody:
            who = min(guests) if len(guests) == 1 else f"{len(guests)} guests"
            text = f"{who} {what}"
        if times > 1 and not is_listed:
            text += f" {times} times"
        if details:
            text += f" ({'; '.join(details[-DETAILS_SHOWN:])})"
        parts.append(text)
    return "; ".join(parts)
