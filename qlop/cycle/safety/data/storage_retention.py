"""Check that a backup lets the retention of its storage cut no history without an approval."""

from collections.abc import Iterator
from dataclasses import astuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from qlop.cycle.safety.consent.orders import has_begun
from qlop.cycle.safety.data.retentions import unprotected
from qlop.cycle.safety.finding import refused
from qlop.model.action.action import BackUpGuest, OlderBackups
from qlop.model.archives.archives import Archive, is_sent_by_qlop
from qlop.model.archives.retention import Retention, kept, storage_key
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import in_force
from qlop.model.orders.orders import RenameCluster
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.reading import Known


def check_storage_retention(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the backups after which PVE would delete more than one own backup that is kept."""
    for planned in plan.on_guests:
        action = planned.action
        if not isinstance(action, BackUpGuest) or action.older is not OlderBackups.BY_STORAGE:
            continue
        if why := _why_unsafe(inputs, planned, action):
            yield refused(planned, "retention", f"lets storage {action.storage} {why}")


def _why_unsafe(inputs: PlanInput, planned: PlannedAction, action: BackUpGuest) -> str:
    defaults = inputs.observed.job_defaults.get((action.node, action.storage))
    if not isinstance(defaults, Known):
        return "apply a retention that is not known"
    if _is_approved(inputs, action, defaults.value.keep):
        return ""
    service = inputs.desired.services.get(planned.service)
    if service is None or service.backup is None or service.backup.storage != action.storage:
        return "delete backups that no manifest declares"
    backups = unprotected(inputs, action.vmid, action.storage)
    if backups is None:
        return "delete backups that could not be listed"

    now = inputs.cluster_now
    times = {now, *(backup.taken_at for backup in backups)}
    left = kept(times, defaults.value.keep, _zone_of_node(inputs, action))
    usable = {
        now,
        *(backup.taken_at for backup in backups if backup.is_usable or backup.lacks_key),
    }
    promised = kept(usable, service.backup.keep, service.backup.schedule.zone)
    deleted = [backup for backup in backups if backup.taken_at not in left]
    lost = [backup for backup in deleted if backup.taken_at in promised]
    foreign = _of_other_people(inputs, deleted)
    if len(lost) > 1:
        return f"delete {len(lost)} backups that the manifest keeps"
    if len(foreign) > 1 or _of_other_people(inputs, lost):
        return "delete backups that qlop did not make"
    return ""


def _is_approved(inputs: PlanInput, action: BackUpGuest, keep: Retention) -> bool:
    """Return whether an approval is in force for a retention that has no higher count."""
    approvals = in_force(inputs.orders, inputs.now).approvals
    for node in inputs.observed.nodes:
        note = inputs.history.retentions.get(storage_key(action.storage, node))
        if note is None or note.approval is None or note.policy.keep.keeps_everything:
            continue
        order = approvals.get(note.approval)
        counts = zip(astuple(note.policy.keep), astuple(keep), strict=True)
        if order and has_begun(order, inputs.now) and all(old <= new for old, new in counts):
            return True
    return False


def _zone_of_node(inputs: PlanInput, action: BackUpGuest) -> str:
    archives = inputs.observed.archives
    of_site = inputs.desired.cluster.policy.timezone
    zones = archives.zones if archives is not None else {}
    try:
        return ZoneInfo(zones.get(action.node, of_site)).key
    except ZoneInfoNotFoundError, ValueError:
        return of_site


def _of_other_people(inputs: PlanInput, backups: list[Archive]) -> list[Archive]:
    renames = in_force(inputs.orders, inputs.now).renames
    names = {order.old for order in renames if isinstance(order, RenameCluster)}
    names.add(inputs.desired.cluster.name)
    return [backup for backup in backups if not is_sent_by_qlop(backup, names)]
