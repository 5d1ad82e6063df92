"""``qlop restore-test NAME``: test whether a guest can be restored. ``report`` shows the results."""

from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Annotated

import typer

from qlop.cli.support import daemon_client, options, order_options
from qlop.cli.support.daemon_client import DaemonReply
from qlop.cli.support.order_options import OrderOptions
from qlop.cli.support.recovery import chosen_backup, dump_tasks, follow_order
from qlop.controller import restore_orders
from qlop.features.restore_tests.show import restore_report
from qlop.model.features.dumps import VerifyRequest
from qlop.model.guest.purpose import Purpose, Recovery

ORDERED_FOR = timedelta(days=1)
"""A test that can't begin within this time needs a new order."""

REPORT = "report"

Name = Annotated[
    str,
    typer.Argument(
        help=f"The guest or service to test, or `{REPORT}` for the results of all tests."
    ),
]
Measure = Annotated[
    list[Recovery] | None,
    typer.Option("--measure", help="Also measure this recovery on the copy. Can be repeated."),
]
Dump = Annotated[
    bool,
    typer.Option(
        "--dump", help="NAME is a DatabaseDump: restore its newest dump in its test guest."
    ),
]
Svg = Annotated[
    Path | None,
    typer.Option("--svg", metavar="FILE", help="With `report`: write a plot of the times."),
]


def restore_test(
    name: Name,
    *,
    at: chosen_backup.At = None,
    measure: Measure = None,
    dump: Dump = False,
    svg: Svg = None,
    wait: follow_order.Wait = None,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Test whether a guest can be restored, or show the results of all tests.

    qlop restores the backup on the closed test network, runs the health checks, and deletes the
    copy. The guest in use is not changed.
    """
    if name == REPORT:
        return _report(given, svg, as_json=as_json)
    if dump:
        if at or measure:
            raise typer.BadParameter("--at and --measure are for guests, not for --dump")
        return _test_dump(name, given, as_json=as_json)
    settings, orders = options.settings_of(given.config, given.overrides), []
    _, guests = chosen_backup.guests_called(settings, name)
    for want in guests:
        seen, backup = chosen_backup.read(settings, want.name, at)
        head = order_options.head(given, default=ORDERED_FOR)
        order = restore_orders.make_copy(head, seen, want, backup, Purpose.RESTORE_TEST)
        orders.append(
            replace(order, name=want.name, recoveries=tuple(measure) if measure else None)
        )
    return follow_order.give(orders, given, wait=wait, as_json=as_json)


def _test_dump(name: str, given: OrderOptions, *, as_json: bool) -> int:
    dump_tasks.do(VerifyRequest(dump=name), options.socket_of(given.config, given.overrides))
    return _report(given, None, as_json=as_json)


def _report(given: OrderOptions, svg: Path | None, *, as_json: bool) -> int:
    reply = daemon_client.ask(options.socket_of(given.config, given.overrides), "restore-tests")
    if reply is None:
        from qlop.cli.support import stored_history

        found = restore_report.report(stored_history.records(given.config, given.overrides))
        reply = DaemonReply(
            document=restore_report.report_document(found),
            lines=tuple(restore_report.report_lines(found)),
        )
    if svg is not None and isinstance(reply, DaemonReply):
        svg.write_text(restore_report.report_svg(reply.document), encoding="utf-8")
    return daemon_client.show(reply, as_json=as_json)
