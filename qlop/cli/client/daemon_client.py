"""Talk to a running daemon, over its Unix socket or over HTTPS.

The socket needs no token: only members of one group can connect, and the kernel tells the daemon
the user.
"""

import json
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

from qlop.cli.printing import terminal
from qlop.daemon.web import local_socket
from qlop.model.bugs import CYCLE, Part
from qlop.model.text import line
from qlop.model.text.json_value import Plain
from qlop.model.text.line import Line
from qlop.model.text.stops_all import STOPS_ALL
from qlop.model.value_class import value_class

if TYPE_CHECKING:
    from qlop.cli.client.remote_daemon import RemoteDaemon

type Daemon = Path | RemoteDaemon
"""The socket of the daemon on this machine, or the port of a daemon."""

TIMEOUT_S = 10.0
"""The daemon answers from memory. If it takes longer, it hangs."""


OK: Final = 200


@value_class
class DaemonReply:
    """The answer of a daemon, as JSON and as text."""

    document: Plain
    lines: tuple[Line, ...]


@value_class
class Refusal:
    """A daemon runs, but gives no valid answer. ``message`` says why."""

    message: str
    status: int | None = None
    """The HTTP status, if the daemon has answered with an error."""


NO_DAEMON: Final = Refusal(message="No daemon runs on this machine. Run `systemctl start qlop`.")


def ask(
    daemon: Daemon,
    *parts: str,
    timeout_s: float = TIMEOUT_S,
    may_lack_parts: bool = False,
    only: str = "",
) -> DaemonReply | Refusal | None:
    """Return the answer to ``GET /parts…``; None if no daemon runs.

    A bug may leave lists of a status empty. No command may decide by those, so that is a refusal.
    With ``only``, the daemon makes only the ``document`` or the ``lines``.
    """
    reply = _exchange(daemon, "GET", parts, b"", timeout_s, only=only)
    if has_value(reply, "not_shown") and not may_lack_parts:
        return Refusal(message="A bug in qlop hides a part of the status. Run `qlop doctor`.")
    return reply


def has_value(reply: DaemonReply | Refusal | None, key: str) -> bool:
    """Return whether the document of a reply has a key that is neither false nor empty."""
    document = reply.document if isinstance(reply, DaemonReply) else None
    return isinstance(document, dict) and bool(document.get(key))


def has_failed(part: Part, status: DaemonReply | Refusal | None) -> bool:
    """Return whether a status says that a part of the daemon fails with a bug."""
    match status:
        case DaemonReply(document={"not_checked": list() as names}):
            return part.name in names
        case _:
            return False


def require_plan(status: DaemonReply | Refusal | None) -> None:
    """Raise ``CommandError`` if a bug keeps a status from saying what waits."""
    if has_failed(CYCLE, status):
        raise terminal.CommandError(
            f"{STOPS_ALL}, so qlop does not know what waits. No order was given.",
            "`qlop status` says what to do.",
        )


def send(
    daemon: Daemon, document: Plain, *parts: str, timeout_s: float = TIMEOUT_S
) -> DaemonReply | Refusal | None:
    """Return the answer to ``POST /parts…`` with ``document``; None if no daemon runs."""
    return _exchange(daemon, "POST", parts, json.dumps(document).encode(), timeout_s)


def show(reply: DaemonReply | Refusal, *, as_json: bool) -> int:
    """Show the reply of a daemon, and return the exit code.

    Raises:
        CommandError: if the daemon refused to answer.
    """
    if isinstance(reply, Refusal):
        raise terminal.CommandError(reply.message)
    if as_json:
        terminal.show_json(reply.document)
    else:
        terminal.show(reply.lines)
    return 0


def _exchange(
    daemon: Daemon,
    method: str,
    parts: tuple[str, ...],
    body: bytes,
    timeout_s: float = TIMEOUT_S,
    *,
    only: str = "",
) -> DaemonReply | Refusal | None:
    target = "/" + "/".join(quote(part, safe="") for part in parts) + "?as=lines"
    if only:
        target += f"&only={only}"
    request = partial(local_socket.request, daemon) if isinstance(daemon, Path) else daemon.request
    limit_s = TIMEOUT_S
    try:
        if timeout_s > limit_s:  # Only a daemon that answers gets more time.
            request("GET /time-zone?as=text", b"", limit_s)
        limit_s = timeout_s
        status, content = request(f"{method} {target}", body, timeout_s)
    except FileNotFoundError, ConnectionRefusedError, NotADirectoryError:
        return None
    except PermissionError as error:
        return Refusal(message=_no_access(daemon, error))
    except TimeoutError:
        return Refusal(
            message=f"The daemon at {daemon} did not answer within {limit_s:.0f} s. Check"
            " it with `systemctl status qlop`"
        )
    except OSError as error:
        return Refusal(message=f"The answer of the daemon at {daemon} is incomplete: {error}")
    if status != OK:
        return Refusal(message=content.decode(errors="replace").strip(), status=status)
    try:
        reply = json.loads(content)
        return DaemonReply(document=reply["document"], lines=line.parse(reply["lines"]))
    except ValueError, TypeError, KeyError:
        return Refusal(
            message=f"The program that answers at {daemon} is not a daemon of this version of qlop"
        )


def _no_access(socket: Daemon, error: PermissionError) -> str:
    if error.filename is not None:  # ``local_socket.connect`` refuses this path, not the kernel.
        return f"{socket}: {error.strerror}"
    return (
        f"No access to {socket}: it is for root and for the group of qlop's"
        " operators. Use sudo, or join the group: `sudo usermod -aG qlop-admin"
        " USER`, then log in again"
    )
