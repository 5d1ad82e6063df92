"""Show the times in lines in the time zone of the site."""

from collections.abc import Iterable
from datetime import datetime

from qlop.model.local_time import with_local_times
from qlop.text.line import Line, Span


def in_zone(lines: Iterable[Line], zone: str, now: datetime) -> list[Line]:
    """Return the lines with their UTC times in ``zone``."""

    def local(span: Span) -> Span:
        text = with_local_times(span.text, zone, now)
        return span if text == span.text else Span(text, span.tone)

    return [tuple(map(local, spans)) for spans in lines]
