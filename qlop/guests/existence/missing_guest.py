"""Hold guests that have run and no longer exist, instead of creating empty ones.

The data of a deleted guest exists only in its backups. A new, empty guest would look healthy,
use the VMID that a restore needs, and let the retention delete the good backups.
"""

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.existence import last_seen, own_backups
from qlop.guests.ownership import ownership
from qlop.model.desired.state import DesiredGuest, ExistingSource
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import VmId
from qlop.model.local_time import utc_text
from qlop.model.observed.last_known import KnownGuest, VanishedGuest
from qlop.model.observed.reading import Unknown
from qlop.model.observed.state import Observed, ObservedBackup
from qlop.model.orders import Recreate
from qlop.model.plan.questions import Questions
from qlop.model.plan.verdict import Held, Hold

RESTORES = frozenset({"qmrestore", "vzrestore"})

_NOT_RECREATED = "This guest has run, so qlop does not create a new, empty one."


def hold(builder: PlanBuilder, want: DesiredGuest) -> Held | None:
    """Return the hold of a missing guest that has run, None if the guest may be created."""
    line = builder.ownership.generations.get(want.replica)
    if line is not None and line.is_in_doubt:
        return _doubt_hold(want, line.line[-1].vmid)
    gone = last_seen.vanished(builder).get(want.replica)
    if gone is None or not want.has_data:
        return None
    if not gone.guest.has_run and not gone.guest.generation:
        return None  # A successor stands for a guest that has run, also before its first start.
    can_continue = ownership.previous(builder.ownership, want.replica) is not None
    if recreation(builder, want) and (can_continue or not isinstance(want.source, ExistingSource)):
        return None
    return _held(builder, want, gone)


def recreation(builder: PlanBuilder, want: DesiredGuest) -> Recreate | None:
    """Return the order to give up the guest that is missing now, None if there is none."""
    gone = last_seen.vanished(builder).get(want.replica)
    order = builder.orders.recreations.get(want.replica)
    return order if order and gone and order.missing_since == gone.since else None


def _doubt_hold(want: DesiredGuest, vmid: VmId) -> Held:
    return Held(
        reason=Hold.REPLACEMENT,
        message=f"Guest {vmid} was being replaced, and its successor was not found. The successor"
        f" may have newer data, so qlop does not start or change guest {vmid}.",
        remedy=f"If the successor exists, or you have restored it: `qlop claim {want.name} VMID`."
        f" To continue with guest {vmid}: `qlop claim {want.name} {vmid}`.",
    )


def _held(builder: PlanBuilder, want: DesiredGuest, gone: VanishedGuest) -> Held:
    guest, observed = gone.guest, builder.source.observed
    builder.ask(Questions(deleted=frozenset() if gone.deletion else frozenset({guest.vmid})))
    listed = own_backups.OwnBackups(builder, want).restorable()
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
    predecessor = ownership.previous(builder.ownership, want.replica)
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
    found = None if isinstance(listed, Unknown) else own_backups.best(listed)
    newest = found.backup if found is not None else None
    return Held(
        reason=Hold.MISSING,
        message=f"{who} no longer exists. {_deletion_text(builder, gone)} {consequence}"
        f" {_backup_text(listed, newest)}",
        remedy=f"{_restore_text(observed, want, guest, newest)} {recreate}".rstrip(),
    )


def _deletion_text(builder: PlanBuilder, gone: VanishedGuest) -> str:
    deletion = gone.deletion or last_seen.deletion_of(builder, gone)
    if deletion is None or deletion.at is None:
        noticed = utc_text(gone.since)
        return f"qlop noticed it at {noticed}; no task list shows who deleted it."
    return f"{deletion.by} deleted it at {utc_text(deletion.at)}."


def _backup_text(listed: object, newest: ObservedBackup | None) -> str:
    if newest is not None:
        return f"Newest backup: {utc_text(newest.taken_at)} on storage {newest.storage}."
    if isinstance(listed, Unknown):
        return f"Its backups could not be listed: {listed.reason}."
    return "No storage has a backup of it."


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
