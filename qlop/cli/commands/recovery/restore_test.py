"""``qlop restore-test NAME``: test whether a guest can be restored. ``report`` shows the results."""

from datetime import timedelta
from pathlib import Path
from typing import Annotated

import typer

from qlop.cli.commands.state.status import show_reply
from qlop.cli.support import chosen_backup, daemon_client, options, order_options, restore_orders
from qlop.cli.support.daemon_client import DaemonReply
from qlop.cli.support.order_options import OrderOptions
from qlop.model.guest.guest_copy import Purpose
from qlop.model.ids import GuestName
from qlop.render.recovery import restore_report

ORDERED_FOR = timedelta(days=1)
"""A test that can't begin within this time needs a new order."""

REPORT = "report"

Name = Annotated[
    str, typer.Argument(help=f"The guest to test, or `{REPORT}` for the results of all tests.")
]
Svg = Annotated[
    Path | None,
    typer.Option("--svg", metavar="FILE", help="With `report`: write a plot of the times."),
]


def restore_test(
    name: Name,
    *,
    at: chosen_backup.At = None,
    svg: Svg = None,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Test whether a guest can be restored, or show the results of all tests.

    qlop restores the backup on the closed test network, runs the health checks, and deletes the
    copy. The guest in use is not changed.
    """
    if name == REPORT:
        return _report(given, svg, as_json=as_json)
    settings, guest = options.settings_of(given.config, given.overrides), GuestName(name)
    seen, backup = chosen_backup.read(settings, guest, at)
    want = restore_orders.wanted_guest(seen, guest)
    head = order_options.head(given, default=ORDERED_FOR)
    order = restore_orders.make_copy(head, seen, want, backup, Purpose.RESTORE_TEST)
    return order_options.give([order], given, as_json=as_json)


def _report(given: OrderOptions, svg: Path | None, *, as_json: bool) -> int:
    reply = daemon_client.ask(options.socket_of(given.config, given.overrides), "restore-tests")
    if reply is None:
        from qlop.journal import sqlite

        found = restore_report.report(
            sqlite.read(options.journal_of(given.config, given.overrides))
        )
        reply = DaemonReply(
            document=restore_report.report_document(found),
            lines=tuple(restore_report.report_lines(found)),
        )
    if svg is not None and isinstance(reply, DaemonReply):
        svg.write_text(restore_report.report_svg(reply.document), encoding="utf-8")
    return show_reply(reply, as_json=as_json)
