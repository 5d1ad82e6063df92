"""Read recorded answers of PVE."""

from pathlib import Path

import orjson

from qlop.model.reading import Known, Unknown
from qlop.ports import Json

FIXTURES = Path(__file__).parent / "fixtures"


def payload(name: str) -> Json:
    """Return the ``data`` of an answer of PVE 9.1.5."""
    data: Json = orjson.loads((FIXTURES / f"{name}.json").read_bytes())
    return data


def rows(name: str) -> list[dict[str, Json]]:
    """Return an answer that is a list of objects."""
    data = payload(name)
    assert isinstance(data, list)
    return [row for row in data if isinstance(row, dict)]


def known[T](reading: Known[T] | Unknown) -> T:
    """Return the value of a reading, which must be known."""
    assert isinstance(reading, Known), reading
    return reading.value
