"""Say what a changed key does later, where its values and the actions of a plan do not show it."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import timedelta

from qlop.cycle.controller import features
from qlop.model.archives.retention import Retention
from qlop.model.desired.site_policy import PRUNE_FATES
from qlop.model.desired.state import DesiredService, Snapshots
from qlop.model.ids import ServiceName
from qlop.model.messages.text import names_text
from qlop.model.outcomes.changed_key import SNAPSHOTS, ChangedKey
from qlop.model.outcomes.key_outcome import TakesEffect
from qlop.model.plan.key_change import FILE, SERVICE, KeyChange
from qlop.model.plan.plan import PlanInput
from qlop.model.times.local_time import utc_text
from qlop.model.times.schedule import Schedule
from qlop.model.times.windows import CronWindow, Window, spans_around

NOT_DESCRIBED = "A bug in qlop hides the effect of this change."


def effect_of(change: KeyChange, inputs: PlanInput) -> str:
    """Return the effect of a change of one document or file. Empty if its values say enough."""
    try:
        return " ".join(_sentences(change, inputs))
    except Exception:  # noqa: BLE001 - the plan and both values are still right
        return NOT_DESCRIBED


def in_effect(inputs: PlanInput, changes: Iterable[ChangedKey]) -> PlanInput:
    """Return the inputs without the snapshot schedules that can't run, so that none is promised."""
    guests = dict(inputs.desired.guests)
    for change in changes:
        if change.key == SNAPSHOTS and change.reach is TakesEffect.NO_EFFECT:
            for name in change.guests:
                guests[name] = replace(guests[name], snapshots=Snapshots())
    return replace(inputs, desired=replace(inputs.desired, guests=guests))


def _sentences(change: KeyChange, inputs: PlanInput) -> Iterator[str]:
    desired = inputs.desired
    name = change.names[0]
    key = change.key
    if not (key or change.new):
        return
    if change.kind == SERVICE:
        service = desired.services[ServiceName(name)]
        yield from _of_service(service, key, inputs) if key else _of_new(service, inputs)
    elif change.kind == "Cluster":
        yield from _of_policy(change, inputs)
    elif change.kind == FILE:
        services = desired.services.values()
        if users := [
            own.name for own in services if own.provision and name in own.provision.files
        ]:
            yield f"The playbooks or the script of {names_text(users)} will run again."
    elif re.match(r"$|schedule|keep|renew", key):
        yield from _of_scheduled(change.kind, name, inputs)


def _of_new(service: DesiredService, inputs: PlanInput) -> Iterator[str]:
    """Yield what qlop will do to a new service later. It may inherit this."""
    yield from _of_service(service, "backup", inputs)
    yield from _of_service(service, "snapshots", inputs)
    policy = inputs.desired.guests[service.guests[0]].change_policy
    if unasked := policy.unasked_interruptions():
        yield f"These need no approval: {', '.join(unasked)}."
    if service.healing:
        yield "The service has rules for healing."
    if service.os_updates is not None:
        yield from _updates(service, inputs)
    if service.access is not None:
        yield features.final_access_text(service, inputs)


def _of_service(service: DesiredService, key: str, inputs: PlanInput) -> Iterator[str]:
    guest = inputs.desired.guests[service.guests[0]]
    if key.startswith("osUpdates"):
        yield from _updates(service, inputs)
    elif re.match(r"allowFrom|access$|access\.mode", key):
        yield features.final_access_text(service, inputs)
    elif re.match(r"backup($|\.enabled|\.schedule|\.keep)", key) and service.backup:
        yield from _copies("backup", service.backup.schedule, service.backup.keep, inputs)
    elif re.match(r"snapshots($|\.schedule|\.retain)", key) and guest.snapshots.schedule:
        yield from _copies("snapshot", guest.snapshots.schedule, guest.snapshots.retain, inputs)
    elif key.startswith("windows"):
        yield from _openings(guest.windows, inputs)
    elif key.startswith("changes"):
        yield "This rule applies to all later changes, and to those that wait now."


def _updates(service: DesiredService, inputs: PlanInput) -> Iterator[str]:
    updates = service.os_updates
    if updates is None:
        yield "qlop installs no updates."
        return
    reboots = "and reboots the guest if they need it" if updates.may_reboot else "without a reboot"
    yield f"qlop installs updates each time the window opens, {reboots}."
    yield from _openings(updates.windows, inputs)


def _of_policy(change: KeyChange, inputs: PlanInput) -> Iterator[str]:
    key = change.key
    policy = inputs.desired.cluster.policy
    services = inputs.desired.services.values()
    if re.match(r"policy\.(windows|blackouts|timezone)", key):
        changed = [window for window in policy.windows if f"{key}.".startswith(_key_of(window))]
        windows = changed or policy.windows
        yield from _openings(windows, inputs)
        updated = [own.name for own in services if _is_updated_in(own, windows)]
        if updated:
            yield f"qlop then installs the updates of {names_text(updated)}."
    if key == "policy.timezone":
        saved = [own.name for own in services if own.backup]
        of_whom = f", also for the backups of {names_text(saved)}" if saved else ""
        yield f"Schedules without a zone of their own follow this zone{of_whom}."
    values = filter(None, (change.old, change.new))
    has_mode = any("mode:" in value or not value.startswith("{") for value in values)
    if (key == "policy.prune" and has_mode) or key == "policy.prune.mode":
        yield f"{PRUNE_FATES[policy.prune.mode]}, unless their service has its own rule."


def _key_of(window: Window) -> str:
    return f"policy.windows.{window.name}."


def _is_updated_in(service: DesiredService, windows: Iterable[Window]) -> bool:
    own = service.os_updates.windows if service.os_updates is not None else ()
    return any(window in own for window in windows)


def _of_scheduled(kind: str, name: str, inputs: PlanInput) -> Iterator[str]:
    desired = inputs.desired
    if kind == "DatabaseDump":
        dump = next(dump for dump in desired.dumps if dump.name == name)
        yield from _copies("dump", dump.schedule, dump.keep, inputs)
    elif kind == "RestoreTest":
        test = next(test for test in desired.restore_tests if test.name == name)
        yield from _next("test", test.schedule, inputs)
    elif kind == "Template" and (renew := desired.templates[name].renew):
        yield from _next("build", renew, inputs)


def _copies(noun: str, schedule: Schedule, keep: Retention, inputs: PlanInput) -> Iterator[str]:
    yield from _next(noun, schedule, inputs)
    if not keep.keeps_everything:
        yield f"qlop keeps {keep.text()}, and asks first if this deletes {noun}s sooner."


def _next(noun: str, schedule: Schedule, inputs: PlanInput) -> Iterator[str]:
    times = CronWindow(
        name=noun, cron=schedule.cron, duration=timedelta(minutes=1), zone=schedule.zone
    )
    if coming := spans_around(times, (), inputs.now)[1]:
        yield f"The next scheduled {noun} is at {utc_text(coming[0])}."


def _openings(windows: Iterable[Window], inputs: PlanInput) -> Iterator[str]:
    for window in windows:
        last, coming = spans_around(window, inputs.desired.cluster.policy.blackouts, inputs.now)
        if last is not None and inputs.now < last[1]:
            yield f"Window {window.name} is open now, until {utc_text(last[1])}."
        elif coming is not None:
            yield f"Window {window.name} opens next at {utc_text(coming[0])}."
