"""Follow the guests that have work in a window, and sum up that work when the window has closed."""

from collections import defaultdict
from collections.abc import Collection
from datetime import datetime, timedelta

from qlop.model.action.action_id import action_name
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import Desired
from qlop.model.guest.impact import Impact
from qlop.model.history.downtime import interruptions
from qlop.model.history.selection import Records, Selection
from qlop.model.hold_table import HOLDS, Others
from qlop.model.messages.text import first_names
from qlop.model.orders.orders import Approve
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.needs import Need, need_of
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.status.window_work import WindowResult, WindowWork
from qlop.model.text.duration import duration_text
from qlop.model.times.local_time import utc_text
from qlop.model.times.windows import Span, is_open, next_change
from qlop.model.verdict import Hold, held_in, parts_of

_PATIENCE = timedelta(minutes=10)
"""How long after the window the message waits for a guest that is not back yet."""
_NAMES_MAX = 15


def followed(before: WindowWork, status: Status, desired: Desired, read: Records) -> WindowWork:
    """Return the work after a cycle."""
    spans = {}
    for guest in status.subjects:
        if span := _opening(guest, before.guests.get(guest.name), status, desired):
            spans[guest.name] = span
    closed = {name: span for name, span in spans.items() if span[1] <= status.at}
    if not closed:
        return WindowWork(guests=spans, last=before.last)
    guests = [guest for guest in status.subjects if guest.name in closed]
    opened_at = min(start for start, _ in closed.values())
    closed_at = max(end for _, end in closed.values())

    # One message tells of the changes and of a round of patching that was open with them.
    patching, round_at = status.patching, None
    is_due = status.at >= closed_at + _PATIENCE or not any(map(_is_busy, guests))
    by_cluster = closed_at + status.cluster_ahead
    if patching and patching.opened_at and patching.opened_at < by_cluster:
        if patching.ended_at is None:
            is_due = False
        elif patching.ended_at >= by_cluster:
            is_due, round_at = True, patching.opened_at
    if not is_due:
        return WindowWork(guests=spans, last=before.last)
    counts, lines = _summary(guests, opened_at, status, read)
    result = WindowResult(
        opened_at=opened_at, ended_at=status.at, counts=counts, lines=lines, round_at=round_at
    )
    coming = {name: span for name, span in spans.items() if name not in closed}
    return WindowWork(guests=coming, last=result if lines else before.last)


def _opening(
    guest: SubjectStatus, known: Span | None, status: Status, desired: Desired
) -> Span | None:
    """Return the window or the approved time in which a guest has work, None if there is none."""
    held, want = held_in(guest.verdict), desired.guests.get(guest.name)
    is_hidden = held is not None and HOLDS[held.reason].others is Others.HIDDEN
    if known is not None and (known[0] <= status.at or is_hidden):
        return known
    if want is None:
        return None
    opens_at = _awaited_time(guest)
    if opens_at is None:
        # A commit that comes while the window is open does not wait for it.
        has_commit = any(guest.service in active.unfinished for active in status.open_commits)
        is_working = has_commit and (held is None or need_of(held) is Need.WAITS)
        if not is_working or ChangeMode.WINDOW not in map(want.change_policy.of_impact, Impact):
            return None
        opens_at = status.at
    for order in status.orders:
        if isinstance(order, Approve) and order.scheduled_at == opens_at and order.until:
            if action_name(order.action).subject == guest.name:
                return opens_at, order.until
    when = want.windows, desired.cluster.policy.blackouts, opens_at + status.cluster_ahead
    closes_at = next_change(*when) if is_open(*when) else None
    return (opens_at, closes_at - status.cluster_ahead) if closes_at else None


def _awaited_time(guest: SubjectStatus) -> datetime | None:
    held = held_in(guest.verdict)
    parts = parts_of(held) if held is not None else ()
    return next((part.until for part in parts if part.reason is Hold.WINDOW), None)


def _is_busy(guest: SubjectStatus) -> bool:
    return guest.inflight is not None or guest.awaits_health


def _summary(
    guests: Collection[SubjectStatus], since: datetime, status: Status, read: Records
) -> tuple[str, tuple[str, ...]]:
    """Return the counts, and a line for all guests with the same result and reason."""
    facts = defaultdict[str, list[str]](list)
    for deed in status.deeds or ():
        if deed.at >= since:
            facts[deed.subject].append(deed.what)
    downtimes = defaultdict[str, timedelta](timedelta)
    for interruption in interruptions(read(Selection(since=since))):
        if interruption.began_at >= since:
            downtimes[interruption.guest] += interruption.duration
    down = {record.name for record in GuestRecords(status).unusual if record.outage}
    rows: dict[str, dict[str, list[str]]] = {"down": {}, "left": {}, "done": {}}
    for guest in guests:
        held, told = held_in(guest.verdict), [*dict.fromkeys(facts[guest.name])]
        if downtime := downtimes[guest.name]:
            told.append(f"down for {duration_text(downtime)}")
        if guest.name in down:
            word, reason = "down", ""
        elif at := _awaited_time(guest):
            word, reason = "left", f"qlop goes on at {utc_text(at)}."
        elif held is not None and need_of(held) is not Need.INFO:
            word, reason = "left", held.message
        elif told:
            word, reason = "done", ""
        else:
            continue
        text = f"{guest.name} ({', '.join(told)})" if told else guest.name
        rows[word].setdefault(reason, []).append(text)
    counts, lines = [], []
    for word, by_reason in rows.items():
        if by_reason:
            counts.append(f"{sum(map(len, by_reason.values()))} {word}")
        for reason, texts in by_reason.items():
            lines.append(
                f"{word.capitalize()}: {first_names(texts, _NAMES_MAX)}. {reason}".strip()
            )
    return ", ".join(counts), tuple(lines)
