"""``qlop accept NAME``: accept a risk, so that it stays visible and is silent."""

from dataclasses import replace
from datetime import timedelta
from typing import Annotated

import typer

from qlop.cli import arguments, options, order_options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.order_options import EndOptions, OrderOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.command_rules import accepting
from qlop.model.orders.orders import Head
from qlop.model.text.json_value import Document, documents_in

Names = Annotated[
    list[str],
    typer.Argument(
        metavar="NAME... [RISK]",
        help="Guests (by name or VMID), storages or `cluster`, as `qlop status` shows them. If"
        " one has several risks, add the name of the risk.",
    ),
]
Recurring = Annotated[
    bool,
    typer.Option(
        "--recurring",
        help="Keep the risk accepted while it is gone, because it returns by plan. For example,"
        " a node is off on weekends.",
    ),
]


def accept(
    names: Names,
    *,
    recurring: Recurring = False,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Accept a risk, such as a guest that another product backs up.

    For example: `qlop accept payroll --reason "Veeam saves this guest"`. The risk stays visible in
    `qlop status`, with your reason. It no longer needs you, and causes no notification.

    An accepted warning or fault ends with its cause, and any other acceptance when its risk has
    been gone for a day. To end one earlier, give an end, or run `qlop revoke NAME`.
    """
    head = order_options.head(given, end, default=timedelta(days=1))
    until = None if end == EndOptions() else head["until"]

    def new_head() -> Head:
        return {**order_options.head(given, default=timedelta(days=1)), "until": until}

    problems = _problems(given)
    meant = [
        arguments.if_possible(name, given.config, given.overrides)
        if accepting.may_be_renamed(name, problems)
        else name
        for name in names
    ]
    orders = accepting.orders(meant, problems, new_head)
    orders = [replace(order, is_recurring=recurring) for order in orders]
    exit_code = order_options.give(orders, given, as_json=as_json)
    if note := accepting.guests_left_down(orders, problems):
        terminal.show_note(note)
    return exit_code


def _problems(given: OrderOptions) -> list[Document]:
    """Return the problems that the daemon knows. Without a daemon, read the cluster."""
    answer = daemon_client.ask(options.socket_of(given.config, given.overrides), "status")
    if not isinstance(answer, DaemonReply):
        from qlop.cli.own_reads import read_cluster, without_daemon
        from qlop.daemon.web import status_query

        seen = read_cluster.read_status(options.settings_of(given.config, given.overrides))
        view = without_daemon.view_of_cluster(seen, given.config, given.overrides)
        answer = without_daemon.ask(status_query.briefing, view)
    if not isinstance(answer.document, dict) or "problems" not in answer.document:
        raise CommandError("The daemon is older than this command.", "systemctl restart qlop")
    return documents_in(answer.document["problems"])
