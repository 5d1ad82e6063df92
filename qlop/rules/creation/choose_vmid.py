"""Choose a VMID for a new guest that has no backups or disks of an earlier guest.

A guest with such a VMID would inherit the old backups, and the retention would delete them.
"""

from dataclasses import replace
from datetime import timedelta

from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.ids import StorageId, VmId
from qlop.model.messages.text import sentence
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.vmid_uses import NOT_READ, VmidUses
from qlop.model.orders.orders import Restore
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.times.local_time import utc_seconds_text
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.existence import last_seen
from qlop.rules.ownership import ownership
from qlop.rules.removal import waiting_for_deletion

_PAUSE = timedelta(hours=1)
"""With ``unique`` in ``next-id``, each failed attempt uses up a VMID, so attempts must be rare."""

_CREATIONS = (Verb.CREATE, Verb.CLONE, Verb.RESTORE)
_LIFT = "Or change the datacenter option next-id in PVE: extend its range, or turn enforce off."


def choose(builder: PlanBuilder, want: DesiredGuest) -> VmId | Held:
    """Return the VMID for a new guest, or why no VMID is available."""
    uses = builder.inputs.observed.vmid_uses or NOT_READ
    if want.vmid is not None:
        return _declared(builder, want, want.vmid, uses)
    builder.ask(Questions(vmid_uses=True))
    reserved = builder.inputs.history.reservations.get(want.replica)
    low, high = want.vmid_range
    if (
        reserved is not None
        and reserved.vmid in uses.used_before
        and (held := _pause(builder, want, reserved.vmid))
    ):
        return held
    if (
        reserved is not None
        and low <= reserved.vmid <= high
        and builder.is_free(reserved.vmid)
        and reserved.vmid not in uses.volumes
        and reserved.vmid not in uses.in_jobs
        and not uses.is_refused(reserved.vmid)
    ):
        return _unread_hold_of(builder, want, reserved.vmid) or reserved.vmid
    if vmid := builder.free_vmid(low, high):
        return _unread_hold_of(builder, want, vmid) or vmid
    if uses.policy is not None and any(uses.is_refused(VmId(one)) for one in range(low, high + 1)):
        return Held(
            reason=Hold.NO_FREE_VMID,
            message=f"Every VMID from {low} to {high} is in use, or PVE refuses it.",
            remedy=f"Give the service or the cluster another vmidRange. {_LIFT}",
        )
    return Held(
        reason=Hold.NO_FREE_VMID,
        message=f"Every VMID from {low} to {high} is in use, by a guest or by the backups,"
        " disks or backup jobs of a deleted one.",
        remedy="Give the service or the cluster a larger vmidRange.",
    )


def _pause(builder: PlanBuilder, want: DesiredGuest, vmid: VmId) -> Held | None:
    """Return the wait of a guest whose failed creation has used up ``vmid`` for good."""
    for action, failure in builder.inputs.history.failures.items():
        at = failure.at + _PAUSE
        if builder.inputs.now < at and any(does(action, verb, want.name) for verb in _CREATIONS):
            builder.ask(Questions(vmids=frozenset({vmid})))
            builder.replan_at(at)
            return Held(
                reason=Hold.BACKOFF,
                message=sentence(
                    f"PVE allows VMID {vmid} only once, and the creation failed: {failure.message}"
                ),
                remedy=f"Correct the cause. qlop takes another VMID at {utc_seconds_text(at)}.",
                is_stuck=True,
            )
    return None


def _storages(want: DesiredGuest) -> set[StorageId]:
    """Return the storages that the manifest names for the disks of a guest."""
    named = (getattr(want.source, "storage", None), *(disk.storage for disk in want.disks))
    return {storage for storage in named if storage is not None}


def _unread_hold_of(builder: PlanBuilder, want: DesiredGuest, vmid: VmId) -> Held | None:
    """Return ``unread_hold`` for a guest. The order for it may ignore silent backup storages."""
    storages, uses = _storages(want), builder.inputs.observed.vmid_uses
    held = unread_hold(builder, vmid, storages)
    if held is None or uses is None or not uses.unread or uses.unread_backups & storages:
        return held
    order = builder.orders.restores.get(want.replica)
    if isinstance(order, Restore) and isinstance(want.source, BackupSource):
        command, is_ignored = "restore", bool(order.ignores_unreadable)
    elif want.replica in builder.ownership.owned:
        return held
    else:
        command = "recreate" if want.replica in last_seen.vanished(builder) else ""
        is_ignored = builder.orders.ignore_unreadable(want.replica)
    if is_ignored and not replace(uses, unread=()).gaps(vmid, storages):
        return None
    if is_ignored or not command:
        return held
    name = f" {want.name}" if command == "recreate" else ""
    return replace(
        held,
        remedy="Bring the storage back. To accept that the retention may delete such backups,"
        f" repeat `qlop {command}{name}` with `--ignore-unreadable`.",
    )


def unread_hold(
    builder: PlanBuilder, vmid: VmId, storages: set[StorageId] | None = None
) -> Held | None:
    """Ask for the leftovers of a VMID, and return a hold while they are unknown.

    Disks count on ``storages``, by default on all.
    """
    builder.ask(Questions(vmid_uses=True, vmids=frozenset({vmid})))
    uses = builder.inputs.observed.vmid_uses or NOT_READ
    why = "; ".join(uses.gaps(vmid, storages))
    if not why:
        return None
    builder.vmids.add(vmid)  # The next guest asks for another one.
    return Held(
        reason=Hold.NO_FREE_VMID,
        message=f"qlop can't check which VMIDs are free: {why}. Backups of a deleted guest may be"
        " there, and a new guest with its VMID would inherit them.",
        remedy=_unread_remedy(uses, storages),
    )


def _unread_remedy(uses: VmidUses, storages: set[StorageId] | None) -> str:
    """Return how to go on. A storage that the guest needs for its disks can't be disabled."""
    silent = uses.unread_backups | uses.unread_disks.keys()
    if needed := silent & (storages or set()):
        return (
            f"Bring storage {', '.join(sorted(needed))} back, or name another one in the manifest."
        )
    names = sorted(silent if storages is None else uses.unread_backups)
    if not names:
        return "No action needed: qlop reads the lists again within a minute."
    commands = ", ".join(f"`pvesm set {name} --disable 1`" for name in names)
    return (
        "Bring the storage back. To go on without it, choose a vmidRange that no deleted guest has"
        f" used. Then run on a node: {commands}. Enable the storage again when it is back."
    )


def _declared(builder: PlanBuilder, want: DesiredGuest, vmid: VmId, uses: VmidUses) -> VmId | Held:
    """Return the VMID in the manifest, or why it can't be used.

    A backup job may contain it already. Backups and disks of an earlier guest of the same replica
    do not count.
    """
    other = builder.inputs.observed.guests.get(vmid)
    if other is not None or not builder.is_free(vmid):
        user = owner_text(builder, other) if other else "a guest that is being created"
        return Held(
            reason=Hold.NOT_OURS,
            message=f"VMID {vmid} is used by {user}.",
            remedy="Choose another vmid in the manifest.",
        )
    if uses.is_refused(vmid):
        builder.ask(Questions(vmid_uses=True, vmids=frozenset({vmid})))
        why = "was used before" if vmid in uses.used_before else "is outside the enforced range"
        return Held(
            reason=Hold.NO_FREE_VMID,
            message=f"PVE refuses VMID {vmid}, because it {why}.",
            remedy=f"Choose another vmid in the manifest. {_LIFT}",
        )
    if _belonged_to(builder, want, vmid):
        return vmid
    unread, remains = _unread_hold_of(builder, want, vmid), uses.volumes.get(vmid)
    if remains is None:
        return unread or vmid
    return Held(
        reason=Hold.NO_FREE_VMID,
        message=f"VMID {vmid} still has {'a backup' if remains.is_backup else 'a disk'} of a"
        f" deleted guest, {remains.volume}. A new guest with this VMID would inherit it.",
        remedy="Choose another vmid in the manifest, or delete the backups and disks of the"
        " deleted guest.",
    )


def _belonged_to(builder: PlanBuilder, want: DesiredGuest, vmid: VmId) -> bool:
    """Return whether an earlier guest of the same replica had this VMID."""
    vanished = last_seen.vanished(builder).get(want.replica)
    reserved = builder.inputs.history.reservations.get(want.replica)
    return (vanished is not None and vanished.guest.vmid == vmid) or (
        reserved is not None and reserved.vmid == vmid
    )


# Describe the guest that has a VMID: its type, node and owner.


def owner_text(builder: PlanBuilder, guest: ObservedGuest) -> str:
    """Return a guest with its owner, such as ``VM shop on pve1, which qlop does not manage``."""
    kind = guest.kind.noun
    if guest.template:
        kind += " template"
    # PVE lists a VM without a name as "VM 105".
    name = "" if guest.name == f"VM {guest.vmid}" else guest.name
    described = f"{kind} {name or '(unnamed)'} on {guest.node}"
    if not isinstance(guest.config, Known):
        return f"{described}, whose configuration qlop has not read"
    replica = ownership.replicas(builder.ownership).get(guest.vmid)
    if replica is None:
        return f"{described}, which qlop does not manage"
    if replica in builder.wanted:
        return f"{described}, which qlop manages as {builder.wanted[replica].name}"
    name = waiting_for_deletion.last_known_name(builder, guest, replica)
    return f"{described}, which qlop manages as {name} (removed from the manifests)"
