"""Reduce the notes of a guest to qlop's own lines. People keep logins in the rest."""

from dataclasses import replace

from qlop.adapters.pve.parsers import boot_record
from qlop.model.guest import wording
from qlop.model.guest.owner_mark import mark_text, parse_mark, strip_mark
from qlop.model.guest.value_record import parse_record, record_in, record_line, record_text
from qlop.model.plan.change_text import PRIVATE
from qlop.model.plan.plan import NOTES

LEFT_OUT = "(not recorded)"
"""Stands for the text of people."""


def of_notes(notes: str) -> str:
    """Return the owner mark and the value record, and whether people have written more."""
    lines = []
    if strip_mark(boot_record.without_record(notes)):
        lines.append(LEFT_OUT)
    if record := _public_record(notes):
        lines.append(record_line(record))
    if mark := parse_mark(notes):
        lines.append(mark_text(mark))
    return "\n".join(lines)


def without_secrets(notes: str) -> str:
    """Return the notes without the earlier values that may be secret."""
    return notes.replace(record_line(record_in(notes)), record_line(_public_record(notes)))


def _public_record(notes: str) -> str:
    """Return the value record without earlier notes and secrets."""
    record = dict(parse_record(record_in(notes)))
    for name, entry in record.items():
        if entry.earlier and (name in {NOTES, *PRIVATE} or wording.is_secret(name, entry.earlier)):
            record[name] = replace(entry, earlier=None)
    return record_text(record)
