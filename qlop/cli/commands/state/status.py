"""``qlop status``: the state of the cluster and of every guest."""

import contextlib
import time
from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Annotated
from zoneinfo import ZoneInfo

import typer
from rich.text import Text

from qlop.cli import arguments, options
from qlop.cli.client import daemon_client, find_daemon
from qlop.cli.client.chosen_commit import CHOSEN_COMMIT
from qlop.cli.client.daemon_client import Daemon, DaemonReply, Refusal
from qlop.cli.printing import terminal
from qlop.cli.printing.site_zone import SITE_ZONE
from qlop.model.text.line import Line, Span, Tone, line
from qlop.model.times.local_time import parse_since

Unmanaged = Annotated[
    bool, typer.Option("--unmanaged", help="Only list unmanaged guests, with the reason.")
]
Whole = Annotated[
    bool,
    typer.Option(
        "--all", help="Shorten no list, and add the tables of guests, nodes, orders and risks."
    ),
]
Since = Annotated[
    str | None,
    typer.Option(
        "--since",
        metavar="TIME",
        help="Show what qlop has done since this time, by default in the last 24 hours: friday,"
        f" yesterday, 3d, 08:00, or {arguments.HELP}",
    ),
]
Watch = Annotated[
    bool, typer.Option("--watch", help="Show the daemon's status every two seconds, until Ctrl-C.")
]


def status(
    *,
    is_whole: Whole = False,
    since: Since = None,
    unmanaged: Unmanaged = False,
    watch: Watch = False,
    fresh: options.Fresh = False,
    remote: find_daemon.Remote,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show what is down, what needs you, what waits, and what qlop has done.

    The part SAFE? names the guests that have no backup, and the guests that stay down if a node
    fails. This includes guests that qlop does not manage. For this part, you need no manifests, and
    a token that only reads is enough.

    If the daemon is running, the status comes from the daemon. Otherwise the command reads the
    cluster. The exit code is 1 if a bug hides a part of the status, or has ended each cycle of the
    daemon.
    """
    if since is not None and not since.strip("./ "):
        raise typer.BadParameter("--since needs a time, such as friday or 3d")
    daemon = find_daemon.find(remote, config, overrides, fresh=fresh)
    if watch:
        if unmanaged or fresh or as_json:
            raise typer.BadParameter("--watch can't be used with --unmanaged, --fresh or --json")
        with contextlib.suppress(KeyboardInterrupt):
            watch_status(lambda: _ask(daemon, since, is_whole=is_whole))
        return 0
    reply, code = None, 0
    if not fresh:
        reply = _ask(daemon, since, is_whole=is_whole)
    if reply is None:
        reply, code = _status_now(config, overrides, since, is_whole=is_whole, as_json=as_json)
        if not (fresh or as_json):
            terminal.show_note("no daemon answers, so the cluster was read now")
    if since is not None and SITE_ZONE.name() == "UTC":
        with contextlib.suppress(ValueError):  # The answer has the error.
            begin = parse_since(since, ZoneInfo("UTC"), datetime.now(UTC))
            terminal.note_typed_time("--since", begin)
    if _is_failure(reply):
        code = options.ERROR
    daemon_client.show(_unmanaged_part(reply) if unmanaged else reply, as_json=as_json)
    return code


def _is_failure(reply: DaemonReply | Refusal) -> bool:
    """Return whether a bug hides a part, or has prevented each plan since the daemon's start."""
    has_value = partial(daemon_client.has_value, reply)
    return has_value("not_shown") or (has_value("lacks_plan") and not has_value("reconciled_at"))


def _ask(daemon: Daemon, since: str | None, *, is_whole: bool) -> DaemonReply | Refusal | None:
    path = ("status", "all") if is_whole else ("status",)
    reply = daemon_client.ask(
        daemon, *path, *(() if since is None else ("since", since)), may_lack_parts=True
    )
    if since is None or not isinstance(reply, Refusal):
        return reply
    if reply.status == 400:
        raise typer.BadParameter(reply.message)
    if reply.status == 404:
        return Refusal(
            message="The daemon is older than this command, and does not know --since. Run"
            " `systemctl restart qlop`, or use `qlop history`."
        )
    return reply


def _status_now(
    config: Path | None,
    overrides: list[str] | None,
    since: str | None,
    *,
    is_whole: bool,
    as_json: bool,
) -> tuple[DaemonReply, int]:
    """Read the cluster, and return its status and the exit code."""
    from qlop.cli.own_reads import read_cluster, without_daemon
    from qlop.daemon.web import status_query
    from qlop.model.guest.health import Condition
    from qlop.prediction.preview import problem_of

    result = read_cluster.read_status(
        options.settings_of(config, overrides), with_snapshots=is_whole or as_json
    )
    if any(health.condition is Condition.UNKNOWN for health in result.status.healths):
        terminal.show_note("this command does not wait for health checks; the daemon runs them")
    view = without_daemon.view_of_cluster(result, config, overrides)
    reply = without_daemon.ask(status_query.briefing, view, since, is_whole=is_whole)
    has_old_commit = bool(CHOSEN_COMMIT.notes)
    return reply, options.ERROR if has_old_commit or problem_of(result) else 0


def _unmanaged_part(reply: DaemonReply | Refusal) -> DaemonReply | Refusal:
    """Return the unmanaged guests of a status."""
    if isinstance(reply, Refusal) or not isinstance(reply.document, dict):
        return reply
    from qlop.reporting.render.status.status import parse_unmanaged, unmanaged_lines

    found = reply.document.get("unmanaged", [])
    lines = unmanaged_lines(parse_unmanaged(found))
    return DaemonReply(document=found, lines=tuple(lines or [line("No unmanaged guests.")]))


# Show the daemon's status continuously, for ``qlop status --watch``.

PAUSE_S = 2.0
NO_DAEMON = "No daemon answers. Run `systemctl status qlop`. Guests keep running without qlop."

Ask = Callable[[], DaemonReply | Refusal | None]


def watch_status(ask: Ask) -> None:
    """Show each status until Ctrl-C. A terminal has only the newest one, a pipe gets all."""
    console = terminal.console()
    if not console.is_terminal:
        for lines in _statuses(ask):
            terminal.write(console, [*lines, line()])
    with console.screen() as screen:
        for lines in _statuses(ask):
            height = max(1, console.height - 1)
            text = Text("\n").join(map(terminal.colored, lines[: height + 1]))
            rows = [*text.wrap(console, console.width)]
            more = "`qlop status` shows more lines. " if len(rows) > height else ""
            if more:  # The last line has the time, which shows that the status is current.
                rows[height - 1] = terminal.colored(lines[-1]).wrap(console, console.width)[0]
            screen.update(*rows[:height], Text(f"{more}Press Ctrl-C to end.", "dim"))


def _statuses(ask: Ask) -> Iterator[Sequence[Line]]:
    """Yield the status again and again. Without an answer, yield why, and no old data."""
    while True:
        reply = ask()
        if isinstance(reply, DaemonReply):
            yield reply.lines
        else:
            yield [line(Span(reply.message if reply is not None else NO_DAEMON, Tone.BAD))]
        time.sleep(PAUSE_S)
