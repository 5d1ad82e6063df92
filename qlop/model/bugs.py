"""Keep a bug in the part of qlop in which it has happened, so that the other parts go on.

    with contained(part):
        ...

The error goes to the ``Handler`` of the running program, which logs it and tells people. Without
a handler, as in a unit test, nothing is contained.
"""

import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum
from functools import cache
from types import TracebackType
from typing import Final, Protocol

from qlop.model.value_class import value_class


class PartKind(Enum):
    """The lists of parts. The value is a label of the metric."""

    CYCLE = "cycle"
    GUEST = "guest"
    """The plan of one guest. The name of the part is that of the guest."""
    JUDGEMENT = "judgement"
    PROTECTION = "protection"
    READ = "read"
    TASK = "task"
    GAUGE = "gauge"
    PAGE = "page"
    MESSAGE = "message"


class Hides(Enum):
    """What people may not learn of while a part fails."""

    NOTHING = "nothing"
    """The part only shows something, or its result says "unknown" by itself."""
    PROBLEMS = "problems"
    """Its open problems stay open, and so do their acceptances."""
    OUTAGES = "outages"
    """In addition, ``/readyz`` and ``/cluster-ok`` fail."""


@dataclass(frozen=True, slots=True)
class Part:
    """A part that can fail alone. People read its ``name`` after "Not checked:"."""

    kind: PartKind
    name: str
    hides: Hides = Hides.NOTHING
    stops_plan: bool = False
    """No action is safe without this part. So only a cycle without a plan goes on after its error."""
    is_retried: bool = True
    """False if only a restart runs this part again."""


CYCLE: Final = Part(PartKind.CYCLE, "the plan", Hides.PROBLEMS)
LONG_READS: Final = Part(PartKind.READ, "the reads that outlast a cycle", Hides.PROBLEMS)
CYCLES_TOLD_AFTER: Final = timedelta(seconds=25)
"""After cycles have failed for so long, people hear that all changes have stopped."""


@cache
def judgement(name: str, hides: Hides = Hides.PROBLEMS, *, stops_plan: bool = False) -> Part:
    """Return a part that runs in each cycle, and adds to its status or its problems."""
    return Part(PartKind.JUDGEMENT, name, hides, stops_plan)


def until_restart(name: str, hides: Hides) -> Part:
    """Return a part that runs only when the daemon starts."""
    return Part(PartKind.TASK, f"{name}, until a restart", hides, is_retried=False)


@dataclass(frozen=True, slots=True)
class Origin:
    """The type of an error and its calls. A worker sends this, because the text may be secret."""

    error: str
    frames: Sequence[tuple[str, int, str]]
    """The file, line and function of each call, the outermost first."""


class WorkerError(Exception):
    """A bug in another process of qlop."""

    def __init__(self, origin: Origin) -> None:
        calls = (f"  {file}:{line}, {function}" for file, line, function in origin.frames)
        super().__init__("\n".join([origin.error, *calls]))
        self.origin = origin


def origin_of(error: BaseException) -> Origin:
    """Return the origin of an error, or of the first one of a group of tasks."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    if isinstance(error, WorkerError):
        return error.origin
    frames = [
        (frame.f_code.co_filename, line, frame.f_code.co_name)
        for frame, line in traceback.walk_tb(error.__traceback__)
    ]
    return Origin(type(error).__name__, frames)


@value_class
class Bug:
    """An error at one place in the code. Its text is left out, because that may contain a secret."""

    error: str
    """The type of the error."""
    place: str
    """The file and the function of qlop that have raised it."""
    trace: tuple[str, ...]
    """The calls that have led to it, the outermost first, each with its file and line."""
    parts: tuple[Part, ...]
    """The parts that have lately failed with it."""
    failing: frozenset[Part]
    """The parts that have not worked since."""
    since: datetime
    last_at: datetime
    count: int


class Handler(Protocol):
    """What a program does with the errors of its parts."""

    def failed(self, part: Part, error: Exception) -> bool:
        """Note an error of a part. Return False if it must not be contained."""

    def passed(self, part: Part) -> None:
        """Note that a part has worked."""


_handler: ContextVar[Handler | None] = ContextVar("handler", default=None)
_is_for_plan: ContextVar[bool] = ContextVar("is_for_plan", default=False)


@contextmanager
def handled_by(handler: Handler | None) -> Iterator[None]:
    """Contain the errors in this block, and in the tasks that it starts. None contains none."""
    token = _handler.set(handler)
    try:
        yield
    finally:
        _handler.reset(token)


@contextmanager
def for_plan() -> Iterator[None]:
    """Let the error of a part with ``stops_plan`` end this block, because actions may follow it."""
    token = _is_for_plan.set(True)
    try:
        yield
    finally:
        _is_for_plan.reset(token)


def failed(part: Part, error: Exception) -> bool:
    """Report an error that the caller has caught. Return False if the caller must raise it."""
    handler = _handler.get()
    if handler is None:
        return False
    if part.stops_plan and _is_for_plan.get():
        return False
    return handler.failed(part, error)


def passed(part: Part) -> None:
    """Report that a part has worked, which ends its bug."""
    handler = _handler.get()
    if handler is not None:
        handler.passed(part)


class contained:  # noqa: N801 - it is used like ``contextlib.suppress``
    """Ends its block at an error, and lets the code after the block go on."""

    __slots__ = ("_part", "has_failed", "has_worked")

    def __init__(self, part: Part) -> None:
        self._part = part
        self.has_failed = False
        self.has_worked = True
        """A block sets this to False if it proves nothing, as when no work was due."""

    def __enter__(self) -> contained:  # noqa: PYI034 - it has no subclass
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> bool:
        if error is None:
            if self.has_worked:
                passed(self._part)
            return False
        self.has_failed = isinstance(error, Exception) and failed(self._part, error)
        return self.has_failed


def attempt[T](part: Part, work: Callable[[], T], otherwise: T) -> T:
    """Return the result of ``work``, or ``otherwise`` if a bug ends it."""
    with contained(part):
        return work()
    return otherwise
