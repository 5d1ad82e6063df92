"""Show database dumps: time, size, and the result of the test."""

import shlex
from collections.abc import Sequence
from datetime import datetime, timedelta

from qlop.model.features.dumps import DumpStatus, DumpTask, StoredDump
from qlop.model.messages.text import first_names
from qlop.model.text.json_value import Document, Plain, json_value
from qlop.model.text.line import Line, Span, Tone, line, table
from qlop.model.times.local_time import local_text
from qlop.model.units import counted, format_span, rounded_size

_NAMES_MAX = 10
_NOT_AT_PLAIN_LEVEL = (
    "values",
    "definitions",
    "triggers",
    "routines",
    "views",
    "events",
    "accounts",
)
"""What a test of a plain dump does not compare."""


def summary_rows(dumps: Sequence[DumpStatus], now: datetime) -> list[tuple[Span, ...]]:
    """Return a row for each server: the age of the newest verified dump, and the current problem."""
    return [(Span(one.name, Tone.STRONG), _age(one, now), _problem(one)) for one in dumps]


def dumps_lines(dumps: Sequence[DumpStatus], now: datetime) -> list[Line]:
    """Return all dumps of each server, the newest first."""
    lines: list[Line] = []
    for status in dumps:
        problem = _problem(status)
        lines.append(
            line(Span(status.name, Tone.STRONG), f" ({status.guest}): ", _age(status, now))
        )
        if problem.text:
            lines.append(line("  ", problem))
        lines += [line("  ", Span(remark, Tone.WARN)) for remark in status.remarks]
        flaws = status.dumps[-1].flaws if status.dumps else ()
        lines += [line("  ", Span(flaw, Tone.BAD)) for flaw in flaws if flaw not in problem.text]
        limits = _limits(status.dumps[-1]) if status.dumps else []
        lines += [line("  ", Span(f"Newest dump: {one}", Tone.WARN)) for one in limits]
        rows = [_row(one, status.zone) for one in reversed(status.dumps)]
        if status.unread:
            rows = [(*row[:-1], Span(f"at the last read: {row[-1].text}")) for row in rows]
        lines += table(rows, indent="  ")
        lines.append(line())
    return lines[:-1] or [
        line("No dumps: the manifests have no DatabaseDump, or the daemon only observes.")
    ]


def _age(status: DumpStatus, now: datetime) -> Span:
    if status.unread:
        return Span("unknown", Tone.WARN)
    if status.verified_at is None:
        return Span("no verified dump", Tone.BAD)
    age = now - status.verified_at
    minutes = timedelta(minutes=age // timedelta(minutes=1))
    text = f"verified dump from {format_span(minutes)} ago"
    if _level(status) == "plain":
        text += ", rows only counted"
    if age > status.max_data_loss:
        return Span(f"{text}, limit {format_span(status.max_data_loss)}", Tone.BAD)
    return Span(text, Tone.GOOD)


def _level(status: DumpStatus) -> str:
    """Return the level of the newest verified dump, empty if there is none."""
    found = [one for one in status.dumps if one.began_at == status.verified_at]
    return _level_of(found[-1]) if found else ""


def _level_of(dump: StoredDump) -> str:
    return "plain" if dump.is_plain else "full"


def _problem(status: DumpStatus) -> Span:
    if status.unread:
        return Span(status.unread, Tone.BAD)
    if status.doing:
        return Span(status.doing, Tone.CHANGE)
    if status.problem:
        return Span(status.problem, Tone.BAD)
    if status.missing_bytes:
        missing = rounded_size(status.missing_bytes)
        return Span(f"The next dump does not fit: {missing} are missing.", Tone.BAD)
    return Span(small_text(status.name, status.dumps[-1]), Tone.WARN) if status.small else Span("")


def small_text(name: str, dump: StoredDump) -> str:
    """Return what is small in a dump, and what a person can do."""
    accept = " ".join(f"--accept {shlex.quote(one)}" for one in dump.shrunk)
    return (
        f"{dump.small} Check the data. Larger dumps are kept. If this is intended:"
        f" `qlop dumps {name} {accept}`"
    )


def _limits(dump: StoredDump) -> list[str]:
    """Return what a test of the dump does not prove."""
    tables = {
        "Only the number of rows is compared in": () if dump.is_plain else dump.only_counted,
        "No rows are compared in": dump.unchecked,
    }
    plain = (
        f"Plain level ({dump.server_version}): rows are only counted, and a restore needs a free"
        f" name. Not compared: {', '.join(_NOT_AT_PLAIN_LEVEL)}."
    )
    other = dump.test.other_server if dump.test is not None else ""
    return [
        *([plain] if dump.is_plain else []),
        *([f"It was tested on {other}, not on {dump.server_version}."] if other else []),
        *(f"{text} {first_names(names, _NAMES_MAX)}." for text, names in tables.items() if names),
        *(note for one in dump.databases for note in one.notes),
    ]


def _row(dump: StoredDump, zone: str) -> tuple[Span, ...]:
    if dump.damage:
        result = Span(f"not verified: {dump.damage}", Tone.BAD)
    elif dump.test is None:
        result = Span("not verified yet", Tone.WARN)
    elif dump.test.only_flaws:
        result = Span(f"not verified, but restorable: {dump.flaws[0]}", Tone.BAD)
    elif dump.test.problem:
        result = Span(f"not verified: {dump.test.problem}", Tone.BAD)
    else:
        count = len(dump.only_counted)
        limit = f", {counted(count, 'table')} only counted" if count else ""
        result = Span(f"verified in {dump.test.guest}{limit}", Tone.GOOD)
    if dump.key_fits is False:
        tone = Tone.WARN if dump.is_verified else result.tone
        result = Span(f"needs the offline key, {result.text}", tone)
    if dump.small:
        result = Span(f"small, {result.text}", Tone.WARN if dump.is_verified else result.tone)
    return (
        Span(local_text(dump.began_at, zone)),
        Span(rounded_size(dump.size)),
        Span(f"{dump.row_count:,} rows"),
        result,
    )


def summary_document(status: DumpStatus) -> Document:
    """Return the status of the dumps of a server for JSON."""
    return {
        "name": status.name,
        "guest": status.guest,
        "zone": status.zone,
        "verified_at": json_value(status.verified_at),
        "level": _level(status),
        "max_data_loss": json_value(status.max_data_loss),
        "doing": status.doing,
        "problem": status.problem,
        "missing_bytes": status.missing_bytes,
    }


def dumps_document(dumps: Sequence[DumpStatus]) -> list[Plain]:
    """Return all dumps of each server for JSON, the oldest first."""
    return [
        {
            **summary_document(status),
            "remarks": [*status.remarks],
            "dumps": [dump_document(status.name, one) for one in status.dumps],
            "unread": status.unread,
        }
        for status in dumps
    ]


def dump_document(name: str, dump: StoredDump) -> Document:
    """Return one dump for JSON."""
    return {
        "began_at": json_value(dump.began_at),
        "ended_at": json_value(dump.ended_at),
        "server_version": dump.server_version,
        "level": _level_of(dump),
        "size_bytes": dump.size,
        "rows": dump.row_count,
        "databases": [one.name for one in dump.databases],
        "tables": sum(len(one.rows) for one in dump.databases),
        "tables_with_checksum": sum(len(one.checksums) for one in dump.databases),
        "verified": dump.is_verified,
        "restorable": dump.is_restorable,
        "flaws": [*dump.flaws],
        "damage": dump.damage,
        "small": dump.small,
        "small_databases": [{"name": one, "reason": text} for one, text in dump.shrunk.items()],
        "needs_offline_key": dump.key_fits is False,
        "manual": dump.is_manual,
        "only_counted": [*dump.only_counted],
        "not_compared": [*dump.unchecked],
        "kinds_not_compared": [*_NOT_AT_PLAIN_LEVEL] if dump.is_plain else [],
        "warnings": [*([small_text(name, dump)] if dump.small else []), *_limits(dump)],
        "test": json_value(dump.test),
    }


def task_document(task: DumpTask) -> Document:
    """Return the state of a dump or restore that a person started."""
    return {
        "doing": task.doing,
        "has_ended": task.has_ended,
        "problem": task.problem,
        "note": task.note,
    }
