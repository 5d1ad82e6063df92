"""Follow the guests that have work in a window, and sum up that work when the window has closed."""

from collections import defaultdict
from collections.abc import Collection
from datetime import datetime, timedelta

from qlop.model.history.downtime import interruptions
from qlop.model.history.selection import Records, Selection
from qlop.model.hold_table import HOLDS, Others
from qlop.model.messages.text import first_names
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.needs import Need, need_of
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.status.window_work import WindowResult, WindowWork
from qlop.model.text.duration import duration_text
from qlop.model.times.local_time import utc_text
from qlop.model.times.windows import Span
from qlop.model.verdict import held_in

_PATIENCE = timedelta(minutes=10)
"""How long after the window the message waits for a guest that is not back yet."""
_NAMES_MAX = 15


def followed(before: WindowWork, status: Status, read: Records) -> WindowWork:
    """Return the work after a cycle."""
    spans = {}
    for guest in status.subjects:
        if span := _opening(guest, before.guests.get(guest.name), status):
            spans[guest.name] = span
    unchanged = WindowWork(guests=spans, last=before.last)
    closed = {name: span for name, span in spans.items() if span[1] <= status.at}
    if not closed:
        return unchanged
    guests = [guest for guest in status.subjects if guest.name in closed]
    opened_at = min(start for start, _ in closed.values())
    closed_at = max(end for _, end in closed.values())

    # One message tells of the changes, and of a round of patching that was open with them.
    round_at = _open_round(status, closed_at + status.cluster_ahead)
    if round_at and status.patching and status.patching.ended_at is None:
        return unchanged
    is_busy = any(guest.inflight or guest.awaits_health for guest in guests)
    if is_busy and not round_at and status.at < closed_at + _PATIENCE:
        return unchanged
    counts, lines = _summary(guests, opened_at, status, read)
    result = WindowResult(
        opened_at=opened_at, ended_at=status.at, counts=counts, lines=lines, round_at=round_at
    )
    coming = {name: span for name, span in spans.items() if name not in closed}
    return WindowWork(guests=coming, last=result if lines else before.last)


def _opening(guest: SubjectStatus, known: Span | None, status: Status) -> Span | None:
    """Return the window or the approved time in which a guest has work, None if there is none."""
    if known and known[0] <= status.at:
        return known
    held = held_in(guest.verdict)
    is_hidden = held is not None and HOLDS[held.reason].others is Others.HIDDEN
    change = status.nights.of(guest.name)
    if change and (change.opening.name or not is_hidden):  # The end of a suspension is no window.
        return change.opening.since, change.opening.until
    return known if is_hidden else None


def _open_round(status: Status, at: datetime) -> datetime | None:
    """Return the opening of the round of patching that had no result yet at this time."""
    patching = status.patching
    if patching and patching.opened_at and patching.opened_at < at <= (patching.ended_at or at):
        return patching.opened_at
    return None


def _summary(
    guests: Collection[SubjectStatus], since: datetime, status: Status, read: Records
) -> tuple[str, tuple[str, ...]]:
    """Return the counts, and a line for all guests with the same result and reason."""
    down = {record.name for record in GuestRecords(status).unusual if record.outage}
    facts = _facts(since, status, read, down)
    rows = {word: defaultdict[str, list[str]](list) for word in ("down", "left", "done")}
    for guest in guests:
        told = ", ".join(dict.fromkeys(facts[guest.name]))
        text = f"{guest.name} ({told})" if told else guest.name
        if guest.name in down:
            rows["down"][""].append(text)
        elif reason := _why_left(guest, status):
            rows["left"][reason].append(text)
        elif told:
            rows["done"][""].append(text)
    counts = []
    lines = []
    for word, by_reason in rows.items():
        if by_reason:
            counts.append(f"{sum(map(len, by_reason.values()))} {word}")
        for reason, texts in by_reason.items():
            names = first_names(texts, _NAMES_MAX)
            lines.append(f"{word.capitalize()}: {names}. {reason}".strip())
    return ", ".join(counts), tuple(lines)


def _facts(
    since: datetime, status: Status, read: Records, down: Collection[str]
) -> defaultdict[str, list[str]]:
    """Return what qlop has done to each guest, and its downtime unless it is still ``down``."""
    facts = defaultdict[str, list[str]](list)
    for deed in status.deeds or ():
        if deed.at >= since:
            facts[deed.subject].append(deed.what)
    downtimes = defaultdict[str, timedelta](timedelta)
    for interruption in interruptions(read(Selection(since=since))):
        if interruption.began_at >= since and interruption.guest not in down:
            downtimes[interruption.guest] += interruption.duration
    for name, downtime in downtimes.items():
        facts[name].append(f"down for {duration_text(downtime)}")
    return facts


def _why_left(guest: SubjectStatus, status: Status) -> str:
    change = status.nights.of(guest.name)
    if change and change.held is None:
        return f"qlop goes on at {utc_text(change.opening.since)}."
    held = change.held if change else held_in(guest.verdict)
    return held.message if held and need_of(held) is not Need.INFO else ""
