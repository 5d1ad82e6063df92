"""Read the table of guests back from its JSON. A command filters it, and fits it to its terminal."""

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any

from qlop.model.addresses.own_addresses import GuestAddress, Source
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import Condition
from qlop.model.observed.usage import FileSystem
from qlop.model.text.json_value import Plain, fields_by_key
from qlop.model.text.line import Tone
from qlop.reporting.render.status.guest_rows import GuestRow, GuestTable
from qlop.reporting.render.status.situation import GuestState

_Readers = Mapping[str, Callable[[Any], object]]


def parse_table(document: Plain) -> GuestTable:
    """Return the table in the answer of ``GET /guests``.

    Raises:
        KeyError, TypeError, ValueError: if the document has another form.
    """
    readers: _Readers = {
        "at": datetime.fromisoformat,
        "nodes": tuple,
        "guests": lambda rows: tuple(map(_row, rows)),
    }
    return _instance(GuestTable, document, readers)


def _instance[T](kind: type[T], document: Plain, readers: _Readers) -> T:
    """Return an instance with the published fields. Those without a reader are plain values."""
    if not isinstance(document, dict):
        raise TypeError(f"{kind.__name__} must be an object")
    published: type = kind
    values: dict[str, object] = {}
    for key, field in fields_by_key(published).items():
        value = document[key]
        values[field] = readers[key](value) if key in readers and value is not None else value
    return kind(**values)


def _address(document: Plain) -> GuestAddress:
    return _instance(
        GuestAddress, document, {"source": Source, "reported_at": datetime.fromisoformat}
    )


_OF_ROW: _Readers = {
    "kind": GuestKind,
    "state": GuestState,
    "power": Power,
    "health": Condition,
    "fullest": lambda document: _instance(FileSystem, document, {}),
    "unmeasured_mount_points": tuple,
    "addresses": lambda documents: tuple(map(_address, documents)),
    "tags": tuple,
    "backup_at": datetime.fromisoformat,
    "backup_alert": Tone,
}


def _row(document: Plain) -> GuestRow:
    return _instance(GuestRow, document, _OF_ROW)
