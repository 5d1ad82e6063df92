"""Show the changed keys of the manifests. Keys with the same documents and effect share a row."""

from collections.abc import Iterable
from itertools import accumulate

from qlop.model.messages.text import first_names, short, short_pair
from qlop.model.plan.change_text import HIDDEN_NOTES
from qlop.model.plan.key_change import SERVICE, KeyChange
from qlop.model.text.line import Line, Span, Tone, line
from qlop.model.text.markdown import escaped, table

NAMES_MAX = 10
TABLE_BYTES_MAX = 12_000
OTHER_KEYS_LENGTH_MAX = 2000
"""With these limits, the keys take less than a third of a comment."""


def listed(changes: Iterable[KeyChange]) -> list[KeyChange]:
    """Return the changes about which the rest of a plan does not say everything."""
    return [change for change in changes if change.effect or not change.is_in_plan]


def key_lines(changes: Iterable[KeyChange]) -> list[Line]:
    """Return the changed keys for a terminal."""
    lines: list[Line] = []
    for (documents, effect), texts in _rows(changes).items():
        lines += [line("  ", Span(documents, Tone.STRONG), f": {text}") for text in texts]
        if effect:
            lines.append(line(f"      {effect}"))
    return [line(Span("Changed keys:", Tone.STRONG)), *lines, line()] if lines else []


def key_markdown(changes: Iterable[KeyChange]) -> list[str]:
    """Return the changed keys for a comment. Those that do not fit have only their names."""
    changes = sorted(listed(changes), key=lambda change: not change.effect)
    if not changes:
        return []
    sizes = accumulate(len("".join(_table([change])[2:]).encode()) for change in changes)
    fitting = sum(size <= TABLE_BYTES_MAX for size in sizes)
    lines = [*_table(changes[:fitting]), ""]
    if others := dict.fromkeys(change.key or _documents(change) for change in changes[fitting:]):
        names = escaped(short(", ".join(others), OTHER_KEYS_LENGTH_MAX))
        lines += [f"**More changed keys:** {names}. `qlop plan` shows all of them.", ""]
    return lines


def _table(changes: Iterable[KeyChange]) -> list[str]:
    rows = [
        (escaped(documents), "<br>".join(map(escaped, texts)), escaped(effect))
        for (documents, effect), texts in _rows(changes).items()
    ]
    return table(("manifest", "changed key", "effect"), rows)


def _rows(changes: Iterable[KeyChange]) -> dict[tuple[str, str], list[str]]:
    rows: dict[tuple[str, str], list[str]] = {}
    for change in listed(changes):
        rows.setdefault((_documents(change), change.effect), []).append(_text(change))
    return rows


def _documents(change: KeyChange) -> str:
    names = first_names(change.names, NAMES_MAX)
    return names if change.kind == SERVICE else f"{change.kind} {names}"


def _text(change: KeyChange) -> str:
    old, new = short_pair(change.old, change.new)
    if not (change.is_in_plan or old == new or HIDDEN_NOTES in {old, new}):
        return f"{change.key} {old or '(not set)'} -> {new or '(not set)'}"
    verb = "changed" if old else "added"
    return f"{change.key} {verb if new else 'removed'}".lstrip()
