"""``qlop history [NAME]``: past actions and their results."""

from datetime import UTC, datetime
from typing import Annotated

import typer

from qlop.cli import arguments, daemon_client, options, terminal

Name = Annotated[
    str | None, typer.Argument(help="A guest or a service. [default: all]", show_default=False)
]


def history(
    name: Name = None,
    *,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show who changed what: commits, orders, actions of qlop, and changes in the GUI.

    An order is what a person has told qlop with a command, such as `qlop approve` or `qlop drain`.
    qlop keeps its history for 180 days.
    """
    socket = options.socket_of(config, overrides)
    reply = daemon_client.ask(socket, "history", *([name] if name else []))
    if reply is not None:
        return daemon_client.show(reply, as_json=as_json)
    from qlop.cli import stored_history
    from qlop.journal.orderbook import SqliteOrderBook
    from qlop.render import history as rendering

    name = name and arguments.if_possible(name, config, overrides)
    book = SqliteOrderBook(options.orders_of(config, overrides))
    actions = rendering.entries(stored_history.records(config, overrides), name)
    entries = rendering.with_orders(actions, book.records(), name)
    book.close()
    if as_json:
        terminal.show_json([*rendering.history_document(entries)])
    else:
        terminal.show(rendering.history_lines(entries, now=datetime.now(UTC), with_notes=True))
    return 0
