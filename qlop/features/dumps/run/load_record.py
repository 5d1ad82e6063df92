"""Remember on the disk that an ordered dump has replaced databases, so that it never does it again.

The record is written before the swap. If the end of the swap is unknown, a person decides.
"""

import contextlib
import os
from collections import Counter
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from pydantic import TypeAdapter, ValidationError

from qlop.features.dumps.plan import ordered_dump
from qlop.features.dumps.run.dump_state import DumpState
from qlop.features.dumps.run.failure import DumpError, FailedLoad
from qlop.model.features.dumps import DumpTask, whole_dumps
from qlop.model.ids import OrderId
from qlop.model.orders.orders import Restore

_TASK: Final = TypeAdapter(DumpTask)
_ATTEMPTS: Final = 3
"""How often a load that fails may disconnect the clients."""


@dataclass(frozen=True, slots=True)
class LoadRecord:
    """The file about one dump of one order."""

    path: Path

    def read(self) -> DumpTask | None:
        """Return how the load has ended, None if it has changed no database and may be repeated."""
        try:
            return _TASK.validate_json(self.path.read_bytes())
        except FileNotFoundError:
            return None
        except OSError, ValidationError:
            problem = f"{self.path} can't be read, so the dump may be restored already."
            return DumpTask(doing="", has_ended=True, problem=problem)

    def write(self, end: DumpTask | None) -> None:
        """Store ``end``. After this call, it survives a loss of power.

        Raises:
            DumpError: if it can't be stored.
        """
        try:
            if end is None:
                self.path.unlink(missing_ok=True)
                return
            new = self.path.with_suffix(".new")
            new.write_bytes(_TASK.dump_json(end))
            _sync(new)
            new.replace(self.path)
            _sync(self.path.parent)
        except OSError as error:
            raise DumpError(f"{self.path} can't be written: {error.strerror}.") from None


@dataclass(slots=True)
class OrderedLoads:
    """How far the ordered dumps are. Their records are in ``folder``."""

    folder: Path
    latest: dict[str, tuple[OrderId, DumpTask]] = field(default_factory=dict)
    """The last attempt of each DatabaseDump. One that has ended is never repeated."""
    revoked: set[OrderId] = field(default_factory=set)
    """The last plan may not know yet that these orders are revoked."""
    _failures: Counter[tuple[OrderId, str]] = field(default_factory=Counter)

    def record(self, order: Restore, name: str) -> LoadRecord:
        """Return the record of the dump ``name`` of an order."""
        return LoadRecord(self.folder / f"dump-{name}-{order.id}.json")

    def end(self, order: Restore, name: str) -> DumpTask | None:
        """Return how a load has ended, None if qlop may try it."""
        number, last = self.latest.get(name, (None, None))
        if number == order.id and last is not None and last.has_ended:
            return last
        if (found := self.record(order, name).read()) is not None:
            self.latest[name] = order.id, found
        return found

    def attempted(self, order: Restore, name: str, problem: str, note: str) -> DumpTask:
        """Note an attempt, and return its result. Too many that disconnected clients end the load."""
        end = self.end(order, name)
        self._failures[order.id, name] += isinstance(problem, FailedLoad)
        if end is None and self._failures[order.id, name] >= _ATTEMPTS:
            problem = f"qlop stopped after {_ATTEMPTS} attempts, as each disconnects the clients. {problem}"
            end = DumpTask(doing="", has_ended=True, problem=problem)
            with contextlib.suppress(DumpError):  # Then it holds until a restart.
                self.record(order, name).write(end)
        end = end or DumpTask(doing="", has_ended=not problem, problem=problem, note=note)
        self.latest[name] = order.id, end
        return end

    def status(self, order: Restore | None, state: DumpState, problem: str) -> DumpTask | None:
        """Return how far the dump of ``order`` is. Without one, how the last one has ended."""
        number, last = self.latest.get(state.dump.name, (None, None))
        if order is None:
            return last if number in self.revoked else None
        if last is None or number != order.id:
            return DumpTask(doing=state.doing, problem=problem or state.unread)
        if last.has_ended and last.problem:
            return replace(last, problem=ordered_dump.needs_person(order, state.dump, last))
        return last if last.has_ended else replace(last, doing=state.doing)

    def is_next(self, order: Restore, name: str) -> bool:
        """Return whether the DatabaseDump ``name`` has to restore its dump, or to end the order."""
        return name not in self.done(order) or self.are_all_done(order)

    def are_all_done(self, order: Restore) -> bool:
        """Return whether each dump of an order was restored without a fault."""
        return self.done(order) == whole_dumps(order.dumps)

    def done(self, order: Restore) -> set[str]:
        """Return the dumps of an order that were restored without a fault."""
        names = whole_dumps(order.dumps)
        return {one for one in names if (end := self.end(order, one)) and not end.problem}


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
