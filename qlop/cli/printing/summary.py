"""End a command for several guests with one summary."""

from collections.abc import Iterator
from contextlib import contextmanager

from qlop.cli.printing import terminal
from qlop.cycle.command_rules.tally import Tally
from qlop.model.text.line import line


def show(tally: Tally, advice: str = "") -> None:
    """Write the summary to standard error, which keeps it out of JSON."""
    if text := f"{tally.summary()} {advice}".strip():
        terminal.show_on_stderr([line(text)])


@contextmanager
def at_end(tally: Tally) -> Iterator[None]:
    """Show the summary when the context ends, also after an error."""
    try:
        yield
    finally:
        show(tally)
