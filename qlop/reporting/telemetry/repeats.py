"""Write repeated log lines only every few minutes, with a count.

Otherwise a repeated error could fill the disk, and then the journal could not be written.
"""

import logging
import math
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final, TextIO, override

WINDOW_S: Final = 300.0
"""A line is written at once. If it is repeated, it is written again after this time."""
CHECK_EVERY_S: Final = 1.0
"""How often to check which lines must be written again."""
LINES_MAX: Final = 1000
"""The maximum number of known lines. The oldest one is forgotten first."""

_TIMES: Final = re.compile(r"\b\d+(?:\.\d+)?\s?(?:ms|s|m|h|d|seconds?|minutes?|hours?)\b")
_TIMES_TOGETHER: Final = re.compile(r"\b(?:\d+(?:\.\d+)?(?:ms|s|m|h|d)){2,}\b")
_NUMBERS: Final = re.compile(r"0x[0-9a-f]+|\d+")
_IGNORED: Final = frozenset({"at", "cycle", "repeated"})
"""Keys that may differ between repeated lines."""
_OF_ACTIONS: Final = frozenset({"action", "upid"})
"""Lines with one of these keys are about changes in the cluster, and always written."""

_Key = tuple[str, int, str]


@dataclass(slots=True, kw_only=True)
class _Line:
    written_at: float
    repeated: int = 0
    last: logging.LogRecord | None = None


@dataclass(slots=True)
class Repeats:
    """The recent lines, and how often each was repeated since it was written."""

    _lines: dict[_Key, _Line] = field(default_factory=dict)
    _checked_at: float = 0.0

    def is_repeated(self, record: logging.LogRecord) -> bool:
        """Return whether the same line was written recently. Then only count this one."""
        key = _key_of(record)
        if key is None:
            return False
        known = self._lines.get(key)
        if known is None:
            self._lines[key] = _Line(written_at=record.created)
            if len(self._lines) > LINES_MAX:
                del self._lines[next(iter(self._lines))]
            return False
        known.repeated += 1
        known.last = record
        return True

    def due(self, now: float) -> Iterator[logging.LogRecord]:
        """Yield the last record of each repeated line that must be written again."""
        if abs(now - self._checked_at) < CHECK_EVERY_S:  # abs, because the clock may be set back.
            return
        self._checked_at = now
        for key, line in tuple(self._lines.items()):
            if abs(now - line.written_at) < WINDOW_S:
                continue
            if line.last is None:
                del self._lines[key]
                continue
            yield _counted(line.last, line.repeated)
            self._lines[key] = _Line(written_at=now)


class FoldingHandler(logging.StreamHandler[TextIO]):
    """Writes lines to a stream, and repeated lines only every few minutes."""

    def __init__(self, stream: TextIO) -> None:
        super().__init__(stream)
        self._repeats = Repeats()

    @override
    def emit(self, record: logging.LogRecord) -> None:
        """Write the record, unless it is repeated."""
        for last in self._repeats.due(record.created):
            super().emit(last)
        if not self._repeats.is_repeated(record):
            super().emit(record)

    @override
    def close(self) -> None:
        """Write all repeated lines with their counts."""
        for last in self._repeats.due(math.inf):
            super().emit(last)
        super().close()


def _key_of(record: logging.LogRecord) -> _Key | None:
    """Return the text of a line without times and ids, None if the line is always written."""
    if record.levelno < logging.INFO:
        return None
    if not isinstance(record.msg, dict):
        return record.name, record.levelno, _NUMBERS.sub("#", record.getMessage())
    event = record.msg
    if event.keys() & _OF_ACTIONS:
        return None
    values = sorted(
        f"{key}={value}"
        for key, value in event.items()
        if key not in _IGNORED and not key.startswith("_")
    )
    text = _TIMES.sub("#", _TIMES_TOGETHER.sub("#", "\n".join(values)))
    return record.name, record.levelno, text


def _counted(record: logging.LogRecord, times: int) -> logging.LogRecord:
    counted = logging.makeLogRecord(record.__dict__)
    if isinstance(record.msg, dict):
        counted.msg = {**record.msg, "repeated": times}
    else:
        counted.msg, counted.args = f"{record.getMessage()} (repeated {times} times)", None
    return counted
