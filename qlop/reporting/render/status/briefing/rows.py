"""Collect notes in rows, so that each guest has one row and equal matters share it."""

from collections.abc import Iterable, Sequence
from dataclasses import field, replace
from enum import IntEnum

from qlop.model.ids import OrderId
from qlop.model.orders.timed_snapshot import TimedSnapshot
from qlop.model.plan.plan import Planned
from qlop.model.status.problem import Batch
from qlop.model.value_class import value_class
from qlop.model.verdict import Hold
from qlop.reporting.render.shown_parts import NOT_CHECKED, not_checked_text


class Part(IntEnum):
    """Where a note belongs, the most urgent first."""

    NEEDS_YOU = 0
    RISKS = 1
    """The risks of backups, at the end of NEEDS YOU."""
    WAITS = 2


@value_class
class Note:
    """A problem or a deed as JSON and a row have it. The remedy may be empty, or have several lines."""

    topic: str
    message: str
    remedy: str = ""
    hold: Hold | None = None
    snapshot: TimedSnapshot | None = field(default=None, repr=False)
    details: tuple[str, ...] = ()
    """Lines that only the whole status shows."""
    request: Planned | None = field(default=None, compare=False, repr=False)
    """The action that waits for approval. In a shared row, it is that of the first guest."""
    order: OrderId | None = field(default=None, compare=False)
    """The order that the remedy ends."""
    further_orders: tuple[OrderId, ...] = field(default=(), compare=False, repr=False)
    """The other orders that it ends. Only the items for people have them."""
    batch: Batch | None = field(default=None, compare=False, repr=False)
    fuse: str = field(default="", compare=False, repr=False)
    """The fuse that the remedy approves."""
    risk: str = ""
    """The name under which a person can accept it."""
    is_about_storage: bool = field(default=False, repr=False)
    part: Part = field(default=Part.NEEDS_YOU, compare=False, repr=False)
    waits_for: tuple[str, ...] = field(default=(), compare=False, repr=False)
    """The subjects that are the cause of its hold."""
    is_offered: bool = field(default=False, compare=False, repr=False)
    """It is a request that the remedy of a hold approves, or it is that hold."""


@value_class
class Row:
    """Guests, services, nodes or objects with the same notes. The cluster has no name."""

    names: tuple[str, ...]
    notes: tuple[Note, ...]
    effects: tuple[Row, ...] = ()
    """The waits that only follow from it. Only the items for people have them."""


Entry = tuple[str, Note]
"""A name, which may be empty, and a note about it."""


def rows_by_part(*parts: Iterable[Entry]) -> list[tuple[Row, ...]]:
    """Return the rows of each part. A name gets all of its notes in the first part that has it."""
    notes: dict[str | Note, tuple[int, dict[Note, None]]] = {}
    for number, part in enumerate(parts):
        for name, note in part:
            notes.setdefault(name or note, (number, {}))[1][note] = None
    shared: list[dict[tuple[Note, ...], list[str]]] = [{} for _ in parts]
    for key, (number, found) in notes.items():
        shared[number].setdefault(tuple(found), []).extend([key] if isinstance(key, str) else [])
    return [
        tuple(Row(names=tuple(names), notes=found) for found, names in part.items())
        for part in shared
    ]


def not_checked_note(part: str) -> Note:
    """Return the note that stands in the place of a part with a bug."""
    return Note(topic=NOT_CHECKED, message=not_checked_text([part]))


def about(names: Sequence[str], note: Note) -> list[Entry]:
    """Return a note for each name. Its row has the name, so the message does not begin with it."""
    if len(names) == 1:
        note = replace(note, message=note.message.removeprefix(f"{names[0]} "))
    return [(name, note) for name in names or ("",)]
