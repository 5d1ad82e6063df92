"""``qlop report COMMIT``: what a commit has changed, and how long guests were down."""

import re
import time
from datetime import timedelta
from typing import Annotated

import typer

from qlop.cli.support import daemon_client, options, terminal
from qlop.cli.support.daemon_client import DaemonReply, Refusal
from qlop.cli.support.terminal import CommandError
from qlop.model import units
from qlop.render.formats.json_value import Document

POLL_S = 2.0


def _parse_wait(text: str) -> timedelta:
    try:
        return units.parse_span(text)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from error


Commit = Annotated[str, typer.Argument(help="The id of the commit, or its first digits.")]
Wait = Annotated[
    timedelta | None,
    typer.Option(
        "--wait",
        metavar="DURATION",
        parser=_parse_wait,
        help="Wait until all changes are complete, but not longer than this (30m).",
        show_default=False,
    ),
]


def report(
    commit: Commit,
    *,
    wait: Wait = None,
    markdown: options.Markdown = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show what a commit has changed: measured downtime, results, and what is not complete.

    Exit codes: 0 complete, 3 not complete, 1 error.
    """
    if re.fullmatch(r"[0-9a-fA-F]+", commit) is None:
        raise CommandError(
            f"{commit!r} is not the id of a commit.", "In a clone, `git rev-parse HEAD` prints it."
        )
    socket = options.socket_of(config, overrides)
    deadline = time.monotonic() + (wait.total_seconds() if wait is not None else 0)
    while True:
        reply = daemon_client.ask(socket, "commits", commit)
        is_complete = (
            isinstance(reply, DaemonReply) and _document(reply).get("done_at") is not None
        )
        if is_complete or time.monotonic() >= deadline:
            break
        time.sleep(POLL_S)
    if reply is None:
        raise CommandError("no daemon is running", "start it: systemctl start qlop")
    if isinstance(reply, Refusal):
        raise CommandError(reply.message)
    document = _document(reply)
    text = document.pop("markdown", "")
    if as_json:
        terminal.show_json(document)
    elif markdown:
        terminal.show_text(str(text))
    else:
        terminal.show(reply.lines)
    return options.CONVERGED if is_complete else options.HELD


def _document(reply: DaemonReply) -> Document:
    return reply.document if isinstance(reply.document, dict) else {}
