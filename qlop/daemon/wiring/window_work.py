"""Keep the work of each window across a restart, so that it is told once, also if it was missed."""

from dataclasses import replace

from qlop.adapters.state import table
from qlop.adapters.state.store import StateFile, StateStore
from qlop.model.desired.state import Desired
from qlop.model.history.selection import Records
from qlop.model.status.status import Status
from qlop.model.status.window_work import WindowWork
from qlop.reporting.problems import window_news


class WindowFile:
    """The file with the work of windows."""

    def __init__(self, store: StateStore, records: Records) -> None:
        self._file = StateFile(store, table.WINDOWS, WindowWork)
        self._records = records
        self._work = self._file.load(WindowWork())

    def added_to(self, status: Status, _: Desired | None) -> Status:
        """Return a status with the result of the last window. It needs the round of patching."""
        if status.is_read and status.acting:
            work = window_news.followed(self._work, status, self._records)
            if work != self._work:
                self._work = work
                self._file.save(work)
        return replace(status, last_window=self._work.last)
