"""``qlop notify test``: send a test message."""

import asyncio
import socket

import typer

from qlop.cli import options, terminal
from qlop.cli.terminal import CommandError
from qlop.notify import destination
from qlop.notify.message import Message
from qlop.text.line import Span, Tone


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
    body = f"This is a test of qlop on {socket.gethostname()}. No action needed."
    message, code = Message(title="[qlop] Test message", body=body, kind="info"), 0
    for one in found:
        if failure := asyncio.run(destination.send(one, message)):
            terminal.say(Span("Not sent", Tone.BAD), f" to {one.name}: {failure}")
            code = options.ERROR
        else:
            terminal.say(Span("Sent", Tone.GOOD), f" to {one.name}")
    return code
