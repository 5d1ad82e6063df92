"""Show an event: its time, kind, subject and message."""

from collections.abc import Mapping

from qlop.model.event import Event, EventKind
from qlop.model.local_time import utc_clock_text
from qlop.render.plan import short
from qlop.text.json_value import Document, json_value
from qlop.text.line import Line, Span, Tone, line

_TONES: Mapping[EventKind, Tone] = {
    EventKind.REVISION_LOADED: Tone.GOOD,
    EventKind.REVISION_REFUSED: Tone.BAD,
    EventKind.ACTION_STARTED: Tone.CHANGE,
    EventKind.ACTION_PROGRESS: Tone.DIM,
    EventKind.ACTION_FINISHED: Tone.GOOD,
    EventKind.ACTION_FAILED: Tone.BAD,
    EventKind.SUBJECT_HELD: Tone.WARN,
    EventKind.SUBJECT_CONVERGED: Tone.GOOD,
    EventKind.DRIFT_SEEN: Tone.WARN,
    EventKind.GUEST_UNHEALTHY: Tone.BAD,
    EventKind.GUEST_HEALTHY: Tone.GOOD,
    EventKind.GUESTS_UNREACHABLE: Tone.BAD,
    EventKind.GUESTS_REACHABLE: Tone.GOOD,
    EventKind.NODE_LOST: Tone.BAD,
    EventKind.NODE_DRAINED: Tone.GOOD,
    EventKind.DRAIN_BLOCKED: Tone.WARN,
    EventKind.DRAIN_ENDED: Tone.GOOD,
    EventKind.NODE_BACK: Tone.GOOD,
    EventKind.GIT_FAILED: Tone.WARN,
    EventKind.GIT_WORKS: Tone.GOOD,
    EventKind.STALLED: Tone.BAD,
    EventKind.CLOCK_DIFFERS: Tone.WARN,
    EventKind.CLOCK_AGREES: Tone.GOOD,
    EventKind.RESUMED: Tone.GOOD,
    EventKind.ORDER_GIVEN: Tone.STRONG,
    EventKind.ORDER_ENDED: Tone.STRONG,
    EventKind.BREAK_GLASS: Tone.BAD,
    EventKind.APPROVAL_WANTED: Tone.WARN,
    EventKind.DUMP_VERIFIED: Tone.GOOD,
    EventKind.DUMP_FAILED: Tone.BAD,
    EventKind.DATABASE_RESTORED: Tone.STRONG,
    EventKind.BACKUP_PROBLEM: Tone.BAD,
    EventKind.BACKUP_GOOD: Tone.GOOD,
}


MESSAGE_LENGTH_MAX = 90
"""Longer messages about actions are shortened. Error messages are shown in full."""
_SHORTENED = frozenset({EventKind.ACTION_STARTED, EventKind.ACTION_FINISHED})


def tone_of(event: Event) -> Tone:
    """Return whether an event is good, bad or neither."""
    return _TONES[event.kind]


def event_line(event: Event) -> Line:
    """Return an event as one line: ``08:00:00 UTC  action-started  web-1  clone …``."""
    is_shortened = event.kind in _SHORTENED
    message = short(event.message, MESSAGE_LENGTH_MAX) if is_shortened else event.message
    return line(
        Span(f"{utc_clock_text(event.at)}  ", Tone.DIM),
        Span(f"{event.kind.value:<17}  ", tone_of(event)),
        Span(f"{event.subject}  ", Tone.STRONG),
        message,
    )


def event_document(event: Event) -> Document:
    """Return an event for JSON."""
    return {
        "at": json_value(event.at),
        "cycle": event.cycle,
        "kind": event.kind.value,
        "subject": event.subject,
        "message": event.message,
        "action": event.action,
    }
