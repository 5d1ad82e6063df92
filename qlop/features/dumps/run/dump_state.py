"""Keep what the daemon knows about the dumps of one server."""

import asyncio
from dataclasses import dataclass, field
from datetime import datetime

from qlop.features.dumps.plan.due import Due
from qlop.features.dumps.run.archive import Archive
from qlop.features.dumps.run.failure import NEW_KEY
from qlop.model.evidence import ReadTimes
from qlop.model.features.dumps import DesiredDump, DumpRequest


@dataclass(slots=True, eq=False)
class DumpState:
    """The dumps of one server, and the current work on them."""

    dump: DesiredDump
    archive: Archive | None = None
    read_at: datetime | None = None
    """The last attempt. ``seen`` has the last success."""
    seen: ReadTimes = field(default_factory=dict)
    unread: str = ""
    """Why the dumps can't be read."""
    problem: str = ""
    """Why the last dump or test failed."""
    wanted: Due = Due.NOTHING
    """The last scheduled step."""
    failed: Due = Due.NOTHING
    failures: int = 0
    retry_at: datetime | None = None
    doing: str = ""
    left_out: tuple[str, datetime] | None = None
    """The newer rows that an order has left out, and until when a site restore reports them."""
    work: asyncio.Task[None] | None = None
    requests: list[tuple[str, DumpRequest]] = field(default_factory=list)

    def changed_to(self, dump: DesiredDump) -> DumpState:
        """Return the state after a commit. The dumps of the same folder stay known until its next read."""
        state = DumpState(dump, requests=self.requests, left_out=self.left_out)
        if dump.to == self.dump.to:
            state.archive, state.seen, state.unread = self.archive, self.seen, self.unread
        return state

    @property
    def current_problem(self) -> str:
        """Return the current problem, empty if there is none. A restart keeps the last test result."""
        archive = self.archive or Archive(dumps=())
        key = archive.key_problem and f"{archive.key_problem} {NEW_KEY}"
        last = archive.dumps[-1].problem if archive.dumps else ""
        return self.unread or self.problem or key or last

    def rows_left_out(self, now: datetime) -> str:
        """Return the newer rows that a recent order has left out, empty if there are none."""
        return self.left_out[0] if self.left_out and now < self.left_out[1] else ""

    @property
    def why_unknown(self) -> str:
        """Return why it is unknown which dumps exist, empty if the last read has succeeded."""
        return self.unread or ("" if self.archive else "The daemon has not read the folder yet.")

    @property
    def is_idle(self) -> bool:
        """Return whether no work is in progress."""
        return self.work is None or self.work.done()
