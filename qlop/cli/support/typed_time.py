"""Read the times in the options of commands."""

from datetime import UTC, datetime
from typing import Final
from zoneinfo import ZoneInfo

import typer

from qlop.cli.support import terminal
from qlop.cli.support.site_zone import SITE_ZONE
from qlop.model import local_time

HELP: Final = "2026-11-25T08:00, in the time zone of the site, or with an offset such as +07:00."


def parse_time(option: str, text: str, *, next_after: datetime | None = None) -> datetime:
    """Return the time that a person gave with ``option``.

    With ``next_after``, a time of day is valid too. It means the next one. Otherwise today and
    yesterday are, which end at midnight.

    Raises:
        typer.BadParameter: if the time is invalid, or ambiguous.
    """
    today = datetime.now(UTC) if next_after is None else None
    try:
        return local_time.parse_typed(text, _zone, next_after=next_after, today=today)
    except ValueError as error:
        raise typer.BadParameter(f"{option} {text}: {error}") from None


def _zone() -> ZoneInfo | None:
    if name := SITE_ZONE.name():
        return ZoneInfo(name)
    terminal.show_note(
        "The time zone of the site is unknown: no daemon answers, and the Cluster manifest can't"
        f" be read. The time is read in the zone of this machine ({datetime.now(UTC).astimezone():%Z})."
    )
    return None
