"""Note the errors of rules that work on one guest, so that the plan can be made without it.

    for want in wants:
        with builder.planning(want.name):
            ...

``planner.plan`` throws away an attempt with an error, and holds those guests in the next one.
"""

import traceback
from collections.abc import Collection
from types import TracebackType
from typing import Final

from qlop.model.ids import GuestName
from qlop.model.verdict import Held, Hold

REPORT: Final = "Report the bug with the output of `qlop doctor`."

GUEST_HOLD: Final = Held(
    reason=Hold.BUG,
    message="A bug in qlop keeps it from planning this guest, so qlop does not start, heal, change"
    " or back up the guest.",
    remedy=f"Revert the newest edit of its manifest, or revoke its newest order. {REPORT}",
)


class GuestErrors:
    """The errors of one attempt to plan. ``unplanned`` are the guests of the earlier attempts."""

    def __init__(self, unplanned: Collection[GuestName]) -> None:
        self.unplanned = frozenset(unplanned)
        self.found: dict[GuestName, Exception] = {}

    def note(self, name: GuestName, error: Exception) -> bool:
        """Note an error. Return whether the attempt goes on, to find all guests with this bug."""
        if name in self.unplanned:
            return True  # A rule only describes this guest, whose bug is known.
        first = next(iter(self.found.values()), error)
        if _origin(error) != _origin(first):
            return False  # It may only be a result of the first error.
        self.found.setdefault(name, error)
        return True


class GuestBlock:
    """Ends the work on one guest at an error. Without ``errors``, the error is raised."""

    __slots__ = ("_errors", "_name")

    def __init__(self, errors: GuestErrors | None, name: GuestName) -> None:
        self._errors = errors
        self._name = name

    def __enter__(self) -> None:
        pass

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> bool:
        if self._errors is None or not isinstance(error, Exception):
            return False
        return self._errors.note(self._name, error)


def _origin(error: Exception) -> tuple[object, ...]:
    """Return the type of an error, and the line that has raised it."""
    *_, (frame, line) = traceback.walk_tb(error.__traceback__)
    return type(error), frame.f_code, line
