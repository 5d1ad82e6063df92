"""Let the daemon load the newest manifests, for a command that follows a push or an edit."""

from http import HTTPStatus
from pathlib import Path
from typing import Final

from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply, Refusal
from qlop.cli.printing import terminal

TIMEOUT_S: Final = 35.0
"""The daemon has shorter limits of its own, and then says what was slow."""
LINES_MAX: Final = 10


def refresh(socket: Path) -> bool:
    """Let the daemon fetch from git or read its folder, and wait until it has planned with that.

    Return False if the daemon may have older manifests. The reason is then on standard error, and
    the command can go on. Without a daemon, commands read the newest manifests themselves.
    """
    match daemon_client.send(socket, {}, "refresh", timeout_s=TIMEOUT_S):
        case DaemonReply(lines=lines) if lines:
            terminal.show_on_stderr(lines[:LINES_MAX])
            terminal.show_note("The daemon goes on with the manifests that it had before.")
        case Refusal(status=HTTPStatus.NOT_FOUND | HTTPStatus.METHOD_NOT_ALLOWED):
            daemon_client.send(socket, {}, "trigger")
            terminal.show_note(
                "The daemon is older than this command, and may lack your last commit for a few"
                " more seconds."
            )
        case Refusal(message=message):
            terminal.show_note(f"The daemon may lack the newest manifests. {message}")
        case _:
            return True
    return False
