"""Format times for people. Messages have UTC, and are shown in the time zone of the site."""

import re
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

_UTC_TIME = re.compile(r"(?:(\d{4}-\d\d-\d\d) |(?<![\d:…])(?<!\d ))(\d\d:\d\d)(:\d\d)? UTC\b")
"""A time, with or without its date. The rest of a time in a shortened message does not match."""


def utc_text(at: datetime) -> str:
    """Return a time for a message: ``2026-12-17 07:03 UTC``."""
    return f"{at.astimezone(UTC):%Y-%m-%d %H:%M} UTC"


def utc_seconds_text(at: datetime) -> str:
    """Return a time with its seconds: ``2026-12-17 07:03:10 UTC``."""
    return f"{at.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC"


def utc_clock_text(at: datetime) -> str:
    """Return a time near the present, without its date: ``07:03:10 UTC``."""
    return f"{at.astimezone(UTC):%H:%M:%S} UTC"


def local_text(at: datetime, zone: str) -> str:
    """Return a time in the given time zone: ``2026-12-17 14:03:10 WIB``."""
    return f"{at.astimezone(ZoneInfo(zone)):%Y-%m-%d %H:%M:%S %Z}"


def with_local_times(text: str, zone: str, now: datetime) -> str:
    """Return a message with its UTC times in the given zone.

    Messages have UTC times, also those that are stored in the journal. A time without a date is
    taken to be within twelve hours of ``now``.
    """

    def convert(found: re.Match[str]) -> str:
        day, clock, seconds = found.groups()
        try:
            at = datetime.fromisoformat(f"{day or now.date()}T{clock}+00:00")
            if day is None:
                at += timedelta(days=round((now - at) / timedelta(days=1)))
            local = at.astimezone(ZoneInfo(zone))
        except (ValueError, OverflowError):
            return found[0]
        return f"{f'{local.date()} ' if day else ''}{local:%H:%M}{seconds or ''} {local:%Z}"

    return _UTC_TIME.sub(convert, text) if " UTC" in text else text
