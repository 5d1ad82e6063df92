"""Describe the changes that wait for a time: their window, their order, and what does not fit."""

from collections.abc import Iterable, Iterator
from datetime import datetime

from qlop.model.messages.text import first_names
from qlop.model.plan.nights import ScheduledChange
from qlop.model.plan.plan import TrippedFuse
from qlop.model.times.local_time import utc_text
from qlop.model.times.windows import Opening

NAMES_MAX = 30
"""JSON has all names."""


def schedule_texts(changes: Iterable[ScheduledChange]) -> Iterator[str]:
    """Yield the text of each opening. Those that begin together share their turns, and one text."""
    by_begin: dict[datetime, list[ScheduledChange]] = {}
    for change in changes:
        by_begin.setdefault(change.opening.since, []).append(change)
    for group in by_begin.values():
        windows = dict.fromkeys(change.opening for change in group if change.opening.name)
        turns = [change for change in group if change.back_at]
        if not windows and len(turns) < 2 and all(change.fits for change in turns):
            continue  # The hold of the guest has the time.
        parts = [f"{span_text(opening)}." for opening in windows or [group[0].opening]]
        if fitting := [change for change in turns if change.fits]:
            back_at = max(change.back_at or change.opening.since for change in fitting)
            lead = "Interrupted in this order" if len(fitting) > 1 else "Interrupted"
            parts.append(f"{lead}: {_names(fitting)}. Probably done at {utc_text(back_at)}.")
        if late := [change for change in turns if not change.fits]:
            parts.append(f"Probably no time is left for {_names(late)}.")
            parts.append("qlop may have to ask again for the rest.")
        if quiet := [change for change in group if not (change.back_at or change.held)]:
            parts.append(f"Changed without an interruption: {_names(quiet)}.")
        if held := [change for change in group if change.held and not change.back_at]:
            parts.append(f"Held: {_names(held)}.")
        yield " ".join(parts)


def span_text(opening: Opening) -> str:
    """Return the name and the times of an opening."""
    if not opening.name:
        return f"From {utc_text(opening.since)}"
    return f"Window {opening.name}, {utc_text(opening.since)} to {utc_text(opening.until)}"


def fuse_text(fuse: TrippedFuse) -> str:
    """Return what a fuse holds. Its command follows."""
    if fuse.not_back:
        return f"{fuse.message} To go on:"
    if fuse.opening is None:
        return f"{fuse.message} Nothing is changed until:"
    return f"{span_text(fuse.opening)}: {fuse.message} To allow these changes at that time:"


def _names(changes: Iterable[ScheduledChange]) -> str:
    return first_names([change.guest for change in changes], NAMES_MAX)
