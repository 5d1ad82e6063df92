"""Compare time zones, and find the one that the nodes use."""

from collections import Counter
from collections.abc import Mapping
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from qlop.model.ids import NodeName

_HALF_A_YEAR = timedelta(days=182)
"""Two time zones may agree only in summer or only in winter."""


def is_same_time(one: str, other: str, now: datetime) -> bool:
    """Return whether two time zones have the same time, now and in half a year."""
    if one == other:
        return True
    try:
        zones = ZoneInfo(one), ZoneInfo(other)
    except ZoneInfoNotFoundError, ValueError:
        return False
    days = (now, now + _HALF_A_YEAR)
    return all(
        day.astimezone(zones[0]).utcoffset() == day.astimezone(zones[1]).utcoffset()
        for day in days
    )


def of_nodes(zones: Mapping[NodeName, str] | None, now: datetime) -> str:
    """Return the zone of the nodes, empty if none is known.

    UTC is the default of many installations, so any other zone wins, and then the most frequent.
    """
    valid = sorted(filter(_exists, (zones or {}).values()))
    local = Counter(zone for zone in valid if not is_same_time(zone, "UTC", now))
    if local:
        return local.most_common(1)[0][0]
    return "UTC" if valid else ""


def _exists(zone: str) -> bool:
    try:
        ZoneInfo(zone)
    except ZoneInfoNotFoundError, ValueError, OSError:
        return False
    return True
