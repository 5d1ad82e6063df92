"""``qlop notify test``: send a test message."""

import asyncio

import typer

from qlop.cli import options
from qlop.cli.printing.notify_check import send_test_message
from qlop.cli.printing.terminal import CommandError
from qlop.reporting.notify import destination


def application() -> typer.Typer:
    """Return ``qlop notify`` with its subcommands."""
    app = typer.Typer(help="Check the notifications.", no_args_is_help=True)
    app.command("test")(send_test)
    return app


def send_test(*, config: options.Config = None, overrides: options.Overrides = None) -> int:
    """Send a test message to each destination, and show the result."""
    found = destination.destinations(options.settings_of(config, overrides).notify)
    if not found:
        remedy = (
            "write one URL on each line of /etc/qlop/notify-urls: docs/monitoring.md#notifications"
        )
        raise CommandError("no destination for notifications is set", remedy)
    return 0 if asyncio.run(send_test_message(found)) else options.ERROR
