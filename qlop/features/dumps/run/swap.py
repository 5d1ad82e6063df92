"""What both servers need to put loaded databases in the place of those in use.

Clients are kept out only by locks of an open connection. So they are let in again if qlop is
killed, or loses its connection. The old databases are unchanged until the swap, and kept after it.
"""

import asyncio
import itertools
import re
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final

from qlop.features.dumps.plan.table_names import COPY_MARK
from qlop.features.dumps.run.sql_session import SqlSession, unhex

LOADED: Final = re.compile(r"qlop_new_\d{8}_\d{6}_\w+")
"""The name of a database during its load. No application uses it."""
KEPT: Final = re.compile(r"qlop_old_\d{8}_\d{6}_\w+")
SILENCE_S: Final = 120
"""The server frees the locks if qlop is silent for this time."""
_WATCH_S: Final = 0.2
_NAME_BYTES: Final = 63
"""The limit of PostgreSQL. That of MariaDB is 64 characters."""


def side_names(name: str, now: datetime, taken: Collection[str]) -> tuple[str, str]:
    """Return a free name for the loaded database, and one for the old one. Neither needs quotes."""
    plain = f"{now.astimezone(UTC):%Y%m%d_%H%M%S}_{re.sub('[^a-z0-9]', '_', name.lower())[:32]}"
    ends = itertools.chain([plain], (f"{plain}_{number}" for number in itertools.count(2)))
    pairs = ((f"qlop_new_{end}", f"qlop_old_{end}") for end in ends)
    return next(pair for pair in pairs if not any(one in taken for one in pair))


def copy_name(table: str, dumped_at: datetime, taken: Collection[str]) -> str:
    """Return a free name for the copy of a table. A long name is shortened before the time."""
    plain, used = f"{COPY_MARK}{dumped_at:%Y%m%d_%H%M}", {one.lower() for one in taken}
    ends = itertools.chain([plain], (f"{plain}_{number}" for number in itertools.count(2)))
    names = (
        table.encode()[: _NAME_BYTES - len(end)].decode(errors="ignore") + end for end in ends
    )
    return next(name for name in names if name.lower() not in used)


def is_side_name(name: str) -> bool:
    """Return whether a restore has left this database beside those in use."""
    return bool(LOADED.fullmatch(name) or KEPT.fullmatch(name))


@dataclass(slots=True)
class Gate:
    """Keeps clients out: ``holder`` has the locks, and ``keeper`` disconnects those who wait."""

    holder: SqlSession
    keeper: SqlSession
    evict: Sequence[str]
    """Statements that disconnect the clients, and print their names as hexadecimal digits."""
    clients: set[str] = field(default_factory=set)
    _is_locked: bool = False
    _has_stopped: bool = False
    _watch: asyncio.Task[None] | None = None

    @asynccontextmanager
    async def closed(self, locks: Sequence[str]) -> AsyncIterator[None]:
        """Run the statements ``locks``, and keep clients out during the context."""
        self._watch = asyncio.create_task(self._watching(), name="gate")
        try:
            await self.holder.rows(*locks)
            self._is_locked = True
            yield
        finally:
            self._watch.cancel()
            await asyncio.gather(self._watch, return_exceptions=True)

    async def stop(self) -> None:
        """Stop disconnecting clients. The locks stay. It is an error if they were lost."""
        assert self._watch is not None, "the gate is closed"
        self._has_stopped = True
        await self._watch
        await self.holder.rows()

    async def _watching(self) -> None:
        while not self._has_stopped:
            self.clients |= {unhex(row[0]) for row in await self.keeper.rows(*self.evict)} - {""}
            if self._is_locked:
                await self.holder.rows()
            await asyncio.sleep(_WATCH_S)
