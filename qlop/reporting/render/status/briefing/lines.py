"""Show a briefing in a terminal. A calm one fits on one screen."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from qlop.model.messages.labels import NO_LABELS, Labels
from qlop.model.messages.text import names_text, short
from qlop.model.text.line import Line, Span, Tone, in_zone, line
from qlop.model.text.wrap import WIDTH, wrapped
from qlop.model.times.local_time import utc_text
from qlop.reporting.problems import accepted
from qlop.reporting.render.plan import MESSAGE_LENGTH_MAX
from qlop.reporting.render.shown_parts import NOT_CHECKED, ShownParts
from qlop.reporting.render.status.briefing.briefing import DONE_FOR, Briefing
from qlop.reporting.render.status.briefing.items import open_items
from qlop.reporting.render.status.briefing.rows import Note, Row

SHOW_ALL = "`qlop status --all`"
ROWS_OF_A_KIND = 5
"""More rows of one kind are only counted, so that they don't hide the other kinds."""
NAME_WIDTH_MAX = 16
"""Longer names do not widen their column."""
_DONE_LENGTH_MAX = 120
_ROOM_MIN = 10
"""The lines for WAITS and DONE on a day that is not calm, and need not fit on the screen."""

Block = list[Line]
"""The lines of one row."""


def briefing_lines(
    briefing: Briefing,
    *,
    now: datetime,
    zone: str,
    height: int | None,
    labels: Labels = NO_LABELS,
    parts: ShownParts | None = None,
) -> list[Line]:
    """Return the lines. WAITS and DONE are shortened to fit ``height``. With None, nothing is.

    What is down or needs a person may take more lines than that.
    """
    parts = parts or ShownParts()
    is_whole, done = height is None, briefing.done or ()
    urgent, waiting = open_items(briefing, parts)
    layout = _Layout((*urgent, *waiting, *done), zone, now, labels, is_whole=is_whole)
    first = [
        *wrapped(line(Span(text, briefing.tone)) for text in briefing.headline.splitlines()),
        *parts.lines("the text of DOWN", lambda: layout.each_kind(briefing.down, is_down=True)),
        _title("NEEDS YOU", urgent, len(urgent), is_read=briefing.is_current),
        *parts.lines("the text of NEEDS YOU", lambda: layout.each_kind(urgent)),
    ]
    safe = [line("  ", Span(one.text, one.tone)) for one in briefing.safe]
    last = [line(Span("SAFE?", Tone.STRONG)), *wrapped(in_zone(safe, zone, now))]
    since = "in the last 24 hours"
    if briefing.done_since != now - DONE_FOR:
        since = f"since {utc_text(briefing.done_since)}"
    if briefing.done is not None:
        past = since
    elif briefing.has_manifests:
        past = "The journal is missing or empty."
    else:
        past = "qlop changes nothing without valid manifests."
    done_title = _title("DONE", done, _count(done), is_read=briefing.done is not None)
    if briefing.done is None and not briefing.has_manifests:
        done_title = line(Span("DONE", Tone.STRONG))
    room = None if height is None else height - len(first) - len(last) - 2
    if room is not None and (briefing.down or briefing.needs_you):
        room = max(room, _ROOM_MIN)
    for_waits = room and room - min(3 * len(done), room // 2)
    waits = parts.lines("the text of WAITS", lambda: layout.within(waiting, for_waits))
    for_done = None if room is None else room - len(waits)
    return [
        *first,
        _title("WAITS", waiting, len(waiting), is_read=briefing.is_current),
        *waits,
        *in_zone([line(*done_title, Span(f" {past}", Tone.DIM))], zone, now),
        *parts.lines("the text of DONE", lambda: layout.within(done, for_done)),
        *last,
    ]


def more_lines(count: int, what: str = "more") -> list[Line]:
    """Return how many rows are left out, and the command that shows them. Empty if none is."""
    return [line(Span(f"  and {count} {what}: {SHOW_ALL}", Tone.DIM))] if count > 0 else []


def _count(rows: Sequence[Row]) -> int:
    return len({name for row in rows for name in row.names or (row,)})


def _title(title: str, rows: Sequence[Row], count: int, *, is_read: bool) -> Line:
    if any(note.topic == NOT_CHECKED for row in rows for note in row.notes):
        return line(Span(f"{title} (not checked)", Tone.STRONG))
    return line(Span(f"{title} ({count if rows or is_read else 'not read'})", Tone.STRONG))


class _Layout:
    """Puts the names of all rows into one column."""

    def __init__(
        self, rows: Sequence[Row], zone: str, now: datetime, labels: Labels, *, is_whole: bool
    ) -> None:
        self._labels = labels
        self._zone, self._now, self._is_whole = zone, now, is_whole
        widths = (len(self._names(row)) for row in rows)
        self._width = max((one for one in widths if one <= NAME_WIDTH_MAX), default=0)

    def each_kind(self, rows: Sequence[Row], *, is_down: bool = False) -> list[Line]:
        """Return the first rows of each kind, and count the others."""
        seen, lines, left_out = Counter[object](), list[Line](), list[Row]()
        for row in rows:
            kind = tuple((note.topic, note.hold) for note in row.notes)
            seen[kind] += 1
            if self._is_whole or seen[kind] <= ROWS_OF_A_KIND:
                lines += self._block(row, is_down=is_down)
            else:
                left_out.append(row)
        return lines + more_lines(_count(left_out))

    def within(self, rows: Sequence[Row], room: int | None) -> list[Line]:
        """Return the rows that fit into ``room`` lines, and count the others.

        The first row always fits. So does a drain, because it may warn against a reboot.
        """
        lines: list[Line] = []
        for number, row in enumerate(rows):
            block, is_last = self._block(row), number == len(rows) - 1
            always_fits = number == 0 or any(note.topic == "drain" for note in row.notes)
            is_too_long = room is not None and len(lines) + len(block) + (not is_last) > room
            if is_too_long and not always_fits:
                return lines + more_lines(_count(rows[number:]))
            lines += block
        return lines

    def _labels_for(self, row: Row) -> Labels:
        return NO_LABELS if all(note.is_about_storage for note in row.notes) else self._labels

    def _names(self, row: Row) -> str:
        names = [*map(self._labels_for(row).of, row.names)]
        return ", ".join(names) if self._is_whole else names_text(names)

    def _block(self, row: Row, *, is_down: bool = False, is_effect: bool = False) -> Block:
        """Return the names with the first note, and below it the rest."""
        names = "" if is_down else self._names(row)
        head: Line = (Span("  "), Span(f"{names:{self._width}}  " if names else "", Tone.STRONG))
        if is_effect:
            head = (Span("    Waiting for this: "), Span(f"{names}  ", Tone.STRONG))
        lines: list[Line] = []
        labels = self._labels_for(row)
        for note in row.notes:
            message = labels.explained(note.message, () if names else row.names)
            shown = replace(note, message=message, remedy=labels.text(note.remedy))
            lines += self._note(head, shown, Tone.BAD if is_down else Tone.PLAIN)
            if note.risk:
                advice = labels.text(accepted.advice(note.risk, row.names))
                lines.append(line(Span(f"    {advice}", Tone.DIM)))
            head = (Span("    Also: "),)
        block = wrapped(lines)
        for effect in row.effects:
            block += self._block(effect, is_effect=True)
        return block

    def _note(self, head: Line, note: Note, tone: Tone) -> list[Line]:
        length = _DONE_LENGTH_MAX if note.topic == "done" else MESSAGE_LENGTH_MAX
        is_cut = not (self._is_whole or note.request or "`" in note.message)
        message = Span(short(note.message, length) if is_cut else note.message, tone)
        hold = Span(f" [{note.hold.value}]" if note.hold else "", Tone.DIM)
        below = [*note.remedy.splitlines(), *(note.details if self._is_whole else ())]
        lines = [line(*head, message, hold), *(line("    ", text) for text in below)]
        first, *rest = in_zone(lines, self._zone, self._now)
        if note.remedy and head[-1].text:  # Without a name, the remedy is always below.
            joined = line(*first, "  ", rest[0][1])
            if sum(len(span.text) for span in joined) <= WIDTH:
                return [joined, *rest[1:]]
        return [first, *rest] if message.text else rest
