"""Show the entries of a folder in a backup, and the result of a fetch."""

import json
from collections.abc import Sequence

from qlop.adapters.pve.parsers.parse_file_restore import Entry, EntryKind
from qlop.cli.printing import terminal
from qlop.cli.printing.site_zone import SITE_ZONE
from qlop.cli.recovery.single_files.fetch import Fetched
from qlop.model.text.json_value import Document, json_value
from qlop.model.text.line import Span, Tone, line, table
from qlop.model.times.local_time import utc_text
from qlop.model.units import counted, rounded_size

LEFT_OUT_MAX = 20


def entries(found: Sequence[Entry]) -> None:
    """Show one line for each entry."""
    if not found:
        terminal.show_note("The folder is empty.")
    rows = []
    for entry in found:
        size = entry.kind.value if entry.size_bytes is None else rounded_size(entry.size_bytes)
        name = f"{entry.name}/" if entry.kind is EntryKind.FOLDER else entry.name
        rows.append((Span(size), Span(_time(entry), Tone.DIM), Span(name)))
    terminal.show(table(rows))


def _time(entry: Entry) -> str:
    """Return the time as it is shown, so that the columns stay aligned."""
    return SITE_ZONE.shown(utc_text(entry.modified_at)) if entry.modified_at else ""


def fetched(done: Fetched, *, is_folder: bool) -> None:
    """Show where the files are, and how they differ from those in the guest."""
    notes = [f"Left out: {name} is {why}." for name, why in done.left_out.items()]
    if (more := len(notes) - LEFT_OUT_MAX) > 0:
        notes[LEFT_OUT_MAX:] = [f"Left out: {more} more. --json lists all."]
    terminal.show_on_stderr(line(Span(text, Tone.WARN)) for text in notes)
    size = rounded_size(done.size_bytes)
    terminal.say(f"Fetched {counted(done.files, 'file')} ({size}): {done.target}")
    terminal.show_note(
        "The files belong to you, and have their old modes. Set their owners in the guest."
        if is_folder
        else "The file belongs to you, and has the mode 0600. Set its owner and mode in the guest."
    )


def as_json(head: Document, result: Sequence[Entry] | Fetched) -> None:
    """Show a result as JSON. It has only ASCII, because names may have any byte."""
    if isinstance(result, Fetched):
        more: Document = {
            "target": str(result.target),
            "files": result.files,
            "size_bytes": result.size_bytes,
            "left_out": json_value(result.left_out),
        }
    else:
        more = {"entries": json_value(result)}
    terminal.show_text(json.dumps({**head, **more}, indent=2) + "\n")
