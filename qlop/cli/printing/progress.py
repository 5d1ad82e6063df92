"""Show progress: bars on a terminal, a line per event elsewhere."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Self

from rich.console import Console
from rich.progress import BarColumn, TaskID, TextColumn, TimeElapsedColumn
from rich.progress import Progress as RichProgress

from qlop.cli.printing import terminal
from qlop.model.status.cycle_result import CycleResult
from qlop.model.status.event import Event
from qlop.model.text.line import Span, Tone, line
from qlop.model.times.local_time import utc_clock_text
from qlop.model.units import rounded_size
from qlop.reporting.render.event import event_line

LINE_EVERY_S = 10.0


def _bars(count: str, console: Console, *, disable: bool = False) -> RichProgress:
    """Return progress bars with the text ``count`` after each. They disappear at the end."""
    return RichProgress(
        TextColumn("{task.description}"),
        BarColumn(bar_width=30),
        TextColumn(count),
        TimeElapsedColumn(),
        console=console,
        transient=True,
        disable=disable or not console.is_terminal,
    )


@contextmanager
def count_bar(title: str, total: int, console: Console) -> Iterator[Callable[[int], None]]:
    """Show a bar while the context lasts. Yield a function that sets how many are done."""
    bars = _bars("{task.completed}/{task.total}", console)
    bar = bars.add_task(title, total=total)
    with bars:
        yield lambda done: bars.update(bar, completed=done)


@contextmanager
def byte_bar(total: int | None, console: Console) -> Iterator[Callable[[int], None]]:
    """Show a bar for a download. Yield a function that adds received bytes.

    Without a terminal, write a line from time to time.
    """
    bars, done, shown_at = _bars("{task.fields[done]}", console), 0, time.monotonic()
    bar = bars.add_task("fetching", total=total, done="")

    def add(count: int) -> None:
        nonlocal done, shown_at
        done += count
        text = rounded_size(done) + (f" of {rounded_size(total)}" if total else "")
        bars.update(bar, completed=done, done=text)
        if not console.is_terminal and time.monotonic() - shown_at >= LINE_EVERY_S:
            shown_at = time.monotonic()
            terminal.write(console, [line(f"fetching: {text}")])

    with bars:
        yield add


@contextmanager
def step_bar(console: Console) -> Iterator[Callable[[str], None]]:
    """Show a bar with the running time. Yield a function that writes a line for a new step."""
    bars, last = _bars("", console), ""
    bars.add_task("waiting (Ctrl-C ends only the waiting)", total=None)

    def show(step: str) -> None:
        nonlocal last
        if step != last:
            terminal.write(
                console, [line(Span(f"{utc_clock_text(datetime.now(UTC))}  ", Tone.DIM), step)]
            )
        last = step

    with bars:
        yield show


class Progress:
    """Progress of ``apply``: one bar for all guests, and one for each running action.

    PVE does not report how much of a task is done. So the bar of an action only shows its running
    time. The text of a download has its percentage.
    """

    def __init__(self, *, quiet: bool, console: Console | None = None) -> None:
        """Write to ``console`` (by default standard error), or nothing at all if ``quiet``."""
        self._quiet = quiet
        self._console = console or terminal.error_console()
        self._bars = _bars("{task.fields[done]}", self._console, disable=quiet)
        self._total = self._bars.add_task("guests match", total=None, done="")
        self._actions: dict[str, TaskID] = {}

    def __enter__(self) -> Self:
        self._bars.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._bars.stop()

    def event(self, event: Event) -> None:
        """Write a line for an event."""
        if not self._quiet:
            terminal.write(self._console, [event_line(event)])

    def cycle(self, result: CycleResult) -> None:
        """Update the bars after a cycle."""
        status = result.status
        total = status.wanted
        done = f"{status.ready}/{total}"
        self._bars.update(self._total, completed=status.ready, total=total or None, done=done)
        running = {
            subject.inflight.intended.summary
            for subject in status.everything
            if subject.inflight is not None
        }
        for summary in running - self._actions.keys():
            self._actions[summary] = self._bars.add_task(f"  {summary}", total=None, done="")
        for summary in self._actions.keys() - running:
            self._bars.remove_task(self._actions.pop(summary))
        self._bars.refresh()
