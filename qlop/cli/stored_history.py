"""Read the journal and the renames from their files, for commands that need no daemon."""

import contextlib
from collections.abc import Sequence
from pathlib import Path

from qlop.cli import options
from qlop.journal import sqlite
from qlop.journal.orderbook import SqliteOrderBook
from qlop.model.history.records import JournalRecord
from qlop.model.history.renamed_records import renamed_records
from qlop.model.renames import Renamings
from qlop.ports import PortError


def records(config: Path | None, overrides: list[str] | None) -> Sequence[JournalRecord]:
    """Return the journal with today's names of services.

    Raises:
        PortError: if the journal can't be read.
    """
    found = sqlite.read(options.journal_of(config, overrides))
    return renamed_records(found, renames(config, overrides))


def renames(config: Path | None, overrides: list[str] | None) -> Renamings:
    """Return the renames. A user who can't read the orders sees the old names."""
    with contextlib.closing(SqliteOrderBook(options.orders_of(config, overrides))) as book:
        try:
            return book.orders().renames
        except PortError:
            return ()
