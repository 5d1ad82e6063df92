"""Read a table that has the names under which classes are stored or published.

The key of a row is the name of a class, so a table imports nothing. ``Class.field`` selects the
class with this field among several of the same name. The row has these words:

- ``Name:`` is the stored name of the class, where the format has one.
- ``field`` is written under its own name, and ``name=field`` under another one.
- ``field?`` is written only if it is set. So the ids of values without it stay the same.
- ``-field`` is left out.
"""

from collections.abc import Mapping
from typing import NamedTuple


class WrittenField(NamedTuple):
    """A field of a class or a member of an enum, and the name under which it is written."""

    name: str
    field: str
    only_if_set: bool


class WrittenClass(NamedTuple):
    """A row of a table."""

    key: str
    name: str
    fields: tuple[WrittenField, ...]
    left_out: tuple[str, ...]


def row_of(kind: type, table: Mapping[str, str]) -> WrittenClass:
    """Return the row of a class.

    Raises:
        TypeError: if it has none. ``tests/formats`` finds such a class without running the code.
    """
    with_field = (f"{kind.__name__}.{one}" for one in getattr(kind, "__dataclass_fields__", ()))
    key = next((one for one in with_field if one in table), kind.__name__)
    if key not in table:
        raise TypeError(f"{key} needs a row in stored_names.py or json_keys.py")
    name, _, words = table[key].rpartition(":")
    return WrittenClass(
        key=key,
        name=name,
        fields=tuple(_field(word) for word in words.split() if not word.startswith("-")),
        left_out=tuple(word[1:] for word in words.split() if word.startswith("-")),
    )


def _field(word: str) -> WrittenField:
    name, _, field = word.removesuffix("?").partition("=")
    return WrittenField(name, field or name, only_if_set=word.endswith("?"))
