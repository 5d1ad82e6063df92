"""A daemon that does not act yet, for example after a crash, still knows the past."""

from contextlib import closing
from pathlib import Path

from qlop.adapters.journal.sqlite import SqliteJournal
from qlop.daemon.main import Daemon
from tests import builders as b
from tests.cli.settings.test_settings_file import load


async def test_history_comes_from_the_journal_before_the_lease_is_taken(tmp_path: Path) -> None:
    settings = load(tmp_path, f"journal: {tmp_path}/journal.db\n").settings
    with closing(SqliteJournal(settings.journal)) as journal:
        journal.append(b.intended())

    assert [*Daemon(settings, act=True).control.view().records()] == [b.intended()]
