"""Migrate guests away from nodes on which they are not allowed."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from datetime import timedelta
from enum import IntEnum, auto

from qlop.model.action.action import Action, MigrateGuest
from qlop.model.action.action_id import action_id
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import PLACEMENT, POWER, ChangeMode, rank, strictest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.device import is_cloud_init_drive, is_local_path, template_of
from qlop.model.guest.guest import Disk, GuestKind, MigrationMode, Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.node_device import owner_of
from qlop.model.hold_table import TEMPORARY_HOLDS
from qlop.model.ids import GuestName, NodeName, ServiceName, StorageId
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest
from qlop.model.plan import newer_data
from qlop.model.plan.edit_around import WayToKeep
from qlop.model.plan.plan import Precondition, ProposedAction
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.rules.around import surroundings
from qlop.rules.around.surroundings import Part
from qlop.rules.builder import backoff
from qlop.rules.builder.capacity import Capacity, promised_bytes, storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import PlanFacts, once_per_plan
from qlop.rules.builder.proposal import Proposal, in_sequence, on_guest, precondition_of
from qlop.rules.changes import (
    ha_move,
    leftovers,
    older_nodes,
    pending_changes,
    power,
    replication_targets,
    ways_to_move,
)
from qlop.rules.changes.ways_to_move import Processor
from qlop.rules.config import allowed_changes, can_start, device_check
from qlop.rules.ownership import ha, ownership
from qlop.rules.ownership.marks import config_of
from qlop.rules.placement import choose_node

KEEP_THIN = (
    "If the data fits, shut the guest down and migrate it in PVE: its disks then stay thin."
)
"""That copy skips empty blocks (``volume_import_write`` in PVE/Storage/LvmThinPlugin.pm)."""


def plan_migration(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return the migration of a managed guest, if its manifest forbids its present node.

    A node is forbidden if it is not an allowed node, or runs a service from which the guest must
    be kept apart. Preferred nodes and spreading only count for new guests.
    """
    observed, capacity = builder.inputs.observed, builder.capacity
    reason = _reason(builder, want, guest)
    if not reason:
        surroundings.remember(builder, guest.vmid, Part.NODE, guest.node)
        return Proposal()
    if held := why_not_movable(builder, want, guest, reason):
        return Proposal(held=held)
    target = _choose(builder, want, guest, have)
    if isinstance(target, Held):
        return Proposal(held=target)
    not_live = ways_to_move.why_not_live_to(builder, guest, target)
    moving = replace(guest, power=Power.STOPPED) if not_live else guest
    step = migration_step(
        want.name, moving, want.shutdown_timeout, observed=observed, target=target, reason=reason
    )
    proposal = _if_allowed(builder, want, guest, step)
    if not proposal.steps:
        return proposal
    if held := attempt_hold(builder, guest, step, target):
        return Proposal(held=held)
    # As a step, a move that pauses after a failure would also hold the reboot behind it.
    if held := builder.backoff_hold(action_id(step.action)):
        return Proposal(held=held)
    if not_live:
        shutdown = shutdown_step(want, guest, step, not_live)
        # This also lets qlop ask for a forced stop, if the guest has ignored its shutdown.
        if held := builder.backoff_hold(action_id(shutdown.action)):
            return Proposal(held=held)
        proposal = ask_for_shutdown(builder, want, shutdown)
        if not proposal.steps:
            return proposal
    capacity.move_guest_away(guest.node, want.service)
    capacity.add_guest(target, want.service, promised_bytes(guest, want))
    reserve_space(capacity, guest, target)
    return proposal


def shutdown_step(
    want: DesiredGuest, guest: ObservedGuest, later: ProposedAction, why: str
) -> ProposedAction:
    """Return the shutdown of a guest that can't move live. Later plans move it and start it."""
    have = config_of(guest)
    stop = power.shutdown(want.name, guest, want.shutdown_timeout, force_stop=want.may_stop)
    return ProposedAction(
        action=replace(stop, pending=pending_changes.pending_digest(guest)),
        reason=f"{later.reason}, and the guest can't move live: {why}"
        + pending_changes.pending_text(want.kind, have),
        impact=Impact.DOWNTIME,
        precondition=precondition_of(have, Power.RUNNING),
    )


def ask_for_shutdown(
    builder: PlanBuilder, want: DesiredGuest, shutdown: ProposedAction
) -> Proposal:
    """Return the shutdown before a move, if the policy allows it and a person has approved it."""
    mode = want.change_policy.of(POWER, Impact.DOWNTIME)
    proposal = allowed_changes.apply_policy(builder, want, shutdown, mode)
    if not proposal.steps:
        return proposal
    # An approval is for one attempt. So a migration that keeps failing can't stop the VM again.
    return allowed_changes.apply_policy(builder, want, shutdown, ChangeMode.ASK)


def attempt_hold(
    builder: PlanBuilder, guest: ObservedGuest, step: ProposedAction, target: NodeName
) -> Held | None:
    """Return why a migration waits after an earlier one has failed."""
    if held := leftovers.drive_hold(builder, guest, target):
        return held
    if failed := builder.backoff_hold(action_id(step.action)):
        held = leftovers.with_move_advice(builder, guest, target, failed)
        if held is not failed or ha.is_own(builder, guest):
            return held
    return None


def reserve_space(capacity: Capacity, guest: ObservedGuest, target: NodeName) -> None:
    """Reserve the space for the disks that a migration copies."""
    observed = capacity.observed
    for storage, size in bytes_copied(guest, config_of(guest), observed, target).items():
        on_target = storage_on(observed, storage, target)
        if on_target is not None:
            capacity.reserve_space(on_target, size)


def _if_allowed(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, step: ProposedAction
) -> Proposal:
    """Return the move if the policy allows it, and if it overrides no person."""
    mode, node = policy_of(want, guest, step), surroundings.recall(builder, guest.vmid, Part.NODE)
    if node not in {"", guest.node} and rank(mode) <= rank(ChangeMode.ASK):
        (planned,) = in_sequence([step], want.service, want.index)
        what = f"after a move from {node} in PVE, {step.reason}"
        way = _way_to_stay(builder, want, guest)
        if held := surroundings.question(builder, planned, guest.vmid, what, way):
            return Proposal(held=held)
    return allowed_changes.apply_policy(builder, want, step, mode)


def _way_to_stay(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> WayToKeep:
    """Return the key with which a guest may stay on the node to which a person has moved it."""
    owned = builder.ownership.owned.items()
    neighbours = {service for (service, _), other in owned if other.node == guest.node}
    if choose_node.is_allowed(want, guest.node) or neighbours & {*want.placement.apart_from}:
        return WayToKeep(
            obstacle="placement.apartFrom keeps two services on different nodes. Move the other"
            " guest away, or remove that key from the manifests."
        )
    nodes = sorted({*(want.placement.allowed or ()), guest.node})
    return WayToKeep(keys={"placement.nodes": tuple(nodes)})


def _reason(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> str:
    if not choose_node.is_allowed(want, guest.node):
        allowed = ", ".join(sorted(want.placement.allowed or ()))
        return f"the guest is on {guest.node}, which is not an allowed node ({allowed})"
    clashing = choose_node.conflicts(want, guest.node, builder.capacity)
    if not clashing:
        return ""
    # Only one of two services moves. With equal burdens, it is the one with the later name.
    own = _burden_of_service(builder, want.service, guest.node)
    for other in map(ServiceName, clashing):
        if (own, other) < (_burden_of_service(builder, other, guest.node), want.service):
            return f"the guest is on {guest.node} together with {', '.join(clashing)} (apartFrom)"
    return ""


class _Burden(IntEnum):
    """What it costs to move a guest away from its node, the least first."""

    LEAVES_ANYWAY = auto()
    OFFLINE = auto()
    LIVE = auto()
    RESTART = auto()
    IMPOSSIBLE = auto()


@once_per_plan
def _burdens(_: PlanFacts) -> dict[tuple[ServiceName, NodeName], _Burden]:
    """Return the answers so far. The free memory shrinks during a plan, and both sides must agree."""
    return {}


def _burden_of_service(builder: PlanBuilder, service: ServiceName, node: NodeName) -> _Burden:
    """Return the highest burden of the guests that a service has on a node."""
    known = _burdens(builder)
    if (service, node) not in known:
        burdens = [
            _burden(builder, builder.wanted.get(replica), guest)
            for replica, guest in builder.ownership.owned.items()
            if replica[0] == service and guest.node == node
        ]
        known[service, node] = max(burdens, default=_Burden.IMPOSSIBLE)
    return known[service, node]


def _burden(builder: PlanBuilder, want: DesiredGuest | None, guest: ObservedGuest) -> _Burden:
    """Return what a move costs. A state that soon passes, such as a reboot or a lock, has no say."""
    if want is None:
        return _Burden.IMPOSSIBLE
    running = builder.in_flight.get(want.replica)
    is_moving = running is not None and running.intended.verb is Verb.MIGRATE
    if is_moving or guest.lock == "migrate":
        return _Burden.LEAVES_ANYWAY
    if _has_to_stay(builder, want, guest):
        return _Burden.IMPOSSIBLE
    if not choose_node.is_allowed(want, guest.node):
        return _Burden.LEAVES_ANYWAY
    if guest.power is want.power is Power.STOPPED:
        return _Burden.OFFLINE
    return _Burden.LIVE if guest.kind is GuestKind.VM else _Burden.RESTART


def _has_to_stay(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether it is known that qlop can't move a guest, or may not."""
    is_forbidden = want.change_policy.of_field(PLACEMENT) in {ChangeMode.WARN, ChangeMode.IGNORE}
    if is_forbidden or guest.power is Power.SUSPENDED:
        return True
    if not isinstance(guest.config, Known):
        return False
    result = why_not_movable(builder, want, guest, "") or _choose(
        builder, want, guest, guest.config.value
    )
    return isinstance(result, Held) and result.reason not in TEMPORARY_HOLDS


def why_not_movable(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, reason: str
) -> Held | None:
    """Return why a guest can move to no node now. ``reason`` says why it should move."""
    have = config_of(guest)
    if guest.power is Power.UNKNOWN:
        return Held(
            reason=Hold.POWER_UNKNOWN,
            message=f"The guest can't be moved yet: {reason}, and it is unknown"
            " whether it is running.",
            remedy="qlop continues when the node reports the state of the guest again.",
        )
    if power.is_in_unmanaged_ha(builder, guest):
        return Held(
            reason=Hold.HA_MANAGED,
            message=f"The guest can't be moved by qlop: {reason}, but PVE HA controls"
            " its placement.",
            remedy="Move it with PVE HA, or remove it from HA.",
        )
    unread = ownership.unread_hold(
        builder.ownership,
        f"The guest is not moved ({reason}), because these guests may need the"
        " memory of the other nodes.",
    )
    return (
        unread
        or local_device_hold(guest, have, builder.inputs.observed)
        or unmovable_disks_hold(builder, guest)
        or replication_targets.unread_hold(builder, guest)
        or snapshot_hold(builder, guest, needs_live=True)
        or ha_move.unread_hold(builder, guest)
        or device_check.tie_hold(want, guest, have)
        or device_check.live_hold(guest, have, builder.capacity)
    )


def _choose(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> NodeName | Held:
    observed, later = builder.inputs.observed, _last_resorts(builder, want, guest)
    without_job: set[NodeName] = set()
    awaited: set[NodeName] = set()

    def refuses(node: NodeName) -> choose_node.Refusal:
        refusal = target_refusal(builder, want, guest, have, node)
        if refusal is not None and refusal[1] == replication_targets.NO_TARGET:
            without_job.add(node)
        if refusal is not None and refusal[1] in ha_move.AWAITED:
            awaited.add(node)
        is_later = any(node in nodes for nodes in later)
        return refusal or ((Hold.NO_NODE, "is tried later") if is_later else None)

    while True:
        chosen = choose_node.choose(
            want,
            builder.inputs.desired.cluster,
            observed,
            builder.capacity,
            refuses=refuses,
            memory_bytes=promised_bytes(guest, want),
        )
        if not (isinstance(chosen, Held) and later):
            break
        del later[0]
    if isinstance(chosen, Held) and awaited:
        return replace(chosen, remedy=ha_move.remedy(guest))
    if isinstance(chosen, Held) and without_job:
        return replace(
            chosen, remedy=replication_targets.remedy(guest, observed, min(without_job))
        )
    return chosen


def target_refusal(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    node: NodeName,
) -> choose_node.Refusal:
    """Return why a guest can't move to ``node``, None if it can."""
    observed, capacity = builder.inputs.observed, builder.capacity
    if node == guest.node:
        return Hold.NO_NODE, "is its present node"
    if why := newer_data.move_refusal(builder.inputs, guest, node):
        return Hold.NO_NODE, why
    if too_old := older_nodes.refusal(builder, guest, node):
        return too_old
    needs = can_start.needs_of(guest, want)
    later = replace(can_start.declared(want, guest), home=guest.node)
    if found := can_start.refusal(later, node, capacity) or can_start.refusal(
        needs, node, capacity
    ):
        return found
    for disk in volumes(have):
        assert disk.storage is not None
        if storage_on(observed, disk.storage, node) is None:
            return Hold.NO_STORAGE, f"has no active storage {disk.storage}"
    is_live = mode_of(guest) is MigrationMode.ONLINE
    if why := ha_move.refusal(builder, guest, node) or replication_targets.refusal(
        guest, observed, node, is_bound=is_live
    ):
        return Hold.NO_NODE, why
    for storage, size in sorted(bytes_copied(guest, have, observed, node).items()):
        on_target = storage_on(observed, storage, node)
        if on_target is not None and size > max(0, capacity.storage_free(on_target)):
            return Hold.NO_CAPACITY, f"does not have enough space on {storage}"
    return None


def _last_resorts(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> list[set[NodeName]]:
    """Return the nodes to try only after all others: those without a job, then the failed ones.

    Then come those with an old cloud-init drive, and last those to which a VM can't move live.
    """
    observed, nodes = builder.inputs.observed, builder.inputs.desired.cluster.nodes
    step = migration_step(
        want.name, guest, want.shutdown_timeout, observed=observed, target=guest.node, reason=""
    )
    jobs = replication_targets.jobs_of(guest, observed)
    failed = [{node} for node in failed_targets(builder, step.action, nodes)]
    failed += [{node} for node in leftovers.blocked_nodes(builder, guest, nodes)]
    later = [{*nodes} - jobs.keys(), *failed] if jobs else failed
    processors = {node: ways_to_move.processor_on(builder, guest, node) for node in nodes}
    if unread := {node for node in nodes if processors[node] is Processor.UNREAD}:
        later.insert(0, unread)
    if lesser := {node for node in nodes if processors[node] is Processor.LESSER}:
        later.append(lesser)
    return later


def failed_targets(
    builder: PlanBuilder, action: Action, nodes: Iterable[NodeName]
) -> list[NodeName]:
    """Return the nodes to which a migration has failed, by the time of its next attempt."""
    assert isinstance(action, MigrateGuest)
    failures, policy = builder.inputs.history.failures, builder.inputs.desired.cluster.policy
    if not failures:
        return []
    retries = {
        node: backoff.retry_at(failure, policy)
        for node in nodes
        if (failure := failures.get(action_id(replace(action, target=node))))
    }
    return sorted(retries, key=lambda node: (retries[node], node))


def bytes_copied(
    guest: ObservedGuest, have: GuestConfig, observed: Observed, target: NodeName | None = None
) -> Mapping[StorageId, int]:
    """Return how many bytes a migration copies to each storage: the sizes of the local disks.

    Disks that are replicated to ``target`` do not count. Nor does the tiny cloud-init drive then.
    """
    has_copy = target is not None and target in replication_targets.nodes_with_copy(
        guest, observed
    )
    sizes: Counter[StorageId] = Counter()
    for disk in volumes(have):
        if has_copy and (disk.is_cdrom or replication_targets.is_in_jobs(disk, guest, observed)):
            continue
        if disk.storage is not None and is_local(disk, guest.node, observed):
            sizes[disk.storage] += disk.size_bytes or 0
    return sizes


def mode_of(guest: ObservedGuest) -> MigrationMode:
    """Return how PVE migrates a guest in its present state."""
    if guest.power is Power.STOPPED:
        return MigrationMode.OFFLINE
    return MigrationMode.RESTART if guest.kind is GuestKind.CONTAINER else MigrationMode.ONLINE


def migration_step(
    name: GuestName,
    guest: ObservedGuest,
    grace: timedelta,
    *,
    observed: Observed,
    target: NodeName,
    reason: str,
) -> ProposedAction:
    """Return the migration of a guest. A container may take ``grace`` to shut down."""
    mode, have = mode_of(guest), config_of(guest)
    action = MigrateGuest(
        **on_guest(name, guest),
        target=target,
        mode=mode,
        with_local_disks=any(is_local(disk, guest.node, observed) for disk in volumes(have)),
        grace_s=int(grace.total_seconds()),
        pending=pending_changes.pending_digest(guest) if mode is MigrationMode.RESTART else "",
    )
    return ProposedAction(
        action=action,
        reason=reason
        + (
            pending_changes.pending_text(guest.kind, have) if mode is MigrationMode.RESTART else ""
        ),
        impact=Impact.DOWNTIME if mode is MigrationMode.RESTART else Impact.HOT,
        precondition=Precondition(
            mark=have.mark, hardware_id=have.hardware_id, power=guest.power, digest=have.digest
        ),
    )


def policy_of(want: DesiredGuest, guest: ObservedGuest, step: ProposedAction) -> ChangeMode:
    """Return when a move is allowed. A restart also needs what a reboot for the pending changes needs."""
    policy = want.change_policy
    pending = config_of(guest).pending if step.impact is Impact.DOWNTIME else ()
    reboots = (min(policy.of(key, Impact.REBOOT), ChangeMode.ASK, key=rank) for key in pending)
    return strictest(policy.of(PLACEMENT, step.impact), *reboots)


def local_device_hold(guest: ObservedGuest, have: GuestConfig, observed: Observed) -> Held | None:
    """Return the hold of a guest with a directory, device or ISO file that only its node has."""
    for disk in have.disks.values():
        if is_local_path(disk) and disk.properties.get("shared") != "1":
            why = f"{disk.slot} is a directory or device of {guest.node} ({disk.volume})"
        elif (
            disk.is_cdrom
            and disk.storage is not None
            and not is_cloud_init_drive(disk)
            and is_local(disk, guest.node, observed)
        ):
            why = f"{disk.slot} contains {disk.volume}, which exists on {guest.node} only"
        else:
            continue
        return Held(
            reason=Hold.UNSUPPORTED_CHANGE,
            message=f"The guest can't be moved: {why}.",
            remedy="Remove it from the guest, or put it on a shared storage.",
        )
    return None


def volumes(have: GuestConfig) -> tuple[Disk, ...]:
    """Return the disks on storages. ISO files do not count, cloud-init drives do."""
    return tuple(
        disk
        for disk in have.disks.values()
        if disk.storage is not None and (not disk.is_cdrom or is_cloud_init_drive(disk))
    )


def is_local(disk: Disk, node: NodeName, observed: Observed) -> bool:
    """Return whether a disk is on a storage that other nodes do not share."""
    if disk.storage is None:
        return False
    storage = storage_on(observed, disk.storage, node)
    return storage is None or not storage.shared


# Find the volumes that PVE can't migrate. It checks those of a container after the shutdown.

_COPIES_SNAPSHOTS = frozenset({"zfspool", "btrfs"})
"""Storage types whose snapshots PVE migrates, as it does those in qcow2 files."""

UNLINK = (
    "Make it a full disk in PVE: move it to another storage and back, and delete the source each"
    " time. For new guests, write `full: true` in source.clone."
)


def snapshot_hold(builder: PlanBuilder, guest: ObservedGuest, *, needs_live: bool) -> Held | None:
    """Return why its snapshots keep a guest from moving in its present state."""
    if "parent" not in config_of(guest).options:
        return None
    in_snapshots = ways_to_move.in_snapshots(builder, guest)
    if held := unmovable_disks_hold(builder, guest, in_snapshots):
        return held
    why = ways_to_move.why_not_live(guest, builder.inputs.observed, in_snapshots)
    if not (why and needs_live and mode_of(guest) is MigrationMode.ONLINE):
        return None
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"The guest can't move live, because {why}.",
        remedy=remedy_if_not_live(builder, guest),
    )


def remedy_if_not_live(builder: PlanBuilder, guest: ObservedGuest) -> str:
    """Return what lets a VM move that PVE can't migrate while it runs."""
    if way := ways_to_move.way_to_end_snapshots(builder, guest):
        return f"{way} Or shut the guest down in PVE, and start it again when it has moved."
    return "Shut it down in PVE. Start it again when it has moved."


def unmovable_disks_hold(
    builder: PlanBuilder, guest: ObservedGuest, in_snapshots: Collection[str] = ()
) -> Held | None:
    """Return why a local volume can't move. Unused volumes move with the guest too."""
    observed = builder.inputs.observed
    have, is_container = config_of(guest), guest.kind is GuestKind.CONTAINER
    used = [disk.volume for disk in have.disks.values() if disk.storage and not disk.is_cdrom]
    if is_container and "parent" in have.options:
        in_snapshots = used
    for volume in (*used, *have.unused.values(), *in_snapshots):
        place, _, name = volume.partition(":")
        storage = storage_on(observed, StorageId(place), guest.node)
        if storage is not None and storage.shared:
            continue
        plugin = storage.plugin if storage else ""
        keeps = plugin in _COPIES_SNAPSHOTS or (name.endswith(".qcow2") and plugin != "lvm")
        owner = owner_of(volume)
        remedy = "Move the disk to another storage in PVE, then remove the unused original."
        if template_of(volume):
            why = "is a linked clone on a local storage, so PVE can't move it"
            remedy = UNLINK
        elif volume in in_snapshots and not keeps:
            why = "has snapshots, and PVE can't move them from this storage"
            remedy = ways_to_move.way_to_end_snapshots(builder, guest) or (
                "Delete the snapshots in PVE. If the manifest has any, remove them there first."
            )
        elif is_container and owner and owner != guest.vmid:
            why = f"belongs to VMID {owner}, so PVE can't move it with this guest"
        else:
            continue
        if volume in have.unused.values() and volume not in in_snapshots:
            remedy = "The disk is unused. If nobody needs its data, remove it in PVE."
        return Held(reason=Hold.UNSUPPORTED_CHANGE, message=f"Disk {volume} {why}.", remedy=remedy)
    return None
