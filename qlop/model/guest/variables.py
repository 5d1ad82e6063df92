"""Convert between the variables of a container in PVE, and a text without secrets.

PVE's option ``env`` has all values in clear. Everywhere in qlop it is a *public text* instead:
``{PASSWORD=secret:db@3, PORT="80", TZ=(changed)}``. This has only the variables that qlop wrote.
A value is shown only if it is still the one from a manifest.

One more variable records what qlop wrote, with checksums. So only those who can read the values
can read the record, and it follows them into pending changes, snapshots and backups.
"""

import json
import re
from collections.abc import Callable, Mapping
from hashlib import sha256
from typing import Final

from qlop.model.secrets.secret import SecretRef, in_option

OPTION: Final = "env"
EMPTY: Final = "{}"
RAW_KEY: Final = "lxc.environment.runtime"
"""The key of each variable in a configuration file."""

RECORD: Final = "QLOP_SECRET_RECORD"
"""``NAME/CHECKSUM/SECRET`` for each variable. Programs that list variables often hide such a name."""
ORIGINAL: Final = "QLOP_ORIGINAL_"
"""The prefix under which an overridden value, such as the image's ``PATH``, is kept.

This includes a password that a secret overrides: it may be the only copy of a key.
"""

_CHANGED = "(changed)"
_ENTRY = re.compile(r'(\w+)=("(?:[^"\\]|\\.)*"|[^\s,}]+)')
_RECORDED = re.compile(r"(\w+)/\w+/(\S*)")


def quoted(value: str) -> str:
    """Return a value that is not secret, as a public text has it."""
    return json.dumps(value, ensure_ascii=False)


def text_of(entries: Mapping[str, str]) -> str:
    """Return the public text of quoted values and references to secrets."""
    return "{" + ", ".join(f"{name}={entries[name]}" for name in sorted(entries)) + "}"


def entries_of(text: object) -> dict[str, str]:
    """Return the entries of a public text by name. An option that is not set has none."""
    return dict(_ENTRY.findall(text)) if isinstance(text, str) else {}


def public(raw: str) -> str:
    """Return the public text of PVE's option. That of a predicted guest is public already."""
    if raw == text_of(entries_of(raw)):
        return raw
    return text_of({name: entry for name, (entry, _) in _recorded(_values(raw)).items()})


def merged(raw: str, wanted: str, reveal: Callable[[SecretRef], str]) -> str:
    """Return PVE's option with the variables of a public text. Those of others stay."""
    values, entries = _values(raw), entries_of(wanted)
    recorded, record = _recorded(values), []
    values.pop(RECORD, None)
    for name in sorted(recorded.keys() - entries.keys()):
        if ORIGINAL + name in values:
            values[name] = values.pop(ORIGINAL + name)
        else:
            values.pop(name, None)
    for name, entry in entries.items():
        if name in recorded and entry in {recorded[name][0], _CHANGED}:
            record.append(recorded[name][1])
        elif entry != _CHANGED:
            secret = in_option(entry)
            if name in values and name not in recorded:
                values.setdefault(ORIGINAL + name, values[name])
            # PVE writes and reads its file in Latin-1. Programs expect UTF-8.
            value: str = reveal(secret) if secret else json.loads(entry)
            values[name] = value.encode().decode("latin-1")
            record.append(_record(name, values[name], entry if secret else ""))
    if record:
        values[RECORD] = " ".join(record)
    # The others keep their order, because PVE drops a pending change only for the same text.
    added = {RECORD, *(ORIGINAL + one if ORIGINAL + one in values else one for one in entries)}
    names = sorted(values, key=lambda name: name if name in added else "")
    return "\0".join(f"{name}={values[name]}" for name in names)


def changed_by_hand(running: str, pending: str) -> tuple[str, ...]:
    """Return the names of the variables that differ in two values of PVE, except those of qlop."""
    old, new = _values(running), _values(pending)
    own = {*_recorded(old), *_recorded(new)}
    others = (old.keys() | new.keys()) - {RECORD, *own, *(ORIGINAL + name for name in own)}
    return tuple(sorted(name for name in others if old.get(name) != new.get(name)))


def difference(old: str, new: str) -> tuple[str, str]:
    """Return the entries that differ, for people. A value that becomes a secret is hidden."""
    before, after = entries_of(old), entries_of(new)
    lost = {
        name: "(hidden)" if entry.startswith('"') and in_option(after.get(name)) else entry
        for name, entry in before.items() - after.items()
    }
    return text_of(lost)[1:-1], text_of(dict(after.items() - before.items()))[1:-1]


def restorable(old: str, now: str) -> str:
    """Return the public text that undoes a change. The old value of a renewed secret is unknown."""
    present = entries_of(now)
    entries = {}
    for name, entry in entries_of(old).items():
        secret = in_option(entry)
        if entry.startswith('"') or (secret and secret != in_option(present.get(name))):
            entries[name] = entry
        elif name in present:
            entries[name] = present[name]
    return now if entries == present else text_of(entries)


def _values(raw: str) -> dict[str, str]:
    parts = (line.partition("=") for line in raw.split("\0") if line)
    return {name: value for name, _, value in parts}


def _record(name: str, value: str, reference: str) -> str:
    """Return the record of a variable. The checksum of a secret is too short to confirm a guess."""
    checksum = sha256(f"{name}/{reference}/{value}".encode()).hexdigest()
    return f"{name}/{checksum[: 4 if reference else 12]}/{reference}"


def _recorded(values: Mapping[str, str]) -> dict[str, tuple[str, str]]:
    """Return the public entry and the record of each variable that qlop wrote."""
    found = {}
    for record in _RECORDED.finditer(values.get(RECORD, "")):
        name, reference = record.groups()
        entry = _CHANGED
        if name in values and record[0] == _record(name, values[name], reference):
            data = values[name].encode("latin-1", "replace")
            entry = reference or quoted(data.decode(errors="replace"))
        found[name] = entry, record[0]
    return found
