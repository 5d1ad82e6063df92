"""Start a dump or a restore in the daemon, and wait for the result."""

from collections.abc import Mapping
from pathlib import Path
from typing import Final
from zoneinfo import ZoneInfo

from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply, Refusal
from qlop.cli.client.daemon_poll import DaemonPoll
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.features.dumps.run import requests
from qlop.model.features.dumps import DumpRequest
from qlop.model.text.json_value import Plain, documents_in, texts_in
from qlop.model.text.line import Span, Tone, line

_INTERRUPTED: Final = "A dump or its restore does not continue after a restart of the daemon, and may be incomplete. Run this command again."
NO_DAEMON: Final = "No daemon is running. Dumps need the daemon."
NO_DAEMON_REMEDY: Final = "Start it with `systemctl start qlop`. docs/emergencies/only-a-dump.md shows how to restore a dump without qlop"


def do(request: DumpRequest, socket: Path) -> str:
    """Send ``request`` to the daemon, show its steps, and return its note after it has succeeded.

    Raises:
        CommandError: if it failed.
    """
    poll = DaemonPoll(socket, afterwards=_INTERRUPTED)
    answer = reply(daemon_client.send(socket, requests.document(request), "dumps"))
    number = str(answer.get("task"))
    shown = ""
    while True:
        task = reply(poll.ask("dump-tasks", number))
        if task.get("has_ended"):
            break
        if task.get("doing") != shown:
            shown = str(task.get("doing"))
            terminal.show_note(f"{shown} …")
        poll.pause()
    if task.get("problem"):
        raise CommandError(str(task["problem"]))
    return str(task.get("note") or "")


def reply(answer: DaemonReply | Refusal | None) -> Mapping[str, Plain]:
    """Return the document in the answer of a daemon.

    Raises:
        CommandError: if it refuses, or no daemon is running.
    """
    match answer:
        case DaemonReply(document=dict() as document):
            return document
        case Refusal(message=message):
            raise CommandError(message)
        case _:
            raise CommandError(NO_DAEMON, NO_DAEMON_REMEDY)


def listed(server: Mapping[str, Plain]) -> list[Mapping[str, Plain]] | str:
    """Return the dumps of a server, or why they are unknown. Unusable folders are named."""
    dumps, remarks = documents_in(server.get("dumps")), texts_in(server.get("remarks"))
    if server.get("unread") or (remarks and not dumps):
        return str(server.get("unread") or "; ".join(remarks))
    for remark in remarks:
        warn(f"A dump can't be used: {remark}.")
    return [*dumps]


def warn(text: str) -> None:
    """Show a warning."""
    terminal.show_on_stderr([line(Span(text, Tone.WARN))])


def dumps_of(name: str, socket: Path) -> tuple[list[Mapping[str, Plain]], ZoneInfo]:
    """Return the dumps called ``name``, oldest first, and the time zone of the site.

    Raises:
        CommandError: if there are none, or no daemon is running.
    """
    answer = daemon_client.ask(socket, "dumps", name)
    if isinstance(answer, DaemonReply) and isinstance(answer.document, list):
        server = next(iter(documents_in(answer.document)), {})
        found = listed(server)
        if isinstance(found, str):
            raise CommandError(f"The dumps of {name} can't be read: {found}")
        if not found:
            raise CommandError(f"There are no dumps of {name}.")
        return found, ZoneInfo(str(server["zone"]))
    reply(answer)
    raise CommandError("The daemon has another version.")
