"""Ask before backups interrupt a guest: in mode ``stop`` or ``suspend``, or so at other times.

Backups go on until then, in the mode that they had, or without an interruption.
"""

from collections.abc import Mapping

from qlop.model.action.action import EditObject
from qlop.model.action.action_id import action_id
from qlop.model.archives.backup_job import KEEP_ALL, MODE, PRUNE, SCHEDULE, job_of
from qlop.model.cluster.cluster_object import ObservedObject
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredService
from qlop.model.features.backups import BackupMode, BackupPolicy
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan import missing_zone
from qlop.model.plan.plan import Change, PlannedObject
from qlop.model.times.schedule import pve_calendar_event
from qlop.rules.builder import approvals
from qlop.rules.builder.capacity import Capacity
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import can_start
from qlop.rules.gates import interruption

_EFFECTS = {BackupMode.STOP.value: "shuts down", BackupMode.SUSPEND.value: "pauses"}


def without_interruption(
    builder: PlanBuilder,
    service: DesiredService,
    options: Mapping[str, str],
    have: ObservedObject | None,
) -> Mapping[str, str]:
    """Return those changes of a job that need no approval."""
    if not _asks(builder, service):
        return options
    if have is None:
        return {**options, MODE: BackupMode.SNAPSHOT.value}
    rest = {key: value for key, value in options.items() if key != MODE}
    if have.options.get(MODE) in _EFFECTS and SCHEDULE in rest:
        del rest[SCHEDULE]
        is_keeping = rest.pop(PRUNE, None) == KEEP_ALL
        if rest or is_keeping:  # The retention was checked only for the new schedule.
            rest[PRUNE] = KEEP_ALL
    return rest


def request(
    builder: PlanBuilder,
    service: DesiredService,
    options: Mapping[str, str],
    have: ObservedObject | None,
) -> None:
    """Write the options of a job if they are approved, together with its mode and schedule."""
    old = have.options if have is not None else {}
    new = {key: old[key] for key in (MODE, SCHEDULE) if key in old} | {**options}
    edit = EditObject(about=job_of(service.name), options=new)
    planned = PlannedObject(
        id=action_id(edit),
        action=edit,
        reason=f"each backup ({new.get(SCHEDULE)}) {_EFFECTS[new[MODE]]} the guests of {service.name}",
        found=have,
        impact=Impact.DOWNTIME,
        changes=tuple(
            Change(field=key, old=old.get(key, ""), new=value, impact=Impact.DOWNTIME)
            for key, value in options.items()
        ),
    )
    if held := approvals.approval_hold(builder, planned, f"to change backups: {planned.reason}"):
        builder.set_object_verdict(edit.subject, held)
    else:
        builder.add_object_action(planned)


def own_mode(
    builder: PlanBuilder, service: DesiredService, policy: BackupPolicy, *, may_ask: bool
) -> BackupMode:
    """Return the mode of the backups that qlop makes itself, or ask for that of the manifest.

    No job stores the mode. So its approval counts until it is revoked.
    """
    if missing_zone.backup_waits(builder.inputs, service):
        return BackupMode.SNAPSHOT
    if not _asks(builder, service):
        return policy.mode
    options = {MODE: policy.mode.value, SCHEDULE: pve_calendar_event(policy.schedule.cron)}
    key = action_id(EditObject(about=job_of(service.name), options=options))
    given, now = builder.inputs.orders.approvals.get(key), builder.inputs.now
    if given is not None and given.has_begun(now):
        return policy.mode
    if may_ask:  # Otherwise the question would replace the next attempt to write the job.
        request(builder, service, options, None)
    return BackupMode.SNAPSHOT


def stop_warnings(guest: ObservedGuest, capacity: Capacity) -> tuple[str, ...]:
    """Return a warning if a backup in mode ``stop`` would leave a guest down."""
    found = interruption.obstacles(guest, capacity) if guest.power is Power.RUNNING else ()
    held = can_start.reboot_hold(guest, found, "After a backup with mode: stop, the start")
    return (f"{held.message} {held.remedy}",) if held else ()


def _asks(builder: PlanBuilder, service: DesiredService) -> bool:
    guests = (builder.inputs.desired.guests[name] for name in service.guests)
    return (
        service.backup is not None
        and service.backup.mode.value in _EFFECTS
        and any(
            one.change_policy.of_impact(Impact.DOWNTIME) is not ChangeMode.DO for one in guests
        )
    )
