"""Give a prediction what it needs from the journal, without decoding all records."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from qlop.model.history.folds.fold import HistoryFold
from qlop.model.history.records import JournalRecord
from qlop.model.history.selection import Selection


@dataclass(frozen=True, slots=True, kw_only=True)
class Past:
    """Two readers that any thread may call. By default, the journal is empty."""

    copy_of_fold: Callable[[], HistoryFold] = HistoryFold
    records: Callable[[Selection], Sequence[JournalRecord]] = lambda _: ()
