"""Name the snapshots that people may have forgotten."""

from datetime import datetime

from qlop.model.messages.text import first_names
from qlop.model.orders.timed_snapshot import OLD
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.status import Status

_NAMES_MAX = 3


def old_text(status: Status, now: datetime) -> str:
    """Return a sentence with the guests that have such a snapshot, the oldest first, or nothing."""
    oldest: dict[str, datetime] = {}
    for guest in GuestRecords(status):
        for snapshot in guest.snapshots_of_people:
            if snapshot.taken_at is not None and now - snapshot.taken_at > OLD:
                name = guest.short_name
                oldest[name] = min(snapshot.taken_at, oldest.get(name, now))
    if not oldest:
        return ""
    names = [
        f"{name} ({(now - oldest[name]).days} days)"
        for name in sorted(oldest, key=oldest.__getitem__)
    ]
    return f"Old snapshots: {first_names(names, _NAMES_MAX)}."
