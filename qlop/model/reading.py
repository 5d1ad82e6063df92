"""Describe whether a value is known, absent or unknown."""

from dataclasses import dataclass
from typing import Generic, TypeVar

T_co = TypeVar("T_co", covariant=True)


@dataclass(frozen=True, slots=True)
class Known(Generic[T_co]):
    """The value was read."""

    value: T_co


@dataclass(frozen=True, slots=True)
class Absent:
    """The value does not exist: a complete list was read, and the value is not in it."""


@dataclass(frozen=True, slots=True)
class Unknown:
    """The value could not be read, so it may or may not exist. ``reason`` is for people."""

    reason: str


Reading = Known[T_co] | Absent | Unknown

NOT_READ = Unknown("not read yet")
CHANGED = Unknown("it has changed, and is being read again")
"""The last value is outdated. No read has failed."""
