"""Define lines of text with a tone, which a terminal or a page shows as colors."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from enum import Enum

from qlop.model.times.local_time import with_local_times


class Tone(Enum):
    """The meaning of a text. The terminal and the page choose its color."""

    PLAIN = "plain"
    STRONG = "strong"
    DIM = "dim"
    ADD = "add"
    CHANGE = "change"
    REMOVE = "remove"
    GOOD = "good"
    WARN = "warn"
    BAD = "bad"


@dataclass(frozen=True, slots=True)
class Span:
    """A text with one tone.

    Control characters are replaced by escapes: the text may come from the cluster, and must not
    move the cursor of a terminal or change its colors.
    """

    text: str
    tone: Tone = Tone.PLAIN

    def __post_init__(self) -> None:
        if not self.text.isprintable():
            object.__setattr__(self, "text", printable(self.text))


def printable(text: str) -> str:
    """Return ``text`` with an escape for each character that can't be printed."""
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else ascii(char)[1:-1] for char in text)


Line = tuple[Span, ...]


def line(*parts: str | Span) -> Line:
    """Return a line of ``parts``. A ``str`` has no tone."""
    return tuple(Span(part) if isinstance(part, str) else part for part in parts)


def plain(lines: Iterable[Line]) -> str:
    """Return ``lines`` as text without tones and without white space at their ends."""
    return "".join(f"{''.join(span.text for span in spans).rstrip()}\n" for spans in lines)


def table(rows: Iterable[tuple[Span, ...]], *, gap: str = "  ", indent: str = "") -> list[Line]:
    """Return ``rows`` as lines with aligned columns."""
    rows = [*rows]
    widths: dict[int, int] = {}
    for row in rows:
        for column, span in enumerate(row):
            widths[column] = max(widths.get(column, 0), len(span.text))
    return [
        (
            Span(indent),
            *(
                Span(span.text.ljust(widths[column]) + gap, span.tone)
                for column, span in enumerate(row)
            ),
        )
        for row in rows
    ]


def document(lines: Iterable[Line]) -> list[list[list[str]]]:
    """Return ``lines`` for JSON. ``parse`` reads them back."""
    return [[[span.text, span.tone.value] for span in spans] for spans in lines]


def parse(value: object) -> tuple[Line, ...]:
    """Return the lines in a ``document``. Invalid parts are left out."""
    if not isinstance(value, list):
        return ()
    tones = {tone.value for tone in Tone}
    return tuple(
        tuple(
            Span(str(text), Tone(tone))
            for text, tone in (part for part in spans if isinstance(part, list) and len(part) == 2)
            if tone in tones
        )
        for spans in value
        if isinstance(spans, list)
    )


# Show the times in lines in the time zone of the site.


def in_zone(lines: Iterable[Line], zone: str, now: datetime) -> list[Line]:
    """Return the lines with their UTC times in ``zone``."""

    def local(span: Span) -> Span:
        text = with_local_times(span.text, zone, now)
        return span if text == span.text else Span(text, span.tone)

    return [tuple(map(local, spans)) for spans in lines]
