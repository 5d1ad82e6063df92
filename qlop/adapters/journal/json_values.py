"""Convert records and orders to JSON and back. Damaged text is refused."""

import re
from collections.abc import Callable, Mapping
from copy import deepcopy
from dataclasses import fields, replace
from datetime import datetime
from functools import cache
from typing import Any

from pydantic import TypeAdapter, ValidationError
from pydantic_core import CoreSchema, SchemaValidator, from_json, to_json

from qlop.model.history.records import JournalRecord
from qlop.model.orders.orders import Order

_adapter: Callable[[type], TypeAdapter[Any]] = cache(TypeAdapter)
_NOT_UTF_8 = re.compile("[\ud800-\udfff]")
"""What Python makes of a byte from a terminal with another encoding. JSON can't contain it."""


class RecordError(ValueError):
    """The text is not a record or order that this qlop can read."""


class NewerRecordError(RecordError):
    """A newer version of qlop has written the record or order."""


def to_fields(value: JournalRecord | Order) -> dict[str, object]:
    """Return the fields of ``value`` in the types of JSON. Fields that are None are left out."""
    typed = {
        name: _NOT_UTF_8.sub("\ufffd", text)
        for name in ("by", "reason")
        if isinstance(text := getattr(value, name, None), str) and _NOT_UTF_8.search(text)
    }
    value = replace(value, **typed) if typed else value  # type: ignore[arg-type]
    written = _adapter(type(value)).dump_python(value, mode="json")
    return {name: field for name, field in written.items() if field is not None}


def to_line(fields: object) -> str:
    """Return ``fields`` as one line of JSON."""
    return to_json(fields).decode()


def read_object(text: str) -> dict[str, object]:
    """Return the JSON object in ``text``.

    Raises:
        RecordError: if there is none.
    """
    try:
        found = from_json(text.encode())
    except ValueError as error:
        raise RecordError(f"not JSON: {error}") from error
    if not isinstance(found, dict):
        raise RecordError("not a JSON object")
    return found


def from_fields[T: JournalRecord | Order](kind: type[T], found: dict[str, object]) -> T:
    """Return a ``kind`` with the fields that ``to_fields`` wrote. Unknown fields are ignored.

    Raises:
        RecordError: if a field is missing or invalid, or a time has no time zone.
    """
    try:
        # Strict validation accepts times and enums only from JSON. It never turns text into numbers.
        value: T = _adapter(kind).validate_json(to_json(found), strict=True)
    except ValidationError as error:
        first = error.errors()[0]
        where = ".".join(map(str, first["loc"]))
        raise RecordError(f"{where} is invalid: {first['msg']}") from error
    for field in fields(value):
        time = getattr(value, field.name)
        if isinstance(time, datetime) and time.tzinfo is None:
            raise RecordError(f"{field.name} has no time zone: {found[field.name]!r}")
    return value


def line_validator(
    kind: type, stored_names: Mapping[str, str], schemas: Mapping[str, CoreSchema]
) -> SchemaValidator:
    """Return what makes a ``kind`` from a line in one step. ``schemas`` replace those of fields."""
    whole = deepcopy(_adapter(kind).core_schema)
    part: Any = whole
    while part["type"] != "dataclass-args":
        part = part["schema"]
    for field in part["fields"]:
        field["validation_alias"] = stored_names.get(field["name"], field["name"])
        field["schema"] = schemas.get(field["name"], field["schema"])
    return SchemaValidator(whole)
