"""The intervals in which PVE can repeat a job evenly."""

from datetime import timedelta

INTERVALS = tuple(
    timedelta(minutes=minutes)
    for minutes in (1, 2, 3, 4, 5, 6, 10, 12, 15, 20, 30, 60, 120, 180, 240, 360, 480, 720, 1440)
)
"""The intervals that divide an hour or a day."""


def event_of(interval: timedelta) -> str:
    """Return one of the ``INTERVALS`` as a calendar event of PVE."""
    hours, minutes = divmod(interval // timedelta(minutes=1), 60)
    if hours == 0:
        return f"*/{minutes}"
    if hours < 24:
        return f"*/{hours}:00"
    return "00:00"
