"""Show the facts that green words need, with their ages."""

from collections.abc import Iterable
from datetime import datetime, timedelta

from qlop.model.evidence import Evidence
from qlop.model.units import format_span
from qlop.text.duration import age_text
from qlop.text.json_value import Document, json_value
from qlop.text.line import Line, Span, Tone, table


def evidence_lines(facts: Iterable[Evidence], now: datetime) -> list[Line]:
    """Return a row for each fact of each word."""
    rows = (
        (
            Span(f'"{one.word.value}"', Tone.DIM),
            Span(one.fact.value),
            Span(_age(one, now), Tone.WARN if one.doubt(now) else Tone.PLAIN),
            Span(f"limit {format_span(one.age_max)}", Tone.DIM),
        )
        for one in facts
    )
    return table(rows, indent="    ")


def _age(one: Evidence, now: datetime) -> str:
    return f"{age_text(max(now - one.read_at, timedelta()))} old" if one.read_at else "not read"


def evidence_document(one: Evidence) -> Document:
    """Return one fact for JSON."""
    return {
        "word": one.word.value,
        "fact": one.fact.name.lower(),
        "read_at": json_value(one.read_at),
        "age_max": json_value(one.age_max),
    }
