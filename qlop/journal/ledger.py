"""Keep the history up to date with each record of the journal."""

from collections.abc import Callable
from datetime import datetime

from qlop.model.history.folds.fold import HistoryFold
from qlop.model.history.records import History, JournalRecord
from qlop.ports import Journal


class Ledger:
    """A journal with its history. The records are read only once, at the start."""

    def __init__(
        self,
        journal: Journal,
        now: datetime | None = None,
        *,
        problem: Callable[[], str] = lambda: "",
    ) -> None:
        """Read ``journal``. With ``now``, records with a later time count as written now.

        Raises:
            PortError: if the journal can't be read.
        """
        self._journal = journal
        self.problem = problem
        """Returns why the journal can't be used any more, empty if it can."""
        self._folding = HistoryFold(now)
        for record in journal.records():
            self._folding.add(record)
        self._folding.trust_clock()

    def append(self, record: JournalRecord) -> None:
        """Write ``record`` to the journal, then add it to the history.

        Raises:
            PortError: if it could not be written. The history does not change then.
        """
        self._journal.append(record)
        self._folding.add(record)

    def history(self) -> History:
        """Return the history. This is the same object until the next record."""
        return self._folding.history()
