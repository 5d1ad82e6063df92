"""Note where the journal ends, so that newer work of qlop can be recognized in the cluster."""

import re
from datetime import UTC, datetime, timedelta

from qlop.model.history.records import OBSERVATION_TIME_MAX, Dispatched, JournalRecord
from qlop.model.history.uptime import Heartbeat

_START_OF_TASK = re.compile(r"UPID(?::[^:]+){3}:([0-9A-Fa-f]{8}):")


class JournalEnd:
    """The times of the last record and of the last task."""

    def __init__(self) -> None:
        self.written_at: datetime | None = None
        self.last_task_at: datetime | None = None
        self.task_lag: timedelta | None = None

    def add(self, record: JournalRecord) -> None:
        """Note a record. It may have the time at which its cycle began, so the newest time stays."""
        last, at = self.written_at or record.at, record.at
        if at >= last or (isinstance(record, Heartbeat) and last - at > OBSERVATION_TIME_MAX):
            self.written_at = at  # In the second case, the clock was set back.
        if isinstance(record, Dispatched) and (found := _START_OF_TASK.match(record.upid or "")):
            began = datetime.fromtimestamp(int(found[1], 16), UTC)
            self.last_task_at = max(began, self.last_task_at or began)
            self.task_lag = record.at - began
