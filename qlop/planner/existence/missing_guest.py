"""Hold guests that have run and no longer exist, instead of creating empty ones.

The data of a deleted guest exists only in its backups. A new, empty guest would look healthy,
use the VMID that a restore needs, and let the retention delete the good backups.
"""

from qlop.model.desired.state import DesiredGuest, ExistingSource, WhenMissing
from qlop.model.guest.guest import GuestKind
from qlop.model.local_time import utc_text
from qlop.model.observed.last_known import KnownGuest, VanishedGuest
from qlop.model.observed.reading import Known, Unknown
from qlop.model.observed.state import Observed, ObservedBackup
from qlop.model.plan.questions import Questions
from qlop.model.plan.verdict import Held, Hold
from qlop.planner.builder.plan_builder import PlanBuilder
from qlop.planner.builder.proposal import replica_of
from qlop.planner.existence import last_seen

RESTORES = frozenset({"qmrestore", "vzrestore"})

_NOT_RECREATED = "This guest has run, so qlop does not create a new, empty one."


def hold(builder: PlanBuilder, want: DesiredGuest) -> Held | None:
    """Return the hold of a missing guest that has run, None if the guest may be created."""
    gone = last_seen.vanished(builder).get(replica_of(want))
    if gone is None or not gone.guest.has_run or want.when_missing is WhenMissing.RECREATE:
        return None
    order = builder.orders.recreations.get(replica_of(want))
    is_ordered = order is not None and order.missing_since == gone.since
    if is_ordered and not isinstance(want.source, ExistingSource):
        return None
    return _held(builder, want, gone)


def _held(builder: PlanBuilder, want: DesiredGuest, gone: VanishedGuest) -> Held:
    guest, observed = gone.guest, builder.source.observed
    vmids = frozenset({guest.vmid})
    builder.ask(Questions(missing=vmids, deleted=frozenset() if gone.deletion else vmids))
    kind = "VM" if guest.kind is GuestKind.VM else "Container"
    who = f"{kind} {guest.vmid} ({guest.name}), last seen on {guest.node},"
    task = builder.tasks.get(guest.vmid)
    if task is not None and task.verb in RESTORES:
        return Held(
            reason=Hold.MISSING,
            message=f"{who} was deleted. {task.user} began to restore it at"
            f" {utc_text(task.started_at)}.",
            remedy="Wait for the restore to finish. qlop then manages the guest again.",
        )
    consequence, recreate = _NOT_RECREATED, ""
    if not isinstance(want.source, ExistingSource):
        recreate = f"To build an empty guest instead: `qlop recreate {want.name}`."
    predecessor = builder.ownership.owned.get(replica_of(want))
    if predecessor is not None:
        consequence = (
            f"This guest had replaced guest {predecessor.vmid} on {predecessor.node}, which still exists"
            " with the data from before the replacement. qlop does not change that guest."
        )
        recreate = (
            f"To continue with guest {predecessor.vmid} instead: `qlop recreate {want.name}`."
        )
    template = observed.guests.get(guest.vmid)
    if template is not None and template.template:
        return Held(
            reason=Hold.MISSING,
            message=f"{who} was converted to a template and no longer has the owner mark of"
            f" {want.name}. {_NOT_RECREATED}",
            remedy=recreate,
        )
    newest = _newest_backup(observed, guest)
    return Held(
        reason=Hold.MISSING,
        message=f"{who} no longer exists. {_deletion_text(builder, gone)} {consequence}"
        f" {_backup_text(observed, guest, newest)}",
        remedy=f"{_restore_text(observed, want, guest, newest)} {recreate}".rstrip(),
    )


def _deletion_text(builder: PlanBuilder, gone: VanishedGuest) -> str:
    deletion = gone.deletion or last_seen.deletion_of(builder, gone)
    if deletion is None or deletion.at is None:
        noticed = utc_text(gone.since)
        return f"qlop noticed it at {noticed}; no task list shows who deleted it."
    return f"{deletion.by} deleted it at {utc_text(deletion.at)}."


def _newest_backup(observed: Observed, guest: KnownGuest) -> ObservedBackup | None:
    backups = observed.backups.get(guest.vmid)
    listed = backups.value if isinstance(backups, Known) else ()
    fitting = (backup for backup in listed if backup.kind is guest.kind)
    return max(fitting, key=lambda each: (each.taken_at, each.volume, each.node), default=None)


def _backup_text(observed: Observed, guest: KnownGuest, newest: ObservedBackup | None) -> str:
    if newest is not None:
        return f"Newest backup: {utc_text(newest.taken_at)} on storage {newest.storage}."
    backups = observed.backups.get(guest.vmid)
    if isinstance(backups, Known):
        return "No storage has a backup of it."
    why = f": {backups.reason}" if isinstance(backups, Unknown) else ""
    return f"Its backups could not be listed{why}."


def _restore_text(
    observed: Observed, want: DesiredGuest, guest: KnownGuest, newest: ObservedBackup | None
) -> str:
    if newest is None:
        return "If you have a backup elsewhere, restore it under the same VMID."
    other = observed.guests.get(guest.vmid)
    if other is not None:
        return (
            f"VMID {guest.vmid} is now used by another guest ({other.name or 'unnamed'} on"
            f" {other.node}). Delete or renumber that guest. Then restore {want.name}: `qlop"
            f" restore {want.name}`."
        )
    return f"To restore it: `qlop restore {want.name}`."
