"""Say how snapshots and processors limit a move. A commit, a drain and a failback all ask here."""

from collections.abc import Iterable
from enum import IntEnum

from qlop.model.ids import NodeName, StorageId
from qlop.model.observed.migration import MigrationQuestion
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import replication_targets
from qlop.rules.config import can_start
from qlop.rules.ownership import ha
from qlop.rules.ownership.marks import config_of


class Processor(IntEnum):
    """How the processor of another node suits a running VM, the best first."""

    EQUAL = 0
    GREATER = 1
    """The VM gets further flags there, so its way back is a restart."""
    UNREAD = 2
    LESSER = 3


def question(builder: PlanBuilder, guest: ObservedGuest) -> MigrationQuestion:
    """Return the question to PVE whether a guest can move."""
    return MigrationQuestion(
        vmid=guest.vmid,
        kind=guest.kind,
        node=guest.node,
        power=guest.power,
        digest=config_of(guest).digest,
        is_ha=guest.is_ha_managed or ha.is_own(builder, guest),  # It returns to HA after a move.
    )


def in_snapshots(builder: PlanBuilder, guest: ObservedGuest) -> tuple[str, ...]:
    """Return the local volumes that are part of a snapshot. If PVE does not say, all of them are."""
    observed, have = builder.inputs.observed, config_of(guest)
    if "parent" not in have.options:
        return ()
    builder.ask(Questions(migrations=frozenset({question(builder, guest)})))
    check = observed.migrations.get(guest.vmid)
    if isinstance(check, Known):
        return check.value.in_snapshots
    return tuple(observed.local_disks_of(have))


def why_not_live(guest: ObservedGuest, observed: Observed, volumes: Iterable[str]) -> str:
    """Return which of these volumes with snapshots can't move live. Replicated ones can."""
    disks = config_of(guest).disks.values()
    left_out = {disk.volume for disk in disks if disk.properties.get("replicate") == "0"}
    has_jobs = bool(replication_targets.jobs_of(guest, observed))
    for volume in volumes:
        storage = StorageId(volume.partition(":")[0])
        is_replicated = has_jobs and replication_targets.is_replicable(storage, guest, observed)
        if not is_replicated or volume in left_out:
            return f"its local disk {volume} has snapshots"
    return ""


def processor_on(builder: PlanBuilder, guest: ObservedGuest, node: NodeName) -> Processor:
    """Return how a node suits a guest. Most guests notice no difference."""
    lost = can_start.lost_in_move(guest, guest.node, node, builder.capacity)
    if lost is None:
        return Processor.UNREAD
    if lost:
        return Processor.LESSER
    gained = can_start.lost_in_move(guest, node, guest.node, builder.capacity)
    return Processor.GREATER if gained else Processor.EQUAL


def why_not_live_to(builder: PlanBuilder, guest: ObservedGuest, node: NodeName) -> str:
    """Return which flags a running VM would lose on a node. PVE moves it anyway, and it crashes."""
    lost = sorted(can_start.lost_in_move(guest, guest.node, node, builder.capacity) or ())
    return f"the processor of {node} lacks {', '.join(lost[:3])}" if lost else ""


def way_to_end_snapshots(builder: PlanBuilder, guest: ObservedGuest) -> str:
    """Return how a person deletes the snapshots that have an end, empty if the guest has none."""
    replica = builder.replicas.get(guest.vmid)
    want = builder.wanted.get(replica) if replica else None
    if want is None or not isinstance(guest.snapshots, Known):
        return ""
    timed = {*builder.inputs.history.update_snapshots.get(want.replica, ())}
    for order in builder.orders.snapshots.values():
        if order.vmid == guest.vmid and order.stays:
            timed.discard(order.snapshot)
        elif order.vmid == guest.vmid:
            timed.add(order.snapshot)
    names = [snapshot.name for snapshot in guest.snapshots.value if snapshot.name in timed]
    commands = " and ".join(f"`qlop snapshot {want.name} {name} --delete`" for name in names)
    return f"If the guest works, end qlop's snapshot early: {commands}." if names else ""
