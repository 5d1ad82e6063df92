"""The schema of maintenance windows and black-outs, and their conversion to the model."""

from collections.abc import Iterable, Iterator, Mapping
from datetime import timedelta
from typing import Annotated

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types
from qlop.model.times import windows
from qlop.model.units import format_span

DEFAULT_ZONE = "UTC"
SHORTEST, LONGEST = timedelta(minutes=1), timedelta(days=7)
"""Limits for the duration of a window with a cron line."""

Problem = tuple[str, str, str]
"""A problem of a window: the key, the message and the hint."""


class Window(ManifestModel):
    """A maintenance window, with `cron` and `duration`, or with `start` and `end`.

    To use a window of `policy.windows`, write only its name: `night` is short for `{name: night}`.
    """

    name: field_types.Name | None = Field(
        None,
        description="Name of the window. A name without other keys refers to a window of"
        " `policy.windows`.",
    )
    cron: field_types.CronLine | None = Field(
        None,
        description="Opening time as a cron line: minute, hour, day, month, weekday (`0 2 * *"
        " sat`).",
    )
    duration: field_types.Span | None = Field(
        None, description="With `cron`: how long the window stays open, from 1m to 7d."
    )
    days: list[field_types.Weekdays] | None = Field(
        None,
        min_length=1,
        description="Weekdays (`[sat, mon-wed]`); every day by default. `tue#2` is the second"
        " Tuesday of each month, and `tue#last` the last one.",
    )
    start: field_types.TimeOfDay | None = Field(None, description='Opening time: `"22:00"`.')
    end: field_types.TimeOfDay | None = Field(
        None,
        description="Closing time. If it is not later than `start`, the window closes on the next day.",
    )
    timezone: field_types.Zone | None = Field(
        None, description="Time zone; `policy.timezone` by default."
    )


WindowOrName = Annotated[Window, field_types.Shorthand("name")]
"""A window, or the name of a window of the cluster."""


class Blackout(ManifestModel):
    """Days on which no maintenance window opens."""

    start: field_types.Day = Field(description='First day: `"2026-12-24"`.')
    end: field_types.Day = Field(description="Last day.")
    timezone: field_types.Zone | None = Field(
        None, description="Time zone; `policy.timezone` by default."
    )
    reason: str | None = Field(None, description="Reason, which qlop shows.")


def problem(part: Window) -> Problem | None:
    """Return the problem of a window that is not just a name, or None."""
    if part.cron is not None:
        return _cron_problem(part)
    if part.start is None or part.end is None:
        missing = "end" if part.start is not None else "start"
        return missing, "a window requires cron and duration, or start and end", f"add {missing}"
    if part.duration is not None:
        return "duration", "duration is not possible together with start and end", "leave it out"
    return None


def _cron_problem(part: Window) -> Problem | None:
    for key, value in (("start", part.start), ("end", part.end), ("days", part.days)):
        if value is not None:
            return key, f"{key} is not possible together with cron", "remove one of them"
    if part.duration is None:
        return "duration", "duration is missing", "write duration: 4h"
    if not SHORTEST <= part.duration <= LONGEST:
        message = f"{format_span(part.duration)} is not between 1m and 7d"
        return "duration", message, "use a cron line that opens the window more often"
    return None


def is_name(part: Window) -> bool:
    """Return whether this is just the name of a window of the cluster."""
    return part == Window.model_construct(name=part.name) and part.name is not None


def convert_windows(parts: Iterable[Window], zone: str) -> tuple[windows.Window, ...]:
    """Return all windows that are not just names and have no problem."""
    return tuple(
        _lowered(part, zone) for part in parts if not is_name(part) and problem(part) is None
    )


def chosen_windows(
    parts: Iterable[Window], known: Mapping[str, windows.Window], zone: str
) -> tuple[windows.Window, ...]:
    """Return the windows of a service: its own, and those of the cluster that it names."""
    found: list[windows.Window] = []
    for part in parts:
        if not is_name(part):
            found += convert_windows([part], zone)
        elif part.name in known:
            found.append(known[str(part.name)])
    return tuple(found)


def convert_blackouts(parts: Iterable[Blackout], zone: str) -> Iterator[windows.Blackout]:
    """Yield the black-outs."""
    for part in parts:
        yield windows.Blackout(
            first=windows.parse_date(part.start),
            last=windows.parse_date(part.end),
            zone=part.timezone or zone,
            reason=part.reason or "",
        )


def _lowered(part: Window, zone: str) -> windows.Window:
    name, where = part.name or "", part.timezone or zone
    has_own_zone = part.timezone is not None
    if part.cron is not None:
        assert part.duration is not None, "a window with cron and without duration has a problem"
        cron = windows.parse_cron(part.cron)
        return windows.CronWindow(
            name=name, cron=cron, duration=part.duration, zone=where, has_own_zone=has_own_zone
        )
    assert part.start is not None, "a window without cron and start has a problem"
    assert part.end is not None, "a window without cron and end has a problem"
    weekdays, monthly_days = windows.parse_days(*(part.days or ["mon-sun"]))
    return windows.CalendarWindow(
        name=name,
        weekdays=weekdays,
        monthly_days=monthly_days,
        start=windows.parse_time(part.start),
        end=windows.parse_time(part.end),
        zone=where,
        has_own_zone=has_own_zone,
    )
