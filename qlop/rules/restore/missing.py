"""Restore a missing guest from a backup, because a person ordered it.

It gets its old VMID. If another guest has that one, it gets a new VMID and continues its lineage.

If a restore is interrupted, PVE keeps an empty VM with the VMID (``create_vm`` in
PVE/API2/Qemu.pm: "state is NOT cleaned up"). The next attempt overwrites it.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace

from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.desired.state import BackupSource, DesiredGuest, ExistingSource, Identity
from qlop.model.guest.device import is_cloud_init_drive
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.lineage import Lineage, extended
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.last_known import VanishedGuest
from qlop.model.observed.state import BackupContent, ObservedGuest
from qlop.model.observed.task_words import WAIT_FOR_TASK, task_text
from qlop.model.orders.orders import Restore
from qlop.model.reading import Unknown
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Held, Hold, held_in
from qlop.rules.builder.backup_content import content_of
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal
from qlop.rules.changes import leftovers
from qlop.rules.creation import choose_vmid, creation_actions, restored_disks, restored_options
from qlop.rules.existence import (
    interrupted_creation,
    last_seen,
    offline_guests,
    own_backups,
    possible_duplicate,
)
from qlop.rules.ownership import ownership
from qlop.rules.placement import choose_node

_ELSEWHERE = "If the storage is full, repeat the restore with `--storage STORAGE`."


def plan_guests(builder: PlanBuilder, missing: Iterable[DesiredGuest]) -> list[DesiredGuest]:
    """Plan the ordered restores of missing guests; return the other guests."""
    others = []
    for want in missing:
        with builder.planning(want.name):
            if not _plan_guest(builder, want):
                others.append(want)
    return others


def _plan_guest(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Plan the restore of a guest. Return False if no person has ordered it."""
    gone = last_seen.vanished(builder).get(want.replica)
    order = builder.orders.restores.get(want.replica)
    if gone is None or not isinstance(order, Restore) or order.missing_since != gone.since:
        return False
    proposal = _restore(builder, want, order, gone)
    builder.add_actions(want.name, None, want.replica, proposal)
    offer_earlier(builder, want)
    return True


def offer_earlier(builder: PlanBuilder, want: DesiredGuest) -> None:
    """Add the next best backup to the hold of a guest whose restore or swap has failed."""
    order = builder.orders.restores.get(want.replica)
    if not isinstance(order, Restore):
        return
    held, offer = held_in(builder.verdicts[want.name].verdict), after_failure(builder, want, order)
    content = builder.inputs.observed.backup_contents.get(order.volume)
    if held is not None and held.reason is Hold.MISSING and isinstance(content, Unknown):
        remedy = f"{held.remedy} To give up the restore: `qlop revoke {order.id}`."
        builder.reword_hold(want.name, replace(held, remedy=remedy))
    elif held is not None and held.reason in {Hold.BACKOFF, Hold.HALF_MADE} and offer:
        builder.reword_hold(want.name, replace(held, remedy=f"{offer} {held.remedy}"))


def after_failure(builder: PlanBuilder, want: DesiredGuest, order: Restore) -> str:
    """Return the offer of the next best backup if an ordered restore has failed, else nothing."""
    failures = builder.inputs.history.failures.items()
    if not any(
        does(action, Verb.RESTORE, want.name) and failure.at >= order.at
        for action, failure in failures
    ):
        return ""
    own = own_backups.OwnBackups(builder, want)
    before = own.instead_of(order.volume)
    if before is None:
        give_up = f" To give it up: `qlop revoke {order.id}`." if order.replaces else ""
        return f"The restore has failed. {_ELSEWHERE}{give_up}"
    is_copy = before.volume.partition(":")[2] == order.volume.partition(":")[2]
    which = (
        f"its copy on {before.storage}" if is_copy else f"the one from {utc_text(before.taken_at)}"
    )
    return (
        f"The restore has failed. If the backup is damaged, take {which}:"
        f" {own.command(before)}. {_ELSEWHERE}"
    )


def _restore(
    builder: PlanBuilder, want: DesiredGuest, order: Restore, gone: VanishedGuest
) -> Proposal:
    known = gone.guest
    content = content_of(builder, order.volume)
    if isinstance(content, Held):
        return Proposal(held=content)
    leftover = interrupted_creation.find(builder, want.replica)
    last_vmid = known.vmid
    if leftover is not None and known.vmid in builder.inputs.observed.guests:
        last_vmid = leftover.guest.vmid  # An earlier attempt may have taken a new VMID.
    held = _vmid_hold(builder, want, last_vmid) or _existence_hold(builder, want)
    if held is not None:
        return Proposal(held=held)
    source = BackupSource(
        volume=order.volume,
        storage=StorageId(order.storage) if order.storage else None,
        node=content.node,
        identity=Identity.SAME,
        ignores_disk_size=bool(order.ignores_disk_size),
        build=""
        if isinstance(want.source, ExistingSource)
        else restored_options.kept_build(want, content),
        connects=restored_options.to_connect(want, content, known),
    )
    guest = replace(want, source=source, kind=content.kind)
    vmid = _vmid(builder, guest, last_vmid)
    if isinstance(vmid, Held):
        return Proposal(held=vmid)
    line = _line(builder, want, gone, vmid)
    request = creation_actions.CreationRequest(
        cluster=builder.inputs.desired.cluster.name,
        guest=guest,
        vmid=vmid,
        observed=builder.inputs.observed,
        templates=builder.templates,
        capacity=builder.capacity,
        generation=line[-1].generation if line else known.generation,
        line=line,
        reason=f"{order.by} ordered to restore it",
        over_remains=vmid in builder.inputs.observed.guests,
        last_node=known.node,
    )

    node = _place(builder, request, source, content)
    if isinstance(node, Held):
        return Proposal(held=node)
    builder.vmids.add(vmid)
    return creation_actions.propose_creation(request, node)


def _vmid(builder: PlanBuilder, want: DesiredGuest, last: VmId) -> VmId | Held:
    """Return the VMID ``last``, or a new one if somebody else's guest has it."""
    other = builder.inputs.observed.guests.get(last)
    if other is None or _is_own_remains(builder, other):
        return last
    return choose_vmid.choose(builder, replace(want, vmid=None))


def _line(builder: PlanBuilder, want: DesiredGuest, gone: VanishedGuest, vmid: VmId) -> Lineage:
    """Return the lineage for the owner mark. It keeps the backups of the old VMID with the guest."""
    found = builder.ownership.generations.get(want.replica)
    if vmid == gone.guest.vmid:
        return found.lineage if found is not None else ()
    # The old turn ended with the deletion. Later backups of that VMID are of the other guest.
    since = gone.since + builder.inputs.cluster_ahead
    if gone.deletion is not None:
        since = gone.deletion.at or since
    if found is not None:
        return extended(found.lineage, found.next_generation, vmid, since)
    return extended(gone.guest.lineage, gone.guest.generation + 1, vmid, since)


def _place(
    builder: PlanBuilder,
    request: creation_actions.CreationRequest,
    source: BackupSource,
    content: BackupContent,
) -> NodeName | Held:
    """Return the node for a restore, if possible one without leftovers or a replica of the guest.

    PVE adds such volumes to a restored VM as unused disks, and fails at an old cloud-init drive.
    """
    observed, vmid = request.observed, request.vmid
    remains, volumes = observed.guests.get(vmid), leftovers.before_restore(builder, vmid)
    targets = restored_disks.layout(content, source.storage, request.guest.disks).targets
    slot = next(
        (one.slot for one in content.config.disks.values() if is_cloud_init_drive(one)), ""
    )
    drives = {
        node: drive
        for node in observed.nodes
        if (drive := leftovers.drive_on(volumes, targets.get(slot), node, observed))
    }
    with_disks = {one.node for one in volumes if not observed.is_shared(one.storage)}

    def place(avoided: Collection[NodeName]) -> NodeName | Held:
        def refuses(node: NodeName) -> choose_node.Refusal:
            if remains is not None and node != remains.node:
                return Hold.NO_NODE, f"is not {remains.node}, which has the incomplete guest"
            return (Hold.NO_NODE, "has old volumes of the guest") if node in avoided else None

        return creation_actions.place(request, builder.inputs.desired.cluster, refuses)

    # The wish to ignore the size is for the node with the most free space.
    others = set() if source.ignores_disk_size else with_disks - {request.last_node}
    for avoided in filter(None, ({*others, *drives}, {*drives})):
        if not isinstance(node := place(avoided), Held):
            return node
    node = place(())
    return (
        leftovers.restore_hold(drives[node])
        if not isinstance(node, Held) and node in drives
        else node
    )


def _vmid_hold(builder: PlanBuilder, want: DesiredGuest, vmid: VmId) -> Held | None:
    """Return the hold while the guest with this VMID is busy, locked or unread."""
    other = builder.inputs.observed.guests.get(vmid)
    if other is None:
        return None
    task = builder.tasks.get(vmid)
    if task is not None:
        return Held(
            reason=Hold.TASK_RUNNING,
            message=f"{task.user} is running {task_text(task.verb)} on VMID {vmid}.",
            remedy=WAIT_FOR_TASK,
        )
    creation = builder.inputs.history.interrupted_creations.get(vmid)
    is_own = creation is not None and creation.verb is Verb.RESTORE
    if (
        is_own
        and not other.lock
        and (held := leftovers.process_hold(other, builder.inputs.observed))
    ):
        return held
    if is_own and other.lock == "create" and builder.inputs.observed.is_online(other.node):
        return _locked_remains(other)
    if _is_own_remains(builder, other):
        return None
    builder.reread.add(vmid)  # Root may restore it, and write its owner mark last.
    return ownership.unread_at(builder.ownership, vmid, f"That guest may be {want.name}.")


def _is_own_remains(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    creation = builder.inputs.history.interrupted_creations.get(guest.vmid)
    is_own = creation is not None and creation.verb is Verb.RESTORE
    return is_own and interrupted_creation.is_empty_vm(guest)


def _locked_remains(guest: ObservedGuest) -> Held:
    """Return the hold of a restore whose last task has died. Only root can remove its lock."""
    tool = "qm" if guest.kind is GuestKind.VM else "pct"
    return Held(
        reason=Hold.HALF_MADE,
        message=f"Guest {guest.vmid} on {guest.node} is left over from an interrupted restore. It is"
        " incomplete, and locked (create).",
        remedy=f"Run on {guest.node}: `{tool} unlock {guest.vmid} && {tool} destroy {guest.vmid}`."
        " qlop then restores the guest.",
    )


def _existence_hold(builder: PlanBuilder, want: DesiredGuest) -> Held | None:
    """Return why the guest may still exist with another VMID, None if it certainly does not."""
    held = possible_duplicate.why_it_may_exist(builder, want)
    return held or offline_guests.why_it_may_exist(builder, want)
