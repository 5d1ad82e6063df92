"""``qlop load-test NAME``: run the load test of a service, and show the figures."""

from datetime import timedelta
from pathlib import Path
from typing import Annotated

import typer
from pydantic import BaseModel

from qlop.cli import arguments, options, order_options
from qlop.cli.client import daemon_client, fresh_manifests
from qlop.cli.client.daemon_client import DaemonReply, Refusal
from qlop.cli.client.daemon_poll import DaemonPoll
from qlop.cli.order_options import EndOptions, OrderOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model.features.load_tests import LoadTested
from qlop.model.features.restore_tests import TestResult
from qlop.model.ids import ServiceName
from qlop.model.orders.orders import RunLoadTest
from qlop.model.verdict import Held, Hold

ORDERED_FOR = timedelta(days=1)
NOTICED_WITHIN_S = 120
"""How long the daemon may take to plan with a new order."""

Name = Annotated[str, typer.Argument(help="A service with a loadTest.")]
Last = Annotated[bool, typer.Option("--last", help="Show the last test, and run none.")]


class _Report(BaseModel):
    after: LoadTested | None
    next: Held | None
    order: str | None


def load_test(
    name: Name,
    *,
    last: Last = False,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Run the load test of a service, and compare the figures before and after.

    The daemon runs the test, and continues after Ctrl-C. The exit code is 0 only if the test has passed.
    """
    fresh_manifests.refresh(options.socket_of(given.config, given.overrides))
    socket = options.socket_of(given.config, given.overrides)
    service = arguments.by_daemon(socket, name) or name
    reply, report = _ask(socket, name)
    if not last:
        order = RunLoadTest(
            **order_options.head(given, end, default=ORDERED_FOR), service=ServiceName(service)
        )
        poll = DaemonPoll.of(given.config, given.overrides)
        (recorded,) = order_options.deliver([order], given)
        terminal.show_note(f"The test is ordered. To stop it: `qlop revoke {recorded.id}`.")
        reply, report = _follow(poll, name, recorded.id)
    daemon_client.show(reply, as_json=as_json)
    return 0 if report.after is not None and report.after.result is TestResult.PASSED else 1


def _ask(socket: Path, name: str) -> tuple[DaemonReply, _Report]:
    reply = daemon_client.ask(socket, "load-tests", name)
    if reply is None:
        raise CommandError("Load tests require the daemon, which is not running.")
    if isinstance(reply, Refusal):
        raise CommandError(reply.message)
    return reply, _Report.model_validate(reply.document)


def _follow(poll: DaemonPoll, name: str, order: str) -> tuple[DaemonReply, _Report]:
    """Show the progress of a test until it has ended.

    Raises:
        CommandError: if the test can't continue now.
    """
    shown = ""
    deadline = poll.now() + NOTICED_WITHIN_S
    while True:
        poll.pause()
        reply = poll.ask("load-tests", name)
        report = _Report.model_validate(reply.document)
        if report.after is not None and report.after.run == order:
            return reply, report
        if poll.is_settling:
            continue
        if report.order != order or report.next is None:
            if shown or poll.now() > deadline:
                raise CommandError("The daemon is not running this test. See `qlop status`.")
        elif report.next.reason is not Hold.LOAD_TEST:
            raise CommandError(
                f"The test can't continue now. {report.next.message} {report.next.remedy}"
            )
        elif report.next.message != shown:
            shown = report.next.message
            terminal.show_note(shown)
