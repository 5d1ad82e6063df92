"""Say before an order that it has to wait for a disk move or a migration."""

from collections.abc import Iterable

from qlop.cli.order_options import State
from qlop.cli.printing import terminal
from qlop.model.text.line import Span, Tone, line


def warn(state: State, guests: Iterable[str]) -> None:
    """Show the copy that runs for each of these guests, and how to end it."""
    texts = (f"{name}: {state.copying[name]}" for name in guests if name in state.copying)
    terminal.show_on_stderr([line(Span(text, Tone.WARN)) for text in texts])
