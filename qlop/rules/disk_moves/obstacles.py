"""Find why qlop does not move the disks of a guest. No approval overrides these reasons."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from qlop.model.desired.change_policy import POWER, ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.disk_move import spare_bytes
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.node_device import owner_of
from qlop.model.ids import StorageId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.units import GIB
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.capacity import storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import ways_to_move
from qlop.rules.disk_moves.wanted import Move
from qlop.rules.ownership.marks import config_of
from qlop.rules.replacement import disk_handover

Obstacle = tuple[Hold, str, str]
"""The hold, its cause after "because", and what a person can do."""

_AGAIN = "qlop reads it again by itself."


def hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, moves: Sequence[Move]
) -> Held | None:
    """Return the first obstacle. The disks of a guest move together, or not at all."""
    for move in moves:
        for reason, cause, remedy in _obstacles(builder, want, guest, move, moves):
            # The first sentence is the title, which "Resolved" repeats before the disk has moved.
            message = (
                f"qlop can't move {move.slot}, because {cause}. {move.slot} is on storage"
                f" {move.disk.storage}, should be on {move.target}."
            )
            stay = f"To leave the disk where it is, write {move.disk.storage} in the manifest."
            return Held(
                reason=reason, message=message, remedy=f"{remedy} {stay}", setting=move.slot
            )
    return None


def room_for(moves: Sequence[Move]) -> Mapping[StorageId, int]:
    """Return the bytes that each target needs. A copy may take the full size of a thin disk."""
    needed: Counter[StorageId] = Counter()
    for move in moves:
        needed[move.target] += move.size_bytes
    return dict(needed)


def by_hand(guest: ObservedGuest) -> str:
    """Return where a person moves a disk in PVE, as the end of a sentence."""
    menu = "Hardware > Disk Action" if guest.kind is GuestKind.VM else "Resources > Volume Action"
    return f'move the disk in PVE ({menu} > Move Storage), without "Delete source"'


def _obstacles(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    move: Move,
    moves: Sequence[Move],
) -> Iterator[Obstacle]:
    """Yield the obstacles of one move. Each check may rely on those before it."""
    observed = builder.inputs.observed
    yield from _of_storages(observed, guest, move)
    if move.is_protected:
        yield Hold.UNSUPPORTED_CHANGE, *disk_handover.protected(guest)
    yield from _of_volume(guest, move)
    yield from _of_ha(observed, guest, move)
    yield from _of_replication(builder, guest)
    yield from _of_snapshots(builder, guest)
    yield from _of_other_guests(observed, guest, move)
    yield from _of_room(builder, guest, move, room_for(moves)[move.target])
    if move.unread and guest.power in {Power.RUNNING, Power.STOPPED}:
        yield Hold.CONFIG_UNREAD, f"{move.unread} is unknown", _AGAIN
    yield from _of_power(want, guest, move)


def _of_storages(observed: Observed, guest: ObservedGuest, move: Move) -> Iterator[Obstacle]:
    for name in (move.target, move.disk.storage):
        if name is not None and storage_on(observed, name, guest.node) is None:
            remedy = "Check its name, its nodes and its state under Datacenter > Storage."
            yield Hold.NO_STORAGE, f"{guest.node} has no active storage {name}", remedy
    is_vm = guest.kind is GuestKind.VM
    content, label = ("images", "Disk image") if is_vm else ("rootdir", "Container")
    if content not in observed.storages[move.target, guest.node].content:
        remedy = f'Add "{label}" to its Content under Datacenter > Storage.'
        yield Hold.NO_STORAGE, f'{move.target} does not take the content "{label}"', remedy


def _of_volume(guest: ObservedGuest, move: Move) -> Iterator[Obstacle]:
    have = config_of(guest)
    if not move.size_bytes:
        cause = "its size is unknown or has no limit, so the room can't be checked"
        yield Hold.UNSUPPORTED_CHANGE, cause, f"Check the room yourself, and {by_hand(guest)}."
    if have.hardware_id == f"volume:{move.disk.volume}":
        cause = "qlop recognizes a container without a NIC by this volume"
        yield Hold.UNSUPPORTED_CHANGE, cause, "Give the container a NIC first."
    if move.slot in have.pending and guest.power is not Power.STOPPED:
        cause = "another change of this disk waits for a reboot"
        yield Hold.UNSUPPORTED_CHANGE, cause, "Reboot the guest first."


def _of_ha(observed: Observed, guest: ObservedGuest, move: Move) -> Iterator[Obstacle]:
    if (
        not guest.ha_state
        or move.disk.storage is None
        or not observed.is_shared(move.disk.storage)
    ):
        return
    if not observed.is_shared(move.target):
        cause = (
            f"{move.target} is local, so PVE HA could no longer start the guest on another node"
        )
        remedy = f"Take the guest out of HA first. Or {by_hand(guest)}, and add a replication job."
        yield Hold.HA_MANAGED, cause, remedy
    nodes = (node for name, node in sorted(observed.storages) if name == move.disk.storage)
    if lacking := [node for node in nodes if (move.target, node) not in observed.storages]:
        cause = f"PVE HA could no longer start the guest on {', '.join(lacking)}"
        remedy = f"Add the missing nodes to {move.target} under Datacenter > Storage."
        yield Hold.HA_MANAGED, cause, remedy


def _of_replication(builder: PlanBuilder, guest: ObservedGuest) -> Iterator[Obstacle]:
    """Yield the jobs of a guest. They would also copy the source, and delete its replica."""
    builder.ask(Questions(replication=True))
    found = builder.inputs.observed.replication
    if not isinstance(found, Known):
        why = f" ({found.reason})" if isinstance(found, Unknown) else ""
        yield Hold.CONFIG_UNREAD, f"the replication jobs are unknown{why}", _AGAIN
        return
    for job in found.value.get(guest.vmid, ()):
        remedy = (
            f"Remove the replication first, and add it again when the old disk is deleted. Or"
            f" {by_hand(guest)}, check the guest, and remove the unused disk."
        )
        yield Hold.UNSUPPORTED_CHANGE, f"that can break replication job {job.id}", remedy


def _of_snapshots(builder: PlanBuilder, guest: ObservedGuest) -> Iterator[Obstacle]:
    """Yield the snapshots. Their list is read on demand, but ``parent`` shows that there is one."""
    listed = guest.snapshots.value if isinstance(guest.snapshots, Known) else ()
    names = ", ".join(snapshot.name for snapshot in listed)
    if names or "parent" in config_of(guest).options:
        way = ways_to_move.way_to_end_snapshots(builder, guest) or (
            "Delete the snapshots in PVE. If the manifest has any, remove them there first."
        )
        names = names or str(config_of(guest).options["parent"])
        cause = f"snapshots do not move, and the guest has snapshots, such as {names}"
        other = f"Or {by_hand(guest)}. A rollback then returns to the old disk."
        yield Hold.UNSUPPORTED_CHANGE, cause, f"{way} {other}"


def _of_other_guests(observed: Observed, guest: ObservedGuest, move: Move) -> Iterator[Obstacle]:
    volume, owner = move.disk.volume, owner_of(move.disk.volume)
    remedy = f"Shut down all guests that use it, {by_hand(guest)}, and give each the new volume."
    if owner not in {None, guest.vmid}:
        yield Hold.UNSUPPORTED_CHANGE, f"{volume} belongs to VMID {owner}", remedy
    for other in other_users(observed, guest, volume):
        if isinstance(other.config, Known):
            yield Hold.UNSUPPORTED_CHANGE, f"guest {other.vmid} has {volume} too", remedy
        else:
            yield Hold.CONFIG_UNREAD, f"guest {other.vmid} is unread, and may use it too", _AGAIN


def other_users(observed: Observed, guest: ObservedGuest, volume: str) -> list[ObservedGuest]:
    """Return the other guests that have a volume, or that can reach it and are unread."""
    is_local = bool(observed.local_among([volume]))
    return [
        other
        for vmid, other in sorted(observed.guests.items())
        if vmid != guest.vmid and (other.node == guest.node or not is_local)
        if not isinstance(other.config, Known) or volume in other.config.value.volumes
    ]


def _of_room(
    builder: PlanBuilder, guest: ObservedGuest, move: Move, needed: int
) -> Iterator[Obstacle]:
    target, capacity = builder.inputs.observed.storages[move.target, guest.node], builder.capacity
    above_spare = capacity.storage_unused(target) - spare_bytes(target.total_bytes)
    free = max(0, min(capacity.storage_free(target), above_spare))
    if not target.total_bytes:
        yield Hold.NO_CAPACITY, f"the free space of {move.target} is unknown", _AGAIN
    if needed > free:
        cause = (
            f"the full size needs {needed / GIB:.1f}GiB, and {move.target} has"
            f" {free / GIB:.1f}GiB free beside its reserve"
        )
        remedy = "Free space there. Do not move the disk in PVE: that can destroy its data."
        yield Hold.NO_CAPACITY, cause, remedy


def _of_power(want: DesiredGuest, guest: ObservedGuest, move: Move) -> Iterator[Obstacle]:
    if guest.power not in {Power.RUNNING, Power.STOPPED}:
        cause = f"the state of the guest is {guest.power.value}"
        yield Hold.POWER_UNKNOWN, cause, "qlop continues when the guest runs, or is off."
    if not move.needs_stop or guest.power is Power.STOPPED or want.power is not Power.RUNNING:
        return
    off = "the guest must be off for that" + (f" ({move.why_off})" if move.why_off else "")
    if guest.is_ha_managed:
        remedy = f"Shut it down in PVE, {by_hand(guest)}, and start it again."
        yield Hold.HA_MANAGED, f"{off}, and PVE HA controls it", remedy
    if not may_stop(want):
        cause = f"{off}, and its changes.power forbids a start by qlop"
        yield Hold.INTERRUPTION_NEEDED, cause, "Shut it down in PVE. qlop then asks."
    if config_of(guest).pending:
        cause = f"{off}, which would also apply its pending changes"
        yield Hold.INTERRUPTION_NEEDED, cause, "Reboot the guest first, or revert them in PVE."


def allows_stop(want: DesiredGuest, guest: ObservedGuest, move: Move) -> bool:
    """Return whether nothing forbids the stop that a move needs."""
    return not any(_of_power(want, guest, move))


def may_stop(want: DesiredGuest) -> bool:
    """Return whether qlop would start the guest again after a stop for a move."""
    mode = want.change_policy.of_field(POWER)
    return want.power is Power.RUNNING and mode in {None, ChangeMode.DO}
