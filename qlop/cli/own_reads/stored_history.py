"""Read the journal and the renames from their files, for commands that need no daemon."""

from collections.abc import Sequence
from functools import partial
from pathlib import Path

from qlop.adapters.journal import sqlite
from qlop.adapters.journal.orderbook import stored_renames
from qlop.adapters.state import table
from qlop.adapters.state.store import StateFile, StateStore
from qlop.cli import options
from qlop.cli.printing import terminal
from qlop.model.history.incident import Incident
from qlop.model.history.records import JournalRecord
from qlop.model.history.selection import EVERYTHING, Selection, following_renames
from qlop.model.orders.renames import Renamings
from qlop.model.reading import Known, Unknown


def records(
    config: Path | None, overrides: list[str] | None, wanted: Selection = EVERYTHING
) -> Sequence[JournalRecord]:
    """Return the journal with today's names of services.

    Raises:
        PortError: if the journal can't be read.
    """
    read = partial(sqlite.read, options.journal_of(config, overrides))
    return following_renames(read, renames(config, overrides), wanted)


def incidents(config: Path | None, overrides: list[str] | None) -> Sequence[Incident]:
    """Return the incidents that a daemon has stored."""
    store = StateStore(options.journal_of(config, overrides).parent)
    stored = StateFile(store, table.INCIDENTS, list[Incident]).read()
    if isinstance(stored, Unknown):
        terminal.show_note(f"Crashes and the tasks of people are not shown: {stored.reason}.")
    return stored.value if isinstance(stored, Known) else ()


def has_only_watched(config: Path | None, overrides: list[str] | None) -> bool:
    """Return whether only a watcher has run with these settings. It writes no journal."""
    journal = options.journal_of(config, overrides)
    try:
        return journal.with_name(table.NODES.watcher_name).exists() and not journal.exists()
    except OSError:  # The read of the journal explains the error.
        return False


def renames(config: Path | None, overrides: list[str] | None) -> Renamings:
    """Return the renames. A user who can't read the orders sees the old names."""
    return stored_renames(options.orders_of(config, overrides))
