"""Write values as the text from which stored ids and digests are made.

The text looks like ``repr()``, which the first releases used. But all names and their order come
from ``stored_names``, so a change of a class changes no id.
"""

from collections.abc import Callable, Mapping
from dataclasses import is_dataclass
from datetime import datetime, timedelta
from enum import Enum
from functools import cache
from types import NoneType

from qlop.model.formats.name_table import WrittenClass, row_of
from qlop.model.formats.stored_names import ACTIONS, TUPLES, VALUES

SIMPLE = frozenset({NoneType, bool, int, float, str, bytes, datetime, timedelta})
"""The types that are written as Python writes them."""


def stored_text(value: object) -> str:
    """Return the text of a value.

    Raises:
        TypeError: if it contains a class that is not listed, or a set, which has no order.
    """
    kind: type = type(value)
    if kind in SIMPLE:
        return repr(value)
    if isinstance(value, (tuple, list)):
        items = ", ".join(
            [repr(one) if type(one) in SIMPLE else stored_text(one) for one in value]
        )
        if isinstance(value, list):
            return f"[{items}]"
        return f"({items},)" if len(value) == 1 else f"({items})"
    return _writer(kind)(value)


def stored_fields(value: object) -> dict[str, object]:
    """Return the fields of an action or another listed value, by their stored names."""
    kind: type = type(value)
    return _fields(value, _row(kind))


def stored_tuple(value: object) -> object:
    """Return ``value`` with a tuple of its stored fields in place of each class."""
    if isinstance(value, tuple):
        return tuple(map(stored_tuple, value))
    if is_dataclass(value):
        return stored_tuple((*_fields(value, row_of(type(value), TUPLES)).values(),))
    return value


def _fields(value: object, row: WrittenClass) -> dict[str, object]:
    return {
        name: getattr(value, field)
        for name, field, only_if_set in row.fields
        if not only_if_set or getattr(value, field)
    }


@cache
def _row(kind: type) -> WrittenClass:
    return row_of(kind, ACTIONS | VALUES)


@cache
def _writer(kind: type) -> Callable[[object], str]:
    if issubclass(kind, Mapping):
        return _mapping_text
    if issubclass(kind, str) and not issubclass(kind, Enum):
        return repr
    row = row_of(kind, VALUES)
    if issubclass(kind, Enum):
        texts: dict[object, str] = {
            kind[member]: f"<{row.name}.{name}: {kind[member].value!r}>"
            for name, member, _ in row.fields
        }
        return texts.__getitem__

    def write(value: object) -> str:
        parts = [
            f"{name}={item!r}" if type(item) in SIMPLE else f"{name}={stored_text(item)}"
            for name, field, only_if_set in row.fields
            if (item := getattr(value, field)) or not only_if_set
        ]
        return f"{row.name}({', '.join(parts)})"

    return write


def _mapping_text(value: object) -> str:
    assert isinstance(value, Mapping)
    items = (f"{stored_text(key)}: {stored_text(item)}" for key, item in value.items())
    return f"{{{', '.join(items)}}}"
