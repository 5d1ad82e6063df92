"""Write lines to the terminal: in color on a terminal, as plain text elsewhere.

Lines get their times in the time zone of the site. JSON and ``show_text`` stay unchanged.
"""

import json
import signal
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import datetime
from typing import TYPE_CHECKING, TextIO

from qlop.cli.printing import output
from qlop.cli.printing.site_zone import SITE_ZONE
from qlop.model.messages.command_error import CommandError as CommandError  # noqa: PLC0414 - commands import it from here
from qlop.model.text.ansi import ansi
from qlop.model.text.json_value import Plain
from qlop.model.text.line import Line, Span, Tone, line, plain
from qlop.model.times.local_time import local_text, utc_text
from qlop.reporting import tty

if TYPE_CHECKING:  # rich is slow to import, and only progress bars and live views need it.
    from rich.console import Console
    from rich.text import Text


def console() -> Console:
    """Return standard output."""
    from rich.console import Console

    return Console(highlight=False, soft_wrap=True)


def error_console() -> Console:
    """Return standard error."""
    from rich.console import Console

    return Console(stderr=True, highlight=False, soft_wrap=True)


def colored(shown: Line) -> Text:
    """Return a line in the colors of the terminal."""
    from rich.text import Text

    return Text.from_ansi(ansi([_in_site_zone(shown)]).removesuffix("\n"))


def _in_site_zone(shown: Line) -> Line:
    return tuple(Span(SITE_ZONE.shown(span.text), span.tone) for span in shown)


def _write_lines(stream: TextIO, lines: Iterable[Line]) -> None:
    text_of = ansi if output.is_colored(stream) else plain
    output.write(stream, output.fitted(stream, text_of(map(_in_site_zone, lines))))


def show(lines: Iterable[Line]) -> None:
    """Write lines to standard output."""
    _write_lines(sys.stdout, lines)


def say(*parts: str | Span) -> None:
    """Write one line to standard output."""
    show([line(*parts)])


def show_on_stderr(lines: Iterable[Line]) -> None:
    """Write lines to standard error: everything that is not the result of the command."""
    _write_lines(sys.stderr, lines)


def note_typed_time(option: str, at: datetime) -> None:
    """Show a typed time in both zones, as soon as the site is known to lack the zone of its nodes."""
    SITE_ZONE.name()  # The daemon tells both zones in one answer.
    SITE_ZONE.typed.append((option, at))
    show_typed_times()


def show_typed_times() -> None:
    """Show the times that ``note_typed_time`` has kept."""
    while SITE_ZONE.of_nodes and SITE_ZONE.typed:
        option, at = SITE_ZONE.typed.pop(0)
        show_note(
            f"{option} is {utc_text(at)}, which is {local_text(at, SITE_ZONE.of_nodes)} on the"
            " nodes. The Cluster document has no policy.timezone."
        )


def show_note(text: str) -> None:
    """Write information beside the result of the command to standard error."""
    show_on_stderr([line(Span(text, Tone.DIM))])


def write(to: Console, lines: Iterable[Line]) -> None:
    """Write lines to a console, without white space at their ends."""
    from rich.text import Text

    for shown in lines:
        text = output.fitted(to.file, ansi([_in_site_zone(shown)]).removesuffix("\n"))
        to.print(Text.from_ansi(text), soft_wrap=True)


def show_json(document: Plain) -> None:
    """Write one JSON value to standard output."""
    show_text(json.dumps(document, indent=2, ensure_ascii=False) + "\n")


def show_text(text: str) -> None:
    """Write text to standard output as it is, for example Markdown."""
    output.write(sys.stdout, text)


def tally(matching: int, wanted: int) -> str:
    """Return the last line of ``apply`` and ``demo``."""
    return f"{matching}/{wanted} guests match their manifests"


def show_error(message: str, remedy: str = "") -> None:
    """Write an error to standard error, and below it what a person can do."""
    remedy_lines = [line(f"  {text}") for text in remedy.splitlines()]
    show_on_stderr([line(Span("error: ", Tone.BAD), message), *remedy_lines])


@contextmanager
def immediate_interrupt() -> Iterator[None]:
    """Let Ctrl-C end a call that blocks. Inside ``asyncio.run``, it would wait for that call."""
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, handler)


def is_confirmed(word: str, question: str, *, flag: str) -> bool:
    """Ask a person to type ``word``, and return whether they did. Scripts use ``flag`` instead."""
    return chosen_word([word], question, flag=flag) is not None


def chosen_word(words: list[str], question: str, *, flag: str) -> str | None:
    """Ask a person to type one of ``words``, and return it. None for any other answer."""
    import typer

    if not tty.can_ask():
        show_error("No terminal for the question.", f"in a script, add {flag}")
        return None
    question = output.fitted(sys.stderr, SITE_ZONE.shown(question))
    typed: str = typer.prompt(question, default="", show_default=False, err=True)
    if typed not in {*words, "", "n", "no"}:
        show_note(f"Not confirmed: the answer must be `{'` or `'.join(words)}`.")
    return typed if typed in words else None
