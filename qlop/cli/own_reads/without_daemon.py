"""Answer a command without a daemon: build a ``View``, and call the daemon's own route with it.

A command imports this module and the route only if no daemon answers. The module of such a route
must not import the web server, which takes long.
"""

import contextlib
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Concatenate

import typer

from qlop.adapters.journal import orderbook
from qlop.cli import options
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.own_reads import stored_history
from qlop.cli.printing.terminal import CommandError
from qlop.model.status.view import View
from qlop.model.text.route import Answer, LateAnswer, NoAnswerError, made
from qlop.ports import PortError

if TYPE_CHECKING:
    from qlop.cycle.controller.cycle import CycleResult


def view_of_files(config: Path | None, overrides: list[str] | None) -> View:
    """Return a view with only the journal and the orders, which are read when a route asks.

    It needs neither the cluster nor valid settings.
    """
    now = datetime.now(UTC)
    return View(
        now=now,
        started_at=now,
        waits_for="",
        interval=timedelta(0),
        status=None,
        inputs=None,
        plan=None,
        dumps=(),
        events=(),
        journal_error="",
        records=partial(stored_history.records, config, overrides),
        incidents=partial(stored_history.incidents, config, overrides),
        orders=partial(_read, orderbook.SqliteOrderBook.records, config, overrides),
        active_orders=partial(_read, orderbook.SqliteOrderBook.orders, config, overrides),
        order_book=lambda: orderbook.identity(options.orders_of(config, overrides)),
        metrics=bytes,
    )


def view_of_cluster(seen: CycleResult, config: Path | None, overrides: list[str] | None) -> View:
    """Return a view that also has the cluster, as ``read_cluster`` has read it."""
    from qlop.model.status.checked import without_open_reports

    files, status = view_of_files(config, overrides), without_open_reports(seen.status)
    return replace(files, now=status.at, status=status, inputs=seen.inputs, plan=seen.plan)


def ask[**Values](
    route: Callable[Concatenate[View, Values], Answer | LateAnswer],
    view: View,
    /,
    *values: Values.args,
    **named: Values.kwargs,
) -> DaemonReply:
    """Return what a daemon with this view would reply.

    Raises:
        typer.BadParameter: if the route refuses a value.
        CommandError: if it has no answer for another reason.
    """
    try:
        document, lines = route(view, *values, **named)
        return DaemonReply(document=made(document), lines=tuple(made(lines)))
    except NoAnswerError as error:
        if error.code == 400:
            raise typer.BadParameter(error.message) from None
        raise CommandError(error.message, error.remedy) from None


def _read[T](
    read: Callable[[orderbook.SqliteOrderBook], T],
    config: Path | None,
    overrides: list[str] | None,
) -> T:
    """Read the orders, or end the command.

    A route may go on after a ``PortError``, because the daemon's status reports it. Here nothing
    else would.
    """
    file = options.orders_of(config, overrides)
    with contextlib.closing(orderbook.SqliteOrderBook(file)) as book:
        try:
            return read(book)
        except PortError as error:
            raise CommandError(str(error)) from error
