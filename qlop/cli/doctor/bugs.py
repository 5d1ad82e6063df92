"""Report the bugs of the daemon, and those that ``qlop doctor`` itself has met."""

import contextlib
from collections.abc import Sequence
from datetime import UTC, datetime

from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.adapters.settings.settings import Settings
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.daemon.web import bug_query
from qlop.model.bugs import Bug
from qlop.model.desired.commit import Commit
from qlop.model.messages.check_result import CheckResult, failure, warning
from qlop.model.text.json_value import Document, texts_in
from qlop.reporting.render import bug_report


def of_daemon(settings: Settings) -> Document:
    """Return the daemon's part of a report, empty if no daemon answers."""
    match daemon_client.ask(settings.socket_file, "bugs"):
        case DaemonReply(document=dict() as document):
            return document
        case _:
            return {}


def stored_state(settings: Settings, commit: Commit | None) -> str:
    """Return the commit and the orders without a daemon."""
    with contextlib.closing(SqliteOrderBook(settings.orders_file)) as book:
        orders = bug_query.newest_orders(book.orders, book.unfinished, datetime.now(UTC))
    return bug_report.state_text(commit.id if commit else "", orders)


def results(
    daemon: Document, own: Sequence[Bug], state: str, pve: tuple[int, ...] | None
) -> list[CheckResult]:
    """Return a failed check for each bug, and then the other data for a report."""
    texts = [f"The daemon has met a bug: {text}" for text in texts_in(daemon.get("bugs"))]
    texts += [f"This command has met a bug: {bug_report.bug_text(bug)}" for bug in own]
    if not texts:
        return []
    details = (
        f"This command: {bug_query.versions_text()}",
        f"The daemon: {daemon.get('versions', 'no answer')}",
        f"PVE: {'.'.join(map(str, pve)) if pve else 'not read'}",
        state,
    )
    advice = warning("Copy this section into a bug report. It has no secrets.", "\n".join(details))
    return [*(failure(*text.split("\n", 1)) for text in texts), advice]
