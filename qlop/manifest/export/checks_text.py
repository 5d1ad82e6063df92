"""Edit the text of the file with the checks of unmanaged guests. Comments and layout stay."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from qlop.manifest.export import edit, revised_checks
from qlop.manifest.export.edit import Edit, Verb
from qlop.manifest.export.text import block_lines
from qlop.manifest.yaml.document import parse_file
from qlop.manifest.yaml.paths import value_at
from qlop.manifest.yaml.positions import Yaml
from qlop.model.desired.manifest_files import SourceFile, decoded
from qlop.model.guest.added_checks import Revision

HEADER = """\
# The health checks of guests that qlop does not manage. They only report.
# `qlop discover` adds checks, and you can edit this file. qlop notices each change.
"""
_NO_GUESTS = re.compile(r"^guests:[ \t]*(\[\s*\]|null|~)?", re.MULTILINE)


def edited(
    content: bytes,
    *,
    changed: Mapping[int, Mapping[str, Yaml]],
    added: Sequence[Mapping[str, Yaml]],
    removed: Sequence[int],
    revised: Mapping[int, Sequence[Revision]] | None = None,
) -> bytes:
    """Return a valid file with other entries. The numbers are positions in its list.

    The items in a changed ``health`` are appended to those that the entry has.

    Raises:
        EditError: if the layout of the file does not allow an edit.
    """
    file = SourceFile(path="", content=content, size_bytes=len(content))
    documents = parse_file(file).documents
    entries = value_at(documents[0].data, ("guests",)) if documents else None
    if not (isinstance(entries, list) and entries):
        return _with_first(content, added)
    edits = [one for at, values in changed.items() for one in _edits(at, entries[at], values)]
    for at, revisions in (revised or {}).items():
        health = value_at(entries[at], ("health",))
        for change in revised_checks.edits_of(health, revisions, all_report=True):
            edits.append(replace(change, path=("guests", at, "health", *change.path)))
    for at, entry in enumerate(added, len(entries)):
        edits.append(Edit(Verb.INSERT, ("guests", at), {**entry}))
    edits += [Edit(Verb.REMOVE, ("guests", at)) for at in sorted(removed, reverse=True)]
    return edit.edited(content, None, None, edits)


def _edits(position: int, entry: Yaml, values: Mapping[str, Yaml]) -> list[Edit]:
    edits = []
    for key, value in values.items():
        old, path = value_at(entry, (key,)), ("guests", position, key)
        if isinstance(old, list) and isinstance(value, list):
            edits += [
                Edit(Verb.INSERT, (*path, at), one) for at, one in enumerate(value, len(old))
            ]
        elif old != value:
            edits.append(Edit(Verb.PUT, path, value))
    return edits


def _with_first(content: bytes, added: Sequence[Mapping[str, Yaml]]) -> bytes:
    text, mark, encoding = decoded(content or HEADER.encode())
    text, has_key = _NO_GUESTS.subn("guests:", text)
    lines = block_lines({"guests": [{**entry} for entry in added]})[has_key:]
    newline = "\r\n" if "\r\n" in text else "\n"
    if not text.endswith("\n"):
        text += newline
    return mark + (text + "".join(one + newline for one in lines)).encode(encoding)
