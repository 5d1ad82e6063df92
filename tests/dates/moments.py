"""Find the times at which the manifests in ``desired-state/`` behave differently."""

import dataclasses
import os
import time
from collections.abc import Iterator, Mapping
from datetime import datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

from qlop.manifest.load import load
from qlop.model.times.schedule import Schedule
from qlop.model.times.windows import Blackout, CalendarWindow, CronWindow, next_opening
from qlop.rules.builder.schedule_times import next_due
from qlop.sources import files
from tests.sandbox.startup.sandbox_patches import MACHINE_OFFSET, OFFSET

ROOT = Path(__file__).parents[2]
SUNDAY_MORNING = datetime.fromisoformat("2027-01-10T06:00+07:00")
"""The weekly restore test has been due for two hours."""

_MONDAY = datetime.fromisoformat("2027-01-04T09:10+07:00")
_LEAD = timedelta(seconds=25)
"""A schedule becomes due while the demo builds its guests."""


def moments() -> dict[str, datetime]:
    """Return a time for each schedule, window and blackout, and one in five years."""
    found = {
        "Sunday morning": SUNDAY_MORNING,
        "in five years": datetime.now(_MONDAY.tzinfo) + timedelta(days=5 * 366),
    }
    for value in _values_in(load(files.load(ROOT / "desired-state")).desired):
        match value:
            case Schedule():
                found[f"schedule {value.text}"] = next_due(value, _MONDAY) - _LEAD
            case CalendarWindow() | CronWindow():
                found[f"window {value.name}"] = next_opening(value, (), _MONDAY).since + _LEAD
            case Blackout():
                late = datetime.fromisoformat(f"{value.first}T23:30")
                found[f"blackout {value.first}"] = late.replace(tzinfo=ZoneInfo(value.zone))
    return dict(sorted(found.items()))


def _values_in(value: object) -> Iterator[object]:
    yield value
    parts = ()
    if dataclasses.is_dataclass(value):
        parts = [getattr(value, field.name) for field in dataclasses.fields(value)]
    elif isinstance(value, Mapping):
        parts = value.values()
    elif isinstance(value, tuple):
        parts = value
    for part in parts:
        yield from _values_in(part)


def environment_at(moment: datetime, home: Path) -> dict[str, str]:
    """Return the environment of Python programs whose clock begins at ``moment``."""
    return os.environ | {
        MACHINE_OFFSET: str(moment.timestamp() - time.machine_time()),
        OFFSET: "0",
        "XDG_RUNTIME_DIR": str(home),
    }
