"""Decide which schedules wait for ``policy.timezone``, because the nodes are not in UTC.

Without that key, times are in UTC. People mean local time, so a new window for the night would
interrupt users by day. Older schedules may be written for UTC, and must neither move nor stop.
Only the journal knows which schedules are older. After its loss, all schedules are new.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from qlop.model.desired.state import Desired, DesiredService
from qlop.model.features.backups import BackupMode
from qlop.model.history.records import GuestsSeen
from qlop.model.messages.finding import Finding
from qlop.model.plan.plan import PlanInput
from qlop.model.times import zones
from qlop.model.times.windows import CronWindow, Window
from qlop.model.verdict import Held, Hold

CODE = "time-zone-missing"


def zone_of_nodes(inputs: PlanInput) -> str:
    """Return the zone of the nodes if it is not UTC and the site names none, else an empty text."""
    if inputs.desired.cluster.policy.has_timezone:
        return ""
    zone = zones.of_nodes(inputs.observed.node_zones, inputs.now)
    return "" if zone == "UTC" else zone


def findings(inputs: PlanInput) -> Iterator[Finding]:
    """Yield the warning that asks for the key."""
    if zone := zone_of_nodes(inputs):
        message = (
            f"The Cluster document has no time zone, but the nodes use {zone}. Your schedules and"
            " typed times are in UTC. New maintenance windows stay closed."
        )
        yield Finding.warning(CODE, message, hint=_remedy(zone))


def window_waits(inputs: PlanInput, window: Window) -> bool:
    """Return whether a window stays closed."""
    return not window.has_own_zone and _waits(inputs, _key_of_window(window))


def backup_waits(inputs: PlanInput, service: DesiredService) -> bool:
    """Return whether the backups that qlop makes itself must not interrupt the guests yet."""
    key = _key_of_backup(service)
    return bool(key) and _waits(inputs, key)


def hold_of(inputs: PlanInput, windows: Iterable[Window], lead: str) -> Held | None:
    """Return the hold of work whose windows all stay closed. ``lead`` names the work."""
    waiting = [window_waits(inputs, window) for window in windows]
    if not waiting or not all(waiting):
        return None
    zone = zone_of_nodes(inputs)
    nodes = f"The nodes use {zone}" if zone else "The zone of the nodes could not be read"
    return Held(
        reason=Hold.WINDOW,
        message=f"{lead}. The window stays closed until the site has a time zone. {nodes}.",
        remedy=_remedy(zone or "ZONE"),
    )


def noted(inputs: PlanInput, seen: GuestsSeen | None) -> GuestsSeen | None:
    """Add the schedules that go on in UTC to a record, if the journal lacks them."""
    history = inputs.history
    if inputs.desired.cluster.policy.timezone != "UTC":
        # No schedule is written for UTC. After a removal of the key, each would open at another time.
        if history.utc_schedules == frozenset():
            return seen
        existing: tuple[str, ...] = ()
    elif history.utc_schedules is None and _is_in_doubt(inputs):
        existing = tuple(sorted({*_keys(inputs.desired)}))
    else:
        return seen
    if history.has_seen_guests:
        return replace(seen or GuestsSeen(at=inputs.now), utc_schedules=existing)
    # A record of its own would end the check for a lost journal.
    return replace(seen, utc_schedules=()) if seen is not None else None


def _waits(inputs: PlanInput, key: str) -> bool:
    if not _is_in_doubt(inputs):
        return False
    if inputs.history.utc_schedules is None:
        return not inputs.history.has_seen_guests  # A new site has no older schedules.
    return key not in inputs.history.utc_schedules


def _is_in_doubt(inputs: PlanInput) -> bool:
    found = inputs.observed.node_zones
    if inputs.desired.cluster.policy.has_timezone or found is None:
        return False
    return zones.of_nodes(found, inputs.now) != "UTC"


def _keys(desired: Desired) -> Iterator[str]:
    windows = [*desired.cluster.policy.windows]
    for want in desired.guests.values():
        windows += want.windows
    for service in desired.services.values():
        if service.os_updates is not None:
            windows += service.os_updates.windows
        if key := _key_of_backup(service):
            yield key
    yield from (_key_of_window(window) for window in windows if not window.has_own_zone)


def _key_of_window(window: Window) -> str:
    """Return the times of a window, as the journal keeps them."""
    if isinstance(window, CronWindow):
        return f"{window.cron.text} for {window.duration.total_seconds():.0f}s"
    days = ",".join(sorted((*map(str, window.weekdays), *window.monthly_days)))
    return f"{days} {window.start}-{window.end}"


def _key_of_backup(service: DesiredService) -> str:
    if service.backup is None or service.backup.mode is BackupMode.SNAPSHOT:
        return ""
    return f"backup {service.backup.schedule.cron.text}"


def _remedy(zone: str) -> str:
    return (
        f"Write `timezone: {zone}` under `policy` in the Cluster document. All schedules then move"
        " to that zone. To keep their times, write `timezone: UTC`."
    )
