"""Check that a successor takes over in order: the old guest stops, its disks move, the new starts.

``check_replacements`` calls these checks, and tells them what earlier actions of the plan do.
"""

from collections.abc import Iterator, Mapping

from qlop.cycle.safety.data.replica_guests import Managed, other_guests, replica_of, vmid_in_use
from qlop.cycle.safety.finding import refused
from qlop.cycle.safety.identity.lineage import last_turn
from qlop.cycle.safety.managed_guests import ManagedGuest
from qlop.model.action.action import ConfigureGuest, ReassignDisk
from qlop.model.desired.change_policy import ReplacementOrder
from qlop.model.desired.source_name import is_restored
from qlop.model.guest.guest import Power
from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.ids import VmId
from qlop.model.messages.finding import Finding
from qlop.model.plan import relocation
from qlop.model.plan.plan import OtherGuest, PlanInput, PlannedAction


def check_successor(managed: Managed, planned: PlannedAction) -> Iterator[Finding]:
    """Yield what is unsafe about a change of a successor that has not taken over yet."""
    action = planned.action
    active = _active_predecessor(managed, action.vmid)
    if active is None:
        return
    vmid = active.guest.vmid
    # If the successor takes over before the action is sent, it needs other values.
    if not _requires_unchanged(planned, active):
        yield refused(planned, "premise", f"does not require that guest {vmid} is the active one")
    if isinstance(action, ConfigureGuest) and action.set.get("onboot") == "1":
        yield refused(planned, "two-at-once", f"would start with its node beside guest {vmid}")


def _active_predecessor(managed: Managed, vmid: VmId) -> ManagedGuest | None:
    """Return the active guest that ``vmid`` will replace, None if there is none."""
    successor = managed.get(vmid)
    if successor is None:
        return None
    older = _older_guests(managed, successor)
    if not older:
        return None

    # The last turn in the owner marks names the guest in use. Without one, disks and power decide.
    turn = last_turn([successor, *older])
    if turn is None:
        previous = max(older, key=lambda old: old.mark.generation)
        if _has_taken_over(successor, previous):
            return None
        return previous

    # A guest that runs, or is itself marked for a replacement, is no waiting successor.
    if successor.guest.power is Power.RUNNING or successor.mark.next_build:
        return None
    for old in older:
        if old.guest.vmid == turn.vmid and old.mark.next_build:
            return old
    return None


def _older_guests(managed: Managed, successor: ManagedGuest) -> list[ManagedGuest]:
    """Return the earlier generations of a guest that have the hardware id of their mark."""
    older = []
    for other in other_guests(managed, replica_of(successor.mark), successor.guest.vmid):
        if other.mark.hardware_id != other.config.hardware_id:
            continue
        if other.mark.generation < successor.mark.generation:
            older.append(other)
    return older


def _has_taken_over(successor: ManagedGuest, previous: ManagedGuest) -> bool:
    """Return whether disks and power show a takeover. This is for marks without a lineage."""
    if _disks_to_give(previous):
        return False
    return previous.guest.power is Power.STOPPED or successor.guest.power is Power.RUNNING


def _disks_to_give(old: ManagedGuest) -> list[str]:
    """Return the slots that should move to the successor, and that the old guest still has."""
    return [slot for slot in old.mark.moved_disks if slot in old.config.disks]


def _requires_unchanged(planned: PlannedAction, other: ManagedGuest) -> bool:
    """Return whether an action is only sent while ``other`` has its present identity and power."""
    required = _required_guest(planned)
    if required is None or required.vmid != other.guest.vmid:
        return False
    if not _has_same_identity(required, other):
        return False
    if other.guest.power is Power.UNKNOWN:
        return required.power is None
    return required.power is other.guest.power


def _required_guest(planned: PlannedAction) -> OtherGuest | None:
    return planned.precondition.other_guest if planned.precondition is not None else None


def _has_same_identity(required: OtherGuest, guest: ManagedGuest) -> bool:
    return required.mark == guest.mark and required.hardware_id == guest.config.hardware_id


def check_disk_move(
    managed: Managed,
    planned: PlannedAction,
    action: ReassignDisk,
    shut_down: set[VmId],
    created: Mapping[VmId, OwnerMark],
) -> Iterator[Finding]:
    """Yield what is unsafe about the move of a disk from the old guest to its successor.

    ``shut_down`` and ``created`` are the guests that earlier actions of the plan stop and create.
    """
    old = managed.get(action.vmid)
    if old is None:
        return  # The check of the ownership refuses this action.
    is_return = _is_return(managed, old, action)
    is_listed = bool(old.mark.next_build) and action.slot in _disks_to_give(old)
    if not (is_return or is_listed):
        yield refused(planned, "carried", "moves a disk that must not be moved")

    if old.guest.power is not Power.STOPPED and action.vmid not in shut_down:
        yield refused(planned, "running", "takes a disk from a guest that may be running")
    # Somebody may start the guest between the plan and the move.
    if planned.precondition is None or planned.precondition.power is not Power.STOPPED:
        yield refused(planned, "running", "does not require that the guest is stopped")

    target_mark = None
    if action.successor in created:
        target_mark = created[action.successor]
    elif action.successor in managed:
        target = managed[action.successor]
        target_mark = target.mark
        if action.slot in target.config.disks:
            yield refused(planned, "carried", "moves a disk to a slot that is in use")
        required = _required_guest(planned)
        if required is None or not _has_same_identity(required, target):
            yield refused(planned, "premise", "expects another successor than there is")

    if is_return:
        return
    if target_mark is None or not _is_successor_of(target_mark, old.mark):
        yield refused(planned, "carried", "moves a disk to a guest that is not the successor")


def _is_return(managed: Managed, holder: ManagedGuest, action: ReassignDisk) -> bool:
    """Return whether the guest in use gets back a disk that it has given away in a swap."""
    for owner in other_guests(managed, replica_of(holder.mark), action.vmid):
        if owner.guest.vmid == action.successor and is_restored(owner.mark.next_build):
            turn = last_turn([holder, owner])
            is_in_use = turn is not None and turn.vmid == action.successor
            return is_in_use and action.slot in owner.mark.moved_disks
    return False


def _is_successor_of(new: OwnerMark, old: OwnerMark) -> bool:
    """Return whether ``new`` is a later guest of the same replica, and is not replaced itself."""
    if replica_of(new) != replica_of(old):
        return False
    return new.generation > old.generation and not new.next_build


def check_start(
    inputs: PlanInput,
    managed: Managed,
    planned: PlannedAction,
    shut_down: set[VmId],
    moved: set[tuple[VmId, str]],
) -> Iterator[Finding]:
    """Yield a finding if a guest would start without its disks, or beside another of its replica.

    ``shut_down`` and ``moved`` are the guests and disks that earlier actions stop and move.
    """
    starting = managed.get(planned.action.vmid)  # None if this plan creates the guest.
    service = inputs.desired.services.get(planned.service)
    starts_first = service is not None and service.update.order is ReplacementOrder.START_FIRST
    replica = (planned.service, planned.index)

    for other in other_guests(managed, replica, planned.action.vmid):
        vmid = other.guest.vmid
        is_newer = starting is None or starting.mark.generation > other.mark.generation
        replaces_other = is_newer and bool(other.mark.next_build)

        unmoved = [slot for slot in _disks_to_give(other) if (vmid, slot) not in moved]
        if replaces_other and unmoved:
            yield refused(planned, "carried", "starts a guest without its disks")

        if vmid in shut_down or _is_off(inputs, other, starting):
            continue
        may_run_together = starts_first and replaces_other and not other.mark.moved_disks
        if not may_run_together:
            yield refused(planned, "two-at-once", f"starts a guest beside {vmid}")


def _is_off(inputs: PlanInput, other: ManagedGuest, starting: ManagedGuest | None) -> bool:
    """Return whether ``other`` is stopped, or has an unknown power and is out of use for good."""
    if other.guest.power is not Power.UNKNOWN:
        return other.guest.power is Power.STOPPED
    # Its node would start it at the next boot.
    if other.config.options.get("onboot") == "1":
        return False
    if relocation.is_retired(inputs, other.guest):  # It is on a dead node.
        return True
    has_taken_over = starting is not None and vmid_in_use(starting.mark) == starting.guest.vmid
    return has_taken_over and bool(other.mark.next_build)
