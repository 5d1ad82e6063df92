"""Read the journal and the renames from their files, for commands that need no daemon."""

from collections.abc import Sequence
from functools import partial
from pathlib import Path

from qlop.cli import options
from qlop.journal import sqlite
from qlop.journal.orderbook import stored_renames
from qlop.model.history.records import JournalRecord
from qlop.model.history.selection import EVERYTHING, Selection, following_renames
from qlop.model.orders.renames import Renamings


def records(
    config: Path | None, overrides: list[str] | None, wanted: Selection = EVERYTHING
) -> Sequence[JournalRecord]:
    """Return the journal with today's names of services.

    Raises:
        PortError: if the journal can't be read.
    """
    read = partial(sqlite.read, options.journal_of(config, overrides))
    return following_renames(read, renames(config, overrides), wanted)


def renames(config: Path | None, overrides: list[str] | None) -> Renamings:
    """Return the renames. A user who can't read the orders sees the old names."""
    return stored_renames(options.orders_of(config, overrides))
