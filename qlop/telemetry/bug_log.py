"""Remember the bugs that the daemon has contained. Each is logged once, and counted each time."""

import traceback
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Final

import structlog

from qlop.model.bugs import Bug, Part, PartKind

LOGGED_AS: Final = "bug contained"
REMEMBERED: Final = timedelta(minutes=10)
"""A part that works is still named for so long. If it fails again meanwhile, that is no new bug."""
UNTRIED_MAX: Final = timedelta(hours=25)
"""A part that has not run again for so long is no longer in use."""
TRACE_MAX: Final = 30

_PACKAGE: Final = Path(__file__).parents[1]

log = structlog.get_logger(__name__)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Failure:
    """The errors of one part at one place."""

    trace: tuple[str, ...]
    since: datetime
    last_at: datetime
    count: int


class BugLog:
    """The handler of the daemon. Threads use it too, so it iterates only over copies."""

    def __init__(self, now: Callable[[], datetime], count: Callable[[PartKind], None]) -> None:
        self._now = now
        self._count = count
        self._failures: dict[tuple[str, str], dict[Part, _Failure]] = {}
        """By the type and the place of the error."""
        self._failing: dict[Part, tuple[str, str]] = {}

    def failed(self, part: Part, error: Exception) -> bool:
        """Note an error of a part. The daemon contains all of them."""
        now = self._now()
        cause = _first_cause(error)
        frames = traceback.extract_tb(cause.__traceback__)
        signature = (type(cause).__name__, _place(frames))
        if signature not in self._failures:
            log.error(LOGGED_AS, part=part.name, kind=part.kind.value, exc_info=error)
        failures = self._failures.setdefault(signature, {})
        if part in failures:
            before = failures[part]
            failures[part] = replace(before, last_at=now, count=before.count + 1)
        else:
            trace = tuple(map(_frame_text, frames[-TRACE_MAX:]))
            failures[part] = _Failure(trace=trace, since=now, last_at=now, count=1)
        self._failing[part] = signature
        self._count(part.kind)
        return True

    def passed(self, part: Part) -> None:
        """Note that a part has worked."""
        if self._failing:
            self._failing.pop(part, None)

    def bugs(self) -> tuple[Bug, ...]:
        """Return the recent bugs, the oldest first."""
        self._forget_old()
        return tuple(self._bug(signature) for signature in [*self._failures])

    def _bug(self, signature: tuple[str, str]) -> Bug:
        error, place = signature
        by_part = dict(self._failures[signature])
        failures = [*by_part.values()]
        return Bug(
            error=error,
            place=place,
            trace=failures[0].trace,
            parts=tuple(by_part),
            failing=frozenset(part for part in by_part if self._failing.get(part) == signature),
            since=min(failure.since for failure in failures),
            last_at=max(failure.last_at for failure in failures),
            count=max(failure.count for failure in failures),
        )

    def _forget_old(self) -> None:
        for signature, failures in [*self._failures.items()]:
            for part, failure in [*failures.items()]:
                is_failing = self._failing.get(part) == signature
                kept_for = UNTRIED_MAX if is_failing else REMEMBERED
                if abs(self._now() - failure.last_at) < kept_for:
                    continue
                del failures[part]
                if is_failing:
                    del self._failing[part]
            if not failures:
                del self._failures[signature]


def _first_cause(error: BaseException) -> BaseException:
    """Return the error itself, or the first one of a group of tasks."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error


def _place(frames: traceback.StackSummary) -> str:
    """Return the innermost function of qlop. The one of a library would not tell two bugs apart."""
    for frame in reversed(frames):
        if Path(frame.filename).is_relative_to(_PACKAGE):
            return f"{_short(frame.filename)}, {frame.name}"
    return "a library"


def _frame_text(frame: traceback.FrameSummary) -> str:
    return f"{_short(frame.filename)}:{frame.lineno}, {frame.name}"


def _short(file: str) -> str:
    """Return a path without the directory of the installation, which may have a user's name."""
    path = Path(file)
    if path.is_relative_to(_PACKAGE):
        return path.relative_to(_PACKAGE.parent).as_posix()
    return "/".join(path.parts[-2:])
