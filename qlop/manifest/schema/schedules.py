"""The schema of schedules, and of how many copies are kept."""

from typing import Annotated

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types, value_formats
from qlop.model.archives.retention import Retention
from qlop.model.times.schedule import parse_schedule


def _schedule(value: object) -> str:
    """Return the text of a valid schedule."""
    if not isinstance(value, str):
        raise value_formats.invalid_value(
            "wrong-type", "expected a schedule", 'write it in quotes: "02:30"'
        )
    try:
        parse_schedule(value)
    except ValueError as error:
        raise value_formats.invalid_value("malformed", str(error)) from None
    return value


ScheduleText = Annotated[
    str,
    field_types.Formatted(
        _schedule,
        (("type", "string"), ("examples", ("02:30", "sat 03:00", "hourly", "0 2 1 * *"))),
    ),
]
"""``02:30`` (every day), ``mon-fri 22:00``, ``hourly``, ``daily`` or a cron line."""

Count = Annotated[int, Field(ge=0, le=1000)]


class Keep(ManifestModel):
    """How many copies are kept, by the rules of PVE's retention.

    For example, `daily: 7` keeps the newest copy of each of the last 7 days that have a copy.
    Without a rule, all backups and dumps are kept. For snapshots, at least one rule is required.
    """

    last: Count | None = Field(None, description="How many of the newest copies are kept.")
    hourly: Count | None = Field(None, description="For how many hours one copy is kept.")
    daily: Count | None = Field(None, description="For how many days one copy is kept.")
    weekly: Count | None = Field(None, description="For how many weeks one copy is kept.")
    monthly: Count | None = Field(None, description="For how many months one copy is kept.")
    yearly: Count | None = Field(None, description="For how many years one copy is kept.")

    def retention(self) -> Retention:
        """Return the rules, 0 for those that are not set."""
        return Retention(**self.model_dump(exclude_none=True))
