"""Show how well each guest is backed up."""

from collections.abc import Mapping
from datetime import datetime

from qlop.model.backup_status import BackupState, BackupStatus
from qlop.model.status import Status
from qlop.model.units import rounded_size
from qlop.render.formats.duration import age_text
from qlop.render.formats.json_value import Plain, json_value
from qlop.render.formats.line import Line, Span, Tone, line, table

NONE_DECLARED = (
    "No manifest declares backups. Add them to a service or profile:"
    ' backup: {schedule: "02:30", storage: NAME}'
)
_TONES: Mapping[BackupState, Tone] = {
    BackupState.GOOD: Tone.GOOD,
    BackupState.LATE: Tone.BAD,
    BackupState.MISSING: Tone.BAD,
    BackupState.DAMAGED: Tone.BAD,
    BackupState.SMALL: Tone.WARN,
    BackupState.UNKNOWN: Tone.WARN,
    BackupState.UNDECLARED: Tone.DIM,
}
HARMLESS = frozenset({BackupState.GOOD, BackupState.UNDECLARED})


def backup_lines(status: Status, *, now: datetime) -> list[Line]:
    """Return a row for each guest: its newest backup, and what is wrong."""
    if not status.backups:
        return [line(NONE_DECLARED)]
    return table([_row(found, now) for found in status.backups])


def backup_document(status: Status) -> Plain:
    """Return the backups of each guest, for JSON."""
    return json_value(status.backups)


def problem_rows(status: Status) -> list[tuple[str, str]]:
    """Return each guest whose backups need attention, with the reason."""
    return [
        (found.guest, found.message) for found in status.backups if found.state not in HARMLESS
    ]


def _row(found: BackupStatus, now: datetime) -> tuple[Span, ...]:
    newest, size = "no backup", ""
    if found.newest_at is not None:
        newest = f"{age_text(now - found.newest_at)} ago on {found.storage}"
        size = rounded_size(found.size_bytes)
    left_out = f"not in backups: {', '.join(found.left_out)}" if found.left_out else ""
    remarks = "; ".join(filter(None, (found.message, left_out)))
    return (
        Span(found.guest),
        Span(found.state.value, _TONES[found.state]),
        Span(newest),
        Span(size),
        Span(remarks, Tone.DIM if found.state in HARMLESS else Tone.WARN),
    )
