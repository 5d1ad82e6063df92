"""Describe whether a value is known, absent or unknown.

Unknown is not absent. If a failed read looked like a missing value, qlop would create a second
copy of something that exists. So each user of a ``Reading`` has to decide all three cases.
"""

from dataclasses import dataclass, field
from typing import Generic, TypeVar

T_co = TypeVar("T_co", covariant=True)


@dataclass(frozen=True, slots=True)
class Known(Generic[T_co]):  # noqa: UP046  # A dataclass would be inferred as invariant.
    """The value was read."""

    value: T_co


@dataclass(frozen=True, slots=True)
class Absent:
    """The value does not exist: a complete list was read, and the value is not in it."""


@dataclass(frozen=True, slots=True)
class Unknown:
    """The value could not be read, so it may or may not exist. ``reason`` is for people."""

    reason: str
    is_early: bool = field(default=False, compare=False, kw_only=True)
    """No read has failed: the guest was just started."""
    is_bug: bool = field(default=False, compare=False, kw_only=True)
    """A bug in qlop has ended the read."""
    is_refused: bool = field(default=False, compare=False, kw_only=True)
    """PVE has answered that the API token may not read it."""

    def remedy(self, after_failure: str) -> str:
        """Return the advice for people: ``after_failure`` if a read has failed, otherwise to wait."""
        if self.is_early or self in {NOT_READ, CHANGED}:
            return "No action needed: qlop reads it in a moment."
        if self.is_bug:
            return "Please report the bug with the output of `qlop doctor`."
        return after_failure


Reading = Known[T_co] | Absent | Unknown

JUST_STARTED = "the guest was just started"
NOT_READ = Unknown("not read yet")
CHANGED = Unknown("it has changed, and is being read again")
"""The last value is outdated. No read has failed."""
