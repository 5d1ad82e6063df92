"""Check that replacements lose no data, and that only one of the two guests runs.

This uses only the owner marks, the observation and the manifests.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import assert_never

from qlop.model.action import action as act
from qlop.model.action.action import (
    CloneGuest,
    ConfigureGuest,
    Creation,
    MarkForReplacement,
    ReassignDisk,
)
from qlop.model.desired.change_policy import REPLACE, ChangeMode, ReplacementOrder
from qlop.model.desired.source_name import has_version
from qlop.model.desired.state import CloneSource
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import OwnerMark, parse_mark, strip_mark
from qlop.model.ids import ReplicaId, VmId
from qlop.model.messages.finding import Finding
from qlop.model.plan import relocation
from qlop.model.plan.plan import OtherGuest, Plan, PlanInput, PlannedAction
from qlop.safety.data.disk_data import NEW_VOLUME, is_approved_loss
from qlop.safety.finding import refused
from qlop.safety.identity.lineage import last_turn
from qlop.safety.identity.restores import is_just_restored, is_ordered_swap
from qlop.safety.managed_guests import ManagedGuest, managed_guests

Managed = dict[VmId, ManagedGuest]


def check_replacements(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield actions that would lose a disk, create a second guest, or replace a guest unasked."""
    excluded = source.orders.not_ours
    managed = {
        vmid: one
        for vmid, one in managed_guests(source).items()
        if vmid not in excluded or one.mark.hardware_id == one.config.hardware_id
    }
    shut_down: set[VmId] = set()
    moved: set[tuple[VmId, str]] = set()
    created: dict[VmId, OwnerMark] = {}
    for planned in plan.on_guests:
        match planned.action:
            case (act.CreateGuest() | act.CloneGuest() | act.RestoreGuest()) as action:
                yield from _check_creation(managed, planned, action, created)
            case act.MarkForReplacement() as action:
                yield from _check_marking(source, managed, planned, action)
                _apply_mark(managed, action)
            case act.ReassignDisk() as action:
                yield from _check_disk_move(managed, planned, action, shut_down, created)
                moved.add((action.vmid, action.slot))
            case act.StartGuest() | act.ResumeGuest():
                yield from _check_start(source, managed, planned, shut_down, moved)
            case act.ConfigureGuest() as action:
                yield from _check_new_disks(source, managed, planned, action)
                yield from _check_successor(managed, planned)
            case act.ResizeDisk() | act.AssignPool():
                yield from _check_successor(managed, planned)
            case act.ShutdownGuest() as action:
                shut_down.add(action.vmid)
            case (
                act.RegenerateCloudInit() | act.RebootGuest() | act.RestartUnit() | act.WriteFile()
                | act.ProvisionGuest() | act.UpdatePackages() | act.CheckSoftware()
                | act.RestartGuest() | act.ResetGuest() | act.SetServers() | act.MigrateGuest()
                | act.CreateSnapshot() | act.DeleteSnapshot() | act.RollbackSnapshot()
                | act.DestroyGuest() | act.BackUpGuest() | act.DeleteBackup() | act.ProtectBackup()
                | act.StopCopy() | act.DeleteCopy() | act.CleanIdentity() | act.MakeTemplate()
            ):  # fmt: skip
                pass
            case _ as never:
                assert_never(never)


def _apply_mark(managed: Managed, action: MarkForReplacement) -> None:
    """Give the guest its new mark, so that later actions of the plan are checked with it."""
    mark = parse_mark(action.writes.get("description", ""))
    if action.vmid in managed and mark is not None:
        managed[action.vmid] = replace(managed[action.vmid], mark=mark)


def is_predecessor(source: PlanInput, vmid: VmId) -> bool:
    """Return whether a guest was replaced, and its successor has all disks that should move."""
    managed = managed_guests(source)
    if vmid not in managed:
        return False
    old = managed[vmid]
    in_use = _in_use([old, *_other_guests(managed, _replica(old), vmid)])
    successors = [in_use] if in_use is not None and in_use is not old else []
    wanted = {
        disk.slot
        for want in source.desired.guests.values()
        if (want.service, want.index) == _replica(old)
        for disk in want.disks
    }
    arrived = {slot for successor in successors for slot in successor.config.disks}
    moving = set(old.mark.moved_disks)
    return (
        bool(old.mark.next_build and successors)
        and moving & wanted <= arrived
        and moving.isdisjoint(old.config.disks)
    )


def _in_use(guests: list[ManagedGuest]) -> ManagedGuest | None:
    """Return the guest that the line names. Without a line it is the newest one."""
    last = last_turn(guests)
    if last is None:
        return max(guests, key=lambda one: one.mark.generation)
    return next((one for one in guests if one.guest.vmid == last.vmid), None)


def _replica(managed: ManagedGuest) -> ReplicaId:
    return managed.mark.service, managed.mark.index


def _other_guests(managed: Managed, replica: ReplicaId, vmid: VmId) -> list[ManagedGuest]:
    """Return the guests of a replica, except ``vmid``."""
    return [
        other
        for other in managed.values()
        if other.guest.vmid != vmid and _replica(other) == replica
    ]


def _check_creation(
    managed: Managed,
    planned: PlannedAction,
    action: Creation,
    created: dict[VmId, OwnerMark],
) -> Iterator[Finding]:
    params = (
        {"description": action.description} if isinstance(action, CloneGuest) else action.params
    )
    mark = parse_mark(params.get("description", ""))
    if mark is not None:
        created[action.vmid] = mark
    others = _other_guests(managed, (planned.service, planned.index), action.vmid)
    if not others:
        return
    in_use = _in_use(others)
    if in_use is None:
        if mark is None or [turn.vmid for turn in mark.line[-1:]] != [action.vmid]:
            yield refused(planned, "doubled", "creates a guest that does not continue the line")
        return
    is_awaited = all(other.mark.next_build for other in others)
    if mark is None or not is_awaited or mark.generation <= in_use.mark.generation:
        yield refused(planned, "doubled", f"creates a second guest beside {in_use.guest.vmid}")
    is_beside = mark is None or [turn.vmid for turn in mark.line[-1:]] != [action.vmid]
    taken = set(in_use.mark.moved_disks) & params.keys() if is_beside else set()
    # A restore can't leave a disk out. Its older copy is detached before the move.
    if taken and not isinstance(action, act.RestoreGuest):
        yield refused(
            planned, "carried", f"creates {min(taken)}, which is moved from the old guest"
        )


def _check_marking(
    source: PlanInput, managed: Managed, planned: PlannedAction, action: MarkForReplacement
) -> Iterator[Finding]:
    want = source.desired.guests.get(action.subject)
    if action.vmid not in managed or want is None:
        yield refused(planned, "replaced", "replaces a guest although no manifest asks for it")
        return
    config, old = managed[action.vmid].config, managed[action.vmid].mark
    notes, written = config.options.get("description", ""), action.writes.get("description", "")
    new = parse_mark(written)
    is_same_owner = new is not None and _without_replacement(new) == _without_replacement(old)
    keeps_notes = isinstance(notes, str) and strip_mark(written) == strip_mark(notes)
    is_only_mark = action.writes.keys() <= {"description", "onboot"}
    if not (is_same_owner and keeps_notes and is_only_mark):
        yield refused(planned, "replaced", "writes more than the mark of a replacement")
    if is_ordered_swap(source, planned):
        moved = source.orders.relocations.get(action.vmid)
        agreed = set(moved.kept or ()) if moved is not None else set()
        if not agreed.issuperset(action.moved_disks) or planned.impact is not Impact.DATA_LOSS:
            yield refused(planned, "data-loss", "loses data, but its impact does not say so")
        return
    follows = isinstance(want.source, CloneSource) and want.source.follows
    asks = want.change_policy.of(REPLACE, planned.impact) is ChangeMode.ASK
    if not old.build and not (follows and asks and planned.impact is Impact.DATA_LOSS):
        yield refused(planned, "replaced", "replaces a guest whose source is unknown")
    persistent = {disk.slot for disk in want.disks if disk.persistent}
    moving = persistent & config.disks.keys() if want.kind is action.kind else set()
    if set(action.moved_disks) != moving:
        yield refused(planned, "carried", "does not move the persistent disks")
    data = {
        slot
        for slot, disk in config.disks.items()
        if disk.storage is not None and not disk.is_cdrom and slot != "efidisk0"
    }
    has_own_data = not moving and not has_version(action.build)  # See ``check_followers``.
    loses_data = len(data - moving) > 1 or has_own_data or bool(config.unused)
    if loses_data and planned.impact is not Impact.DATA_LOSS:
        yield refused(planned, "data-loss", "loses data, but its impact does not say so")


def _without_replacement(mark: OwnerMark) -> OwnerMark:
    return replace(mark, next_build="", moved_disks=(), line=mark.line[1:])


def _check_new_disks(
    source: PlanInput, managed: Managed, planned: PlannedAction, action: ConfigureGuest
) -> Iterator[Finding]:
    """Check that no empty disk is created in place of a persistent one."""
    if action.vmid not in managed:
        return
    own = managed[action.vmid]
    is_in_use = [turn.vmid for turn in own.mark.line[-1:]] == [action.vmid]
    if is_in_use and (is_approved_loss(source, planned) or is_just_restored(source, planned)):
        return
    # The guest in use may get an existing volume. In a successor, it would block the move.
    empty = {slot for slot, one in action.set.items() if not is_in_use or NEW_VOLUME.match(one)}
    for other in _other_guests(managed, _replica(own), action.vmid):
        new = (empty & set(other.mark.moved_disks)) - own.config.disks.keys()
        is_next = all(
            turn.vmid in {action.vmid, other.guest.vmid} for turn in other.mark.line[-1:]
        )
        if other.mark.generation < own.mark.generation and is_next and new:
            yield refused(planned, "carried", f"creates an empty {min(new)} in place of the data")


def _check_successor(managed: Managed, planned: PlannedAction) -> Iterator[Finding]:
    """Check that a successor is changed only while its predecessor is the active guest.

    An active guest needs other values. A successor must also not start with its node, beside
    the active guest.
    """
    action = planned.action
    active = _active_predecessor(managed, action.vmid)
    if active is None:
        return
    guest, other = active.guest, _required_guest(planned)
    power = guest.power if guest.power is not Power.UNKNOWN else None
    expected = (guest.vmid, active.mark, active.config.hardware_id, power)
    if other is None or (other.vmid, other.mark, other.hardware_id, other.power) != expected:
        yield refused(
            planned, "premise", f"does not require that guest {guest.vmid} is the active one"
        )
    if isinstance(action, ConfigureGuest) and action.set.get("onboot") == "1":
        yield refused(
            planned, "two-at-once", f"would start with its node beside guest {guest.vmid}"
        )


def _required_guest(planned: PlannedAction) -> OtherGuest | None:
    return planned.precondition.other_guest if planned.precondition is not None else None


def _active_predecessor(managed: Managed, vmid: VmId) -> ManagedGuest | None:
    """Return the active guest that ``vmid`` will replace, None if there is none."""
    if vmid not in managed:
        return None
    successor = managed[vmid]
    older = [
        other
        for other in _other_guests(managed, _replica(successor), vmid)
        if other.mark.generation < successor.mark.generation
        and other.mark.hardware_id == other.config.hardware_id
    ]
    if not older:
        return None
    last = last_turn([successor, *older])
    if last is not None:
        awaiting = (one for one in older if one.guest.vmid == last.vmid and one.mark.next_build)
        is_running = successor.guest.power is Power.RUNNING
        return None if is_running or successor.mark.next_build else next(awaiting, None)
    previous = max(older, key=lambda other: other.mark.generation)
    has_all_disks = set(previous.mark.moved_disks).isdisjoint(previous.config.disks)
    has_taken_over = has_all_disks and (
        previous.guest.power is Power.STOPPED or successor.guest.power is Power.RUNNING
    )
    return None if has_taken_over else previous


def _check_disk_move(
    managed: Managed,
    planned: PlannedAction,
    action: ReassignDisk,
    shut_down: set[VmId],
    created: Mapping[VmId, OwnerMark],
) -> Iterator[Finding]:
    if action.vmid not in managed:
        return  # ``_check_ownership`` refuses this action.
    old = managed[action.vmid]
    mark = old.mark
    if (
        not mark.next_build
        or action.slot not in mark.moved_disks
        or action.slot not in old.config.disks
    ):
        yield refused(planned, "carried", "moves a disk that must not be moved")
    if old.guest.power is not Power.STOPPED and action.vmid not in shut_down:
        yield refused(planned, "running", "takes a disk from a guest that may be running")
    if planned.precondition is None or planned.precondition.power is not Power.STOPPED:
        yield refused(planned, "running", "does not require that the guest is stopped")
    successor = created.get(action.successor)
    if successor is None and action.successor in managed:
        successor, config = managed[action.successor].mark, managed[action.successor].config
        if action.slot in config.disks:
            yield refused(planned, "carried", "moves a disk to a slot that is in use")
        other = _required_guest(planned)
        if other is None or (other.mark, other.hardware_id) != (successor, config.hardware_id):
            yield refused(planned, "premise", "expects another successor than there is")
    if (
        successor is None
        or (successor.service, successor.index) != _replica(old)
        or successor.generation <= mark.generation
        or successor.next_build
    ):
        yield refused(planned, "carried", "moves a disk to a guest that is not the successor")


def _check_start(
    source: PlanInput,
    managed: Managed,
    planned: PlannedAction,
    shut_down: set[VmId],
    moved: set[tuple[VmId, str]],
) -> Iterator[Finding]:
    own = managed.get(planned.action.vmid)
    service = source.desired.services.get(planned.service)
    start_first = service is not None and service.update.order is ReplacementOrder.START_FIRST
    replica = (planned.service, planned.index)
    for other in _other_guests(managed, replica, planned.action.vmid):
        vmid, mark = other.guest.vmid, other.mark
        is_successor = own is None or own.mark.generation > mark.generation
        waiting = {slot for slot in mark.moved_disks if (vmid, slot) not in moved}
        if is_successor and mark.next_build and waiting & other.config.disks.keys():
            yield refused(planned, "carried", "starts a guest without its disks")
        is_retired = (
            own is not None
            and [turn.vmid for turn in own.mark.line[-1:]] == [own.guest.vmid]
            and bool(mark.next_build)
        )
        is_retired |= relocation.is_retired(source, other.guest)  # It is on a dead node.
        stays_off = is_retired and other.config.options.get("onboot") != "1"
        is_off = other.guest.power is Power.STOPPED or (
            stays_off and other.guest.power is Power.UNKNOWN
        )
        if is_off or vmid in shut_down:
            continue
        if not (start_first and is_successor and mark.next_build and not mark.moved_disks):
            yield refused(planned, "two-at-once", f"starts a guest beside {vmid}")
