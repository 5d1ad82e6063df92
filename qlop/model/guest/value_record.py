"""Read and write the value record: the line in a guest's notes with the values that qlop overwrote.

    <!-- qlop-was memory cores:4b22= net0.tag:624b=20 -->

The manifest has always named ``memory``. Before it named the other two, ``cores`` was not set, and
the VLAN was 20. After the colon is a checksum of the value that qlop wrote. PVE does not show a
comment in the notes. The line is not part of the owner mark.

Everybody who may edit the notes can edit the line. So the journal has a proof of each earlier value.
"""

import re
from collections.abc import Mapping
from functools import lru_cache
from hashlib import sha256
from urllib.parse import quote, unquote

from qlop.model.guest import hidden_line
from qlop.model.value_class import value_class

_LINE = re.compile(r"<!-- qlop-was ((?:(?! -->).)*) -->")
_ENTRY = re.compile(r"([\w.*-]+)(!?)(?::([0-9a-f]+))?(?:=(\S*))?")


@value_class
class Entry:
    """What qlop remembers of one field."""

    earlier: str | None = None
    """The value before a manifest named the field. Empty: not set. None: there is no such value."""
    written: str = ""
    """The checksum of the value that qlop wrote last. Another value is from a person."""
    is_left: bool = False
    """The key was removed, and had no earlier value (``memory!``). If it returns, it is new."""


ValueRecord = Mapping[str, Entry]


def checksum(value: str) -> str:
    """Return the checksum of a value. PVE may change its letter case."""
    return sha256(value.lower().encode(errors="replace")).hexdigest()[:4]


def proof_of(name: str, earlier: str | None) -> str:
    """Return what the journal keeps of an entry. Unlike a checksum, it is too long to be forged."""
    text = name if earlier is None else f"{name}={earlier}"
    return sha256(text.encode(errors="replace")).hexdigest()[:32]


def is_address(name: str) -> bool:
    """Return whether a field is an address of a VM. The notes have its running value."""
    return name.startswith("ipconfig")


def record_in(notes: str) -> str:
    """Return the entries of the record in the notes of a guest, as text. Empty without a record."""
    line = hidden_line.last_match(_LINE, notes)
    return line[1] if line else ""


def record_line(text: str) -> str:
    """Return the line for the notes, empty for a record without entries."""
    return text and f"<!-- qlop-was {text} -->"


def strip_record(notes: str) -> str:
    """Return the notes without the record."""
    return hidden_line.without(_LINE, notes, gap=2)


@lru_cache(maxsize=1024)
def parse_record(text: str) -> ValueRecord:
    """Return the entries by field. Entries that somebody has damaged are left out."""
    matches = filter(None, map(_ENTRY.fullmatch, text.split()))
    return {
        name: Entry(
            earlier=earlier and unquote(earlier), written=written or "", is_left=bool(left)
        )
        for name, left, written, earlier in (one.groups() for one in matches)
    }


def record_text(record: ValueRecord) -> str:
    """Return the entries as text."""
    words = []
    for name, entry in sorted(record.items()):
        word = name
        if entry.is_left:
            word += "!"
        if entry.written:
            word += f":{entry.written}"
        if entry.earlier is not None:
            word += f"={quote(entry.earlier, '/:,;', errors='replace')}"
        words.append(word)
    return " ".join(words)
