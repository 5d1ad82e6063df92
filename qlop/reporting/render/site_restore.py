"""Show the plan for the restore of a site, and its result."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from qlop.model.desired.state import Desired
from qlop.model.hold_table import TEMPORARY_HOLDS
from qlop.model.ids import GuestName
from qlop.model.messages.labels import NO_LABELS, Labels
from qlop.model.messages.shared_cause import shared_causes
from qlop.model.plan.site_restore import Comeback, Way
from qlop.model.status.needs import Need, need_of
from qlop.model.status.order_state import Stage
from qlop.model.text.duration import age_text
from qlop.model.text.line import Line, Span, Tone, line, table
from qlop.model.times.local_time import utc_text
from qlop.model.units import rounded_size
from qlop.model.verdict import Hold
from qlop.reporting.render.order_progress import end_word
from qlop.reporting.render.site_progress import GuestProgress, SiteProgress

_WAYS: Final = {
    Way.EXISTS: Span("exists", Tone.DIM),
    Way.RESTORE: Span("restore", Tone.ADD),
    Way.BUILD: Span("build", Tone.ADD),
    Way.EMPTY: Span("build EMPTY", Tone.WARN),
    Way.LOST: Span("no backup", Tone.BAD),
    Way.LEFT: Span("left out", Tone.WARN),
}
_ENDS: Final = frozenset({Stage.DONE, Stage.HELD, Stage.FAILED})


def _hold_word(hold: Hold | None) -> str:
    return "needs you" if hold is not None and need_of(hold) is Need.PERSON else "waits"


def with_labels(guests: Iterable[Comeback], labels: Labels) -> list[Comeback]:
    """Return the rows of a plan with the names in PVE. They are only for people to read."""
    return [
        replace(row, name=GuestName(labels.of(row.name)), note=labels.text(row.note))
        for row in guests
    ]


def plan_lines(guests: Sequence[Comeback], now: datetime) -> list[Line]:
    """Return a row for each guest in the order of the work, then what a person has to know."""
    head = ("GUEST", "PLAN", "BACKUP", "AGE", "SIZE", "NODE", "STORAGE")
    rows = [tuple(Span(text, Tone.DIM) for text in head)]
    for row in guests:
        held = "needs root" if row.hold is Hold.DENIED else _hold_word(row.hold)
        way = "backup unknown" if row.way is Way.LOST else _WAYS[row.way].text
        rows.append(
            (
                Span(row.name, Tone.STRONG),
                Span(f"{way}, {held}", Tone.BAD) if row.hold else _WAYS[row.way],
                Span(utc_text(row.taken_at) if row.taken_at else "-"),
                Span(age_text(whole_minutes(now - row.taken_at)) if row.taken_at else "-"),
                Span(rounded_size(row.size_bytes) if row.size_bytes else "-"),
                Span(row.node or "-"),
                Span(", ".join(row.storages) or "-"),
            )
        )
    return [*table(rows), line(), *note_lines(guests)]


def note_lines(guests: Sequence[Comeback]) -> list[Line]:
    """Return what a person has to know about each guest."""
    notes = [(row.name, text) for row in guests for text in (row.note, *dump_texts(row)) if text]
    return [line(Span(name, Tone.WARN), f": {text}") for name, text in notes]


def dump_texts(row: Comeback) -> list[str]:
    """Return which dumps follow the backup of a guest, and which do not."""
    use = (
        "replaces the databases of the backup."
        if row.restores_dump
        else "is newer than the backup. To use it, add --dumps."
    )
    offered = [
        (
            f"Database {database} comes from the dump {name} from {utc_text(one.at)}, because it is"
            " small or missing in the later ones."
            if database
            else f"The dump {name} from {utc_text(one.at)} {use}"
        )
        + (f" This dump is not verified: {one.doubt}" if one.doubt else "")
        for one in row.dumps
        for name, _, database in [one.name.partition("/")]
        if row.restores_dump or not database
    ]
    return [*offered, *row.newer_rows] + [
        f"No dump of {name} is restored, so its databases stay as in the backup."
        f" To see its dumps: `qlop dumps {name}`."
        for name in row.dumps_left_out
    ]


def time_line(total: timedelta, rate: float, *, is_measured: bool) -> Line:
    """Return the predicted time, with the rate from which it follows."""
    basis = "measured" if is_measured else "assumed until the first restore has ended"
    return line(
        "Predicted time in all: ",
        Span(age_text(whole_minutes(total + timedelta(seconds=59))), Tone.STRONG),
        f", at {rounded_size(int(rate))} of backup a second ({basis}).",
    )


def whole_minutes(span: timedelta) -> timedelta:
    """Return a span without its seconds."""
    return span - span % timedelta(minutes=1)


def with_shown_holds(guests: Sequence[Comeback], found: SiteProgress) -> SiteProgress:
    """Return the progress in which nobody waits for a guest that the plan showed as held."""
    ends = dict(found.guests)
    held = {row.name: row for row in guests if row.hold and row.hold not in TEMPORARY_HOLDS}
    for name, row in held.items():
        if name in ends and ends[name].stage is Stage.UNSURE and not ends[name].exists:
            ends[name] = GuestProgress(Stage.HELD, row.note)
    awaited = (row.name for row in guests if not row.stays)
    may_move = any(
        name not in ends or ends[name].stage is not (Stage.HELD if name in held else Stage.DONE)
        for name in awaited
    )
    return replace(found, guests=ends, is_busy=found.is_busy and may_move)


def results(guests: Sequence[Comeback], found: SiteProgress) -> dict[GuestName, GuestProgress]:
    """Return how each guest has ended: done, held or failed."""
    ends = {}
    for row in guests:
        end = found.guests.get(row.name) or GuestProgress(Stage.HELD, "Its state is unknown.")
        if row.stays and (end.stage is not Stage.DONE if row.vmid else not end.exists):
            end = GuestProgress(Stage.HELD, row.note)
        if row.newer_rows and end.stage is Stage.DONE:
            message = " ".join([end.message, *row.newer_rows])
            ends[row.name] = GuestProgress(Stage.HELD, message, is_back=True)
        elif row.way is not Way.LEFT:
            stage = end.stage if end.stage in _ENDS else Stage.HELD
            ends[row.name] = GuestProgress(stage, end.message, is_back=end.is_back, need=end.need)
    return ends


def result_lines(
    ends: Mapping[GuestName, GuestProgress],
    desired: Desired,
    labels: Labels = NO_LABELS,
    *,
    is_current: bool = True,
) -> list[Line]:
    """Return a row for each guest. If the rows are current, add how many services work."""
    rows = [
        (
            Span(labels.of(name), Tone.STRONG),
            end_word(end.stage, end.need),
            Span(labels.text(end.message)),
        )
        for name, end in ends.items()
    ]
    if not is_current:
        return [*table(rows)]
    services = {desired.guests[name].service for name in ends}
    bad = {
        desired.guests[name].service
        for name, end in ends.items()
        if end.stage is not Stage.DONE and not end.is_back
    }
    rest = (
        f" Not back: {', '.join(sorted(map(labels.of, bad)))}. The orders stay in force."
        if bad
        else ""
    )
    if older := [labels.of(name) for name, end in ends.items() if end.is_back]:
        rest += f" Newer rows were left out in: {', '.join(older)}."
    return [
        *table(rows),
        line(f"{len(services - bad)} of {len(services)} services are back.{rest}"),
    ]


def unprotected_lines(found: Iterable[tuple[str, str, str]]) -> list[Line]:
    """Return the subjects that are not protected, with reason and remedy. Equal ones share a line."""
    shared = shared_causes(found, subject=lambda entry: entry[0], texts=lambda entry: entry[1:])
    lines = [line(), line(Span("Not protected yet:", Tone.WARN))] if shared else []
    for cause in shared:
        message, remedy = cause.texts
        lines.append(line("  ", Span(", ".join(cause.subjects), Tone.STRONG), f": {message}"))
        lines += [line(f"    {text}") for text in remedy.splitlines()]
    return lines
