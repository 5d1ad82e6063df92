"""Show the daemon's status continuously, for ``qlop status --watch``."""

import time
from collections.abc import Callable, Iterator, Sequence

from rich.text import Text

from qlop.cli.support import terminal
from qlop.cli.support.daemon_client import DaemonReply, Refusal
from qlop.text.line import Line, Span, Tone, line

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
