"""Draw the table of guests in the width of a terminal."""

import sys
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from rich.cells import cell_len, set_cell_size

from qlop.model.messages.text import first_names
from qlop.model.text.line import Line, Span, Tone, line, printable
from qlop.reporting.render.status.guest_cells import AND_MORE, UNKNOWN, Cell, cells_of
from qlop.reporting.render.status.guest_rows import GuestRow

_ANY = sys.maxsize
_HEADINGS = {"vmid": "VMID", "cpu": "CPU"}
_NUMBERS = frozenset({"vmid", "cpu", "disk"})
_SHARES = frozenset({"memory", "fullest"})
_SHARE_CELLS = len("100%")
_IPV4_CELLS = len("(255.255.255.255)")
_NAMES_SHOWN = 5


class _Wish(NamedTuple):
    """Room for a column. With ``at_most``, the column also takes less than it needs."""

    column: str
    is_long: bool = False
    at_most: int | None = None


_FIRST_WISHES = (_Wish("name", at_most=12), _Wish("state"))
_WISHES = (
    *map(_Wish, ("fullest", "memory", "cpu", "backup", "node")),
    _Wish("name", at_most=16),
    _Wish("address"),
    _Wish("tags", at_most=8),
    _Wish("vmid"),
    _Wish("disk"),
    _Wish("state", is_long=True),
    _Wish("name", at_most=32),
    _Wish("address", is_long=True),
    _Wish("tags", at_most=16),
    _Wish("fullest", is_long=True, at_most=16),
    _Wish("tags", at_most=32),
    _Wish("backup", is_long=True),
    _Wish("memory", is_long=True),
    _Wish("name", at_most=_ANY),
    _Wish("tags", at_most=_ANY),
    _Wish("fullest", is_long=True, at_most=_ANY),
)
"""The order in which columns get room. Each wish that still fits is granted."""


class _Column(NamedTuple):
    width: int
    is_long: bool


class Drawing(NamedTuple):
    """The lines of a table, and the notes that explain its signs and its gaps."""

    lines: list[Line]
    notes: list[Line]


def draw(
    rows: Sequence[GuestRow], now: datetime, *, width: int | None, first: Sequence[str] = ()
) -> Drawing:
    """Return a heading and the rows. Without a ``width``, nothing is cut or left out.

    The columns in ``first`` get their room before the others. People copy names and addresses,
    so these are never cut: a name that is too long goes above its row, and an address below it.
    """
    if not rows:
        return Drawing([], [])
    body = [cells_of(row, now) for row in rows]
    head = {name: _heading(name) for name in body[0]}
    needs = {
        (name, is_long): max(
            cell_len(_text(cells[name], is_long=is_long)) for cells in (head, *body)
        )
        for name in head
        for is_long in (False, True)
    }
    widths = (cell_len(cells["address"].short) for cells in (head, *body))
    needs["address", False] = max(cells for cells in widths if cells <= _IPV4_CELLS)
    wishes = [*_FIRST_WISHES, *(wish for wish in _WISHES if wish.column in first), *_WISHES]
    if len({row.label for row in rows}) < len(rows):
        wishes.insert(len(_FIRST_WISHES), _Wish("vmid"))
    gap = 2
    columns = _layout(wishes, needs, width or _ANY, gap)
    if len(columns) < len(head):
        gap = 1
        columns = _layout(wishes, needs, width or _ANY, gap)
    columns = {name: columns[name] for name in head if name in columns}
    lines = [shown for cells in (head, *body) for shown in _row_lines(cells, columns, gap)]
    hidden = [head[name].short for name in head if name not in columns]
    notes = _notes(body, columns, hidden)
    if "disk" in columns or "fullest" in columns:
        notes.extend(_unmeasured_note(rows))
    return Drawing(lines, notes)


def _heading(name: str) -> Cell:
    text = _HEADINGS.get(name, name)
    return Cell(" mem" if name == "memory" else text, text, Tone.DIM)


def _text(cell: Cell, *, is_long: bool) -> str:
    return cell.long if is_long else cell.short


def _layout(
    wishes: Sequence[_Wish], needs: Mapping[tuple[str, bool], int], width: int, gap: int
) -> dict[str, _Column]:
    columns: dict[str, _Column] = {}
    for wish in wishes:
        others = (column.width + gap for name, column in columns.items() if name != wish.column)
        room = width - sum(others)
        need = needs[wish.column, wish.is_long]
        before = columns.get(wish.column)
        if wish.at_most is not None:
            least = before.width if before else len(wish.column)
            need = max(least, min(need, wish.at_most, room))
        is_gain = before is None or (wish.is_long >= before.is_long and need >= before.width)
        if is_gain and (need <= room or not columns):
            columns[wish.column] = _Column(need, wish.is_long)
    return columns


def _row_lines(cells: Mapping[str, Cell], columns: Mapping[str, _Column], gap: int) -> list[Line]:
    above: list[Line] = []
    below: list[Line] = []
    spans: list[Span] = []
    for name, column in columns.items():
        text = _text(cells[name], is_long=column.is_long)
        if name == "name" and cell_len(text) > column.width:
            above.append(line(text))
            text = ""
        if name == "address" and cell_len(text) > column.width:
            end = sum(cell_len(span.text) for span in spans) + gap + column.width
            below.append(line(Span(text.rjust(end), cells[name].tone)))
            text = ""
        if name in _SHARES:
            text = text.rjust(_SHARE_CELLS)
        if cell_len(text) > column.width:
            text = f"{set_cell_size(text, column.width - 1)}…"
        padding = " " * (column.width - cell_len(text))
        text = padding + text if name in _NUMBERS else text + padding
        spans.append(Span(" " * gap + text if spans else text, cells[name].tone))
    spans[-1] = Span(spans[-1].text.rstrip(), spans[-1].tone)
    return [*above, tuple(spans), *below]


def _notes(
    body: Sequence[Mapping[str, Cell]], columns: Mapping[str, _Column], hidden: Sequence[str]
) -> list[Line]:
    shown = {
        _text(cells[name], is_long=column.is_long)
        for cells in body
        for name, column in columns.items()
    }
    signs = []
    if any(text.endswith(UNKNOWN) for text in shown):
        signs.append(f"{UNKNOWN} means unknown.")
    if any(text.startswith("(") for text in shown):
        signs.append("A value in parentheses may be outdated.")
    missing = f"No room for: {', '.join(hidden)}. For all: `qlop guests | cat`" if hidden else ""
    return [line(Span(text, Tone.DIM)) for text in (" ".join(signs), missing) if text]


def _unmeasured_note(rows: Sequence[GuestRow]) -> list[Line]:
    names = [
        f"{row.label} ({first_names(row.unmeasured_mount_points or [UNKNOWN], _NAMES_SHOWN)})"
        for row in rows
        if row.is_partly_measured
    ]
    if not names:
        return []
    text = (
        f"{AND_MORE} means that the figure is incomplete."
        f" Not measured: {first_names(names, _NAMES_SHOWN)}"
    )
    return [line(Span(printable(text), Tone.DIM))]
