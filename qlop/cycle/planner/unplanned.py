"""Give verdicts to guests that a bug keeps qlop from planning.

The status judges outages from these verdicts as from those of a real plan. So each guest has its
usual name and VMID, and keeps its hold if that decides whether it is down: it is missing, awaits
its adoption, or was removed. The bug may be in any rule, so this module calls few of them.
"""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Final

from qlop.features.objects.plan import cluster_objects
from qlop.features.restore_tests.plan import plan_copies
from qlop.model import bugs
from qlop.model.bugs import Hides, Part, PartKind
from qlop.model.desired import pruning
from qlop.model.desired.change_policy import POWER
from qlop.model.desired.site_policy import Prune
from qlop.model.desired.state import DesiredGuest, ExistingSource
from qlop.model.guest.guest import Power
from qlop.model.guest.purpose import Purpose, purpose_of
from qlop.model.ids import GuestName, ReplicaId, StorageId, VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.active_orders import Orders
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.status.outage import IF_MISSING_WITH_BUG
from qlop.model.verdict import Held, Hold, SubjectVerdict, merged
from qlop.rules import unmanaged_guests
from qlop.rules.adoption import lost_mark
from qlop.rules.builder.guest_errors import GUEST_HOLD, REPORT
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.by_hand import detection, left_off
from qlop.rules.existence import converted_guest, deleted_by_hand, last_seen, unreadable_guest
from qlop.rules.ownership import left_vmid
from qlop.rules.preconditions import in_flight
from qlop.rules.preconditions.cluster_hold import cluster_hold
from qlop.rules.removal import waiting_for_deletion

_OBJECT_HOLD: Final = Held(
    reason=Hold.BUG,
    message="A bug in qlop keeps it from planning, so this object is not changed.",
    remedy=REPORT,
)
_MISSING: Final = Held(
    reason=Hold.MISSING,
    message="The guest no longer exists.",
    remedy=IF_MISSING_WITH_BUG,
)
_NOT_ADOPTED: Final = Held(reason=Hold.ADOPTION, message="qlop does not manage the guest yet.")
_NOT_IN_USE: Final = Held(
    reason=Hold.ORPHANED,
    message="The guest was replaced, or removed from the manifests. It stays as it is.",
)


def _step(name: str) -> Part:
    return Part(PartKind.JUDGEMENT, name, Hides.PROBLEMS)


def all_unplanned(inputs: PlanInput) -> Plan:
    """Return a plan without actions, records, requests or questions, for a cycle that has failed."""
    plan = Plan(revision=inputs.desired.revision, actions=(), verdicts=_from_journal(inputs))
    plan = replace(plan, left_off=_recorded_stops(inputs))
    with bugs.contained(_step("the objects of the cluster")):
        objects = {
            subject: SubjectVerdict(subject=subject, vmid=None, verdict=_OBJECT_HOLD)
            for subject in cluster_objects.declared(inputs.desired)
        }
        plan = replace(plan, object_verdicts=objects)
    builder = _builder(inputs)
    if builder is None:
        return plan

    for name, verdict in plan.verdicts.items():
        builder.set_verdict(name, verdict.vmid, verdict.verdict)
    held = bugs.attempt(_step("the quorum"), partial(cluster_hold, inputs), None)
    if held is None:
        _hold_guests(builder)
    else:
        hold_declared(builder, held)
    with bugs.contained(_step("guests that people have shut down")):
        plan = replace(plan, left_off=_left_off(builder))
    with bugs.contained(_step("guests that people have deleted")):
        plan = replace(plan, deleted_by_hand=deleted_by_hand.find(builder))
    with bugs.contained(_step("unmanaged guests")):
        plan = replace(plan, unmanaged=unmanaged_guests.unmanaged(builder))
    with bugs.contained(_step("guests with an unknown owner")):
        plan = replace(plan, unknown=unreadable_guest.unknown(builder))
    return replace(plan, verdicts=dict(builder.verdicts))


def hold_declared(builder: PlanBuilder, held: Held) -> None:
    """Give the same hold to each declared guest."""
    for name, want in builder.inputs.desired.guests.items():
        owned = builder.ownership.owned.get(want.replica)
        vmid = owned.vmid if owned is not None else None
        builder.set_verdict(name, vmid, held)


def hold_guest(builder: PlanBuilder, want: DesiredGuest) -> None:
    """Hold a declared guest whose planning has raised an error, and keep its room."""
    guest = builder.ownership.owned.get(want.replica)
    builder.hold_unplanned(want.name, guest.vmid if guest is not None else None, GUEST_HOLD)
    with builder.planning(want.name):
        vmid, held = _vmid_and_hold(builder, want)
        builder.hold_unplanned(want.name, vmid, merged(held, GUEST_HOLD) or held)
    with builder.planning(want.name):
        # The capacity has the guests that exist, and an action in flight reserves its own room.
        if not in_flight.hold_if_busy(builder, want.name, want.replica) and guest is None:
            _keep_room(builder, want)


def _keep_room(builder: PlanBuilder, want: DesiredGuest) -> None:
    """Reserve the memory and the space that a missing guest had on its node."""
    gone = last_seen.vanished(builder).get(want.replica)
    if gone is None:
        return
    node = gone.guest.node
    memory = want.memory_bytes if want.power is Power.RUNNING else 0
    builder.capacity.add_guest(node, want.service, memory)
    if gone.guest.hardware is None:
        return
    for disk in gone.guest.hardware.disks:
        name = StorageId(disk.volume.partition(":")[0])
        if storage := builder.inputs.observed.storages.get((name, node)):
            builder.capacity.reserve_space(storage, disk.size_bytes)


def hold_orphan(
    builder: PlanBuilder, name: GuestName, replica: ReplicaId, guest: ObservedGuest
) -> None:
    """Hold a removed or replaced guest whose planning has raised an error."""
    builder.hold_unplanned(name, guest.vmid, GUEST_HOLD)
    if replica not in builder.wanted and not guest.template:
        builder.removed.add(name)  # The fuse must see the whole removal.
    with builder.planning(name):
        held = _orphan_hold(builder, replica, guest)
        builder.hold_unplanned(name, guest.vmid, merged(held, GUEST_HOLD) or held)


def keep_predecessor(
    builder: PlanBuilder, name: GuestName, replica: ReplicaId, guest: ObservedGuest
) -> None:
    """Hold a replaced guest, because the guest in use is not planned."""
    held = _orphan_hold(builder, replica, guest)
    builder.set_verdict(name, guest.vmid, merged(held, GUEST_HOLD) or held)


def _from_journal(inputs: PlanInput) -> dict[GuestName, SubjectVerdict]:
    """Return the declared guests with the VMIDs that the journal knows. This needs no rule."""
    oldest_first = sorted(inputs.history.last_known.values(), key=lambda known: known.generation)
    vmids = {known.replica: known.vmid for known in oldest_first}
    return {
        name: SubjectVerdict(subject=name, vmid=vmids.get(want.replica), verdict=GUEST_HOLD)
        for name, want in inputs.desired.guests.items()
    }


def _recorded_stops(inputs: PlanInput) -> dict[GuestName, datetime | None]:
    """Return the guests whose shutdown by a person the journal knows. This needs no rule."""
    stops: dict[GuestName, datetime | None] = {}
    for vmid, watched in inputs.history.watched.items():
        guest = inputs.observed.guests.get(vmid)
        is_off = guest is not None and guest.power is Power.STOPPED
        if is_off and any(change.field == POWER for change in watched.changes):
            stops[watched.name] = None
    return stops


def _builder(inputs: PlanInput) -> PlanBuilder | None:
    """Return a builder, without the orders if these cause an error. None if that fails too."""
    with bugs.contained(_step("the orders of people")):
        builder = PlanBuilder(inputs)
        bugs.passed(_step("the owners of the guests"))
        return builder
    with bugs.contained(_step("the owners of the guests")):
        return PlanBuilder(replace(inputs, orders=Orders()))
    return None


def _hold_guests(builder: PlanBuilder) -> None:
    wants = builder.inputs.desired.guests.values()
    for want in wants:
        if guest := builder.ownership.owned.get(want.replica):
            builder.set_verdict(want.name, guest.vmid, GUEST_HOLD)
    with bugs.contained(_step("missing guests")):
        for want in wants:
            builder.set_verdict(want.name, *_vmid_and_hold(builder, want))
    with bugs.contained(_step("removed and replaced guests")):
        for replica, guest in _orphans(builder):
            name = waiting_for_deletion.last_known_name(builder, guest, replica)
            builder.set_verdict(name, guest.vmid, _orphan_hold(builder, replica, guest))
    with bugs.contained(_step("temporary copies")):
        for replica, guest in sorted(builder.ownership.copies.items()):
            if purpose_of(replica[0]) is not Purpose.TEMPLATE:
                builder.set_verdict(
                    plan_copies.copy_name(builder, replica), guest.vmid, GUEST_HOLD
                )
        for vms in builder.built.values():
            for vm in vms:
                if not vm.guest.template:
                    builder.set_verdict(vm.name, vm.guest.vmid, GUEST_HOLD)
    with bugs.contained(_step("busy and unreadable guests without a manifest")):
        in_flight.hold_rest(builder)
        unreadable_guest.hold_orphans(builder)
        unreadable_guest.hold_replaced(builder)


def _vmid_and_hold(builder: PlanBuilder, want: DesiredGuest) -> tuple[VmId | None, Held]:
    """Return the VMID and the hold of a declared guest that is not planned."""
    guest = builder.ownership.owned.get(want.replica)
    if guest is not None and guest.template:
        return guest.vmid, converted_guest.hold(builder, want, guest) or GUEST_HOLD
    if guest is not None:
        return guest.vmid, GUEST_HOLD
    if running := builder.in_flight.get(want.replica):
        return running.intended.vmid, GUEST_HOLD
    if unreadable := unreadable_guest.of_replica(builder, want.replica):
        return unreadable[0].vmid, GUEST_HOLD
    if _was_deleted(builder, want):
        return None, _MISSING
    if not isinstance(want.source, ExistingSource) or want.replica in builder.ownership.duplicates:
        return None, GUEST_HOLD

    exists = want.vmid in builder.inputs.observed.guests
    if not exists or left_vmid.has_left(builder.ownership, builder.inputs.history, want):
        return None, _NOT_ADOPTED
    return want.vmid, lost_mark.hold(builder, want) or _NOT_ADOPTED


def _was_deleted(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Return whether a guest that has run is gone. It may only have lost its owner mark."""
    gone = last_seen.vanished(builder).get(want.replica)
    if gone is None or not (gone.guest.has_run or gone.guest.generation):
        return False
    other = builder.inputs.observed.guests.get(gone.guest.vmid)
    if other is None or other.template or not isinstance(other.config, Known):
        return True
    if other.config.value.hardware_id == gone.guest.hardware_id:
        return False
    deletion = gone.deletion or last_seen.deletion_of(builder, gone)
    return deletion is not None and deletion.at is not None


def _orphans(builder: PlanBuilder) -> Iterator[tuple[ReplicaId, ObservedGuest]]:
    """Yield the removed and replaced guests, in the order in which a real plan names them."""
    owners = builder.ownership
    for replica in sorted(owners.owned.keys() - builder.wanted.keys()):
        yield replica, owners.owned[replica]
    for replica in sorted(owners.predecessors.keys() | owners.successors.keys()):
        for guest in owners.predecessors.get(replica, ()):
            yield replica, guest
        if replica in owners.successors and replica not in builder.wanted:
            yield replica, owners.successors[replica]


def _orphan_hold(builder: PlanBuilder, replica: ReplicaId, guest: ObservedGuest) -> Held:
    """Return the hold of a removed or replaced guest that is not planned."""
    if guest.template or not builder.inputs.observed.is_online(guest.node):
        return GUEST_HOLD
    if replica in builder.orders.undeleted:
        return _NOT_IN_USE
    mode = pruning.mode_of(builder.inputs.desired, replica)
    is_stopped = guest.power is Power.STOPPED
    was_replaced = replica in builder.wanted
    if mode is Prune.NEVER or (mode is Prune.STOP and is_stopped):
        is_retired = pruning.keeps(builder.inputs.desired, replica)
        needs_decision = not is_retired and not was_replaced
        return replace(_NOT_IN_USE, is_intended=is_retired, is_stuck=needs_decision)
    return _NOT_IN_USE if was_replaced and is_stopped else GUEST_HOLD


def _left_off(builder: PlanBuilder) -> dict[GuestName, datetime | None]:
    for want in builder.inputs.desired.guests.values():
        watch_stop(builder, want)
    return left_off.find(builder)


def watch_stop(builder: PlanBuilder, want: DesiredGuest) -> None:
    """Look whether a person has shut a guest down. The journal may not have that yet."""
    guest = builder.ownership.owned.get(want.replica)
    if guest is None or guest.power is Power.RUNNING or want.replica in builder.in_flight:
        return
    builder.watched[guest.vmid] = detection.watch(builder, want, guest)
