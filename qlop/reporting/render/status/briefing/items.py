"""Turn the rows of a briefing into items for people: one for each cause.

JSON keeps the rows, in which each name stands once. A name stands in several items if it shares
only some of its causes with others.
"""

from collections.abc import Hashable, Sequence
from dataclasses import replace
from operator import itemgetter

from qlop.model.messages.shared_cause import shared_causes
from qlop.reporting.render.shown_parts import ShownParts
from qlop.reporting.render.status.briefing.briefing import Briefing
from qlop.reporting.render.status.briefing.order_items import with_shared_orders
from qlop.reporting.render.status.briefing.rows import Entry, Note, Part, Row


def open_items(briefing: Briefing, parts: ShownParts) -> tuple[list[Row], list[Row]]:
    """Return the items that need a person, and those that wait. After a bug, each row is one."""
    as_rows = ([*briefing.needs_you], [*briefing.waits])
    return parts.make("which rows have one cause", lambda: _items(briefing), as_rows)


def _items(briefing: Briefing) -> tuple[list[Row], list[Row]]:
    entries: list[Entry] = []
    for row in (*briefing.needs_you, *briefing.waits):
        for note in row.notes:
            entries += [(name, note) for name in row.names or ("",)]
    rows = _rows(with_shared_orders(entries, briefing.down), briefing.answered_alone)
    urgent = [row for row in rows if _part(row) is not Part.WAITS]
    urgent.sort(key=_part)
    causes = {name: row for row in reversed(urgent) for name in row.names if _is_cause(row)}
    effects: dict[int, list[Row]] = {}
    waits = []
    for row in rows:
        if _part(row) is not Part.WAITS:
            continue
        awaited = [name for note in row.notes for name in note.waits_for or ("",)]
        if all(name in causes for name in awaited):
            effects.setdefault(id(causes[awaited[0]]), []).append(row)
        else:
            waits.append(row)
    return [replace(row, effects=tuple(effects.get(id(row), ()))) for row in urgent], waits


def _rows(entries: Sequence[Entry], alone: frozenset[str]) -> list[Row]:
    """Return a row for each cause. Causes with the same names share it."""
    notes: dict[Hashable, tuple[tuple[str, ...], list[Note]]] = {}
    causes = shared_causes(
        entries, subject=itemgetter(0), texts=_texts, kind=_kind, remarks=_hints, alone=alone
    )
    for number, cause in enumerate(causes):
        message, remedy, *details = cause.texts
        first = cause.entries[0][1]
        note = replace(
            first,
            message=message,
            remedy="\n".join((remedy, *cause.remarks)) if cause.remarks else remedy,
            details=tuple(details),
            waits_for=_awaited([note for _, note in cause.entries]),
        )
        key = (frozenset(cause.subjects), first.part is Part.RISKS) if cause.subjects else number
        notes.setdefault(key, (cause.subjects, []))[1].append(note)
    return [Row(names=names, notes=tuple(found)) for names, found in notes.values()]


def _texts(entry: Entry) -> tuple[str, ...]:
    _, note = entry
    remedy = note.remedy
    if note.is_offered and note.request is not None:
        remedy = "\n".join(note.request.hints)  # The hold beside it has the command.
    elif _hints(entry):
        remedy = remedy.splitlines()[0]
    return (note.message, remedy, *note.details)


def _hints(entry: Entry) -> tuple[str, ...]:
    """Return the hints below the command of a request. They may differ within an item."""
    _, note = entry
    hints = note.request.hints if note.request and not note.is_offered else ()
    return hints if tuple(note.remedy.splitlines()[1:]) == hints else ()


def _kind(entry: Entry) -> Hashable:
    """Return what must be equal beside the texts. A button ends one order or one snapshot."""
    _, note = entry
    buttons = (note.order, note.snapshot, note.risk)
    return note.part, note.topic, note.is_about_storage, buttons


def _awaited(notes: Sequence[Note]) -> tuple[str, ...]:
    if not all(note.waits_for for note in notes):
        return ()
    return tuple(dict.fromkeys(name for note in notes for name in note.waits_for))


def _part(row: Row) -> Part:
    return min(note.part for note in row.notes)


def _is_cause(row: Row) -> bool:
    """Return whether something can wait for a row. A risk or a warning holds nothing."""
    return any(note.hold or note.request for note in row.notes)
