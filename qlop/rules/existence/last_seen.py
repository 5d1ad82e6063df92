"""Find replicas that have lost their guest, and update the guests in the journal.

A replica that once had a guest never counts as new. Its last guest stays in the journal until it
is found again, or until qlop creates another one because a person ordered it.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import datetime

from qlop.model.addresses import guest_addresses
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.owner_mark import OPEN_HARDWARE_ID, parse_damaged_mark
from qlop.model.history.records import GuestsSeen, History
from qlop.model.ids import NodeName, ReplicaId, VmId
from qlop.model.observed.ha_objects import resource_of
from qlop.model.observed.last_known import (
    ANY_SERVICE,
    Deletion,
    KnownDisks,
    KnownGuest,
    VanishedGuest,
)
from qlop.model.observed.state import GuestConfig, ObservedGuest, ObservedTask
from qlop.model.plan.relocation import relocation_of
from qlop.model.reading import Known
from qlop.rules.builder import power_tasks
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import removed_guest_name
from qlop.rules.changes.power import ha_id
from qlop.rules.data.disk_data import DiskData
from qlop.rules.dead_node import means, taken_guest
from qlop.rules.existence import known_sources, passed_checks, restore_by_hand
from qlop.rules.ownership import ha, ownership
from qlop.rules.ownership.lineage import Generations
from qlop.rules.ownership.marks import mark_of

_DESTROY_TASKS = frozenset({"qmdestroy", "vzdestroy"})
_TASKS_ON_EXISTING_GUESTS = frozenset(
    {"qmstart", "qmstop", "qmshutdown", "vzstart", "vzstop", "vzshutdown"}
)


def vanished(builder: PlanBuilder) -> Mapping[ReplicaId, VanishedGuest]:
    """Return the last guest of each replica that has no guest now.

    Guests with an unreadable configuration, and guests with a running action, do not count.
    """
    if builder.vanished is None:
        builder.vanished = _vanished(builder)
    return builder.vanished


def _vanished(builder: PlanBuilder) -> Mapping[ReplicaId, VanishedGuest]:
    inputs, generations = builder.inputs, builder.ownership.generations
    found: dict[ReplicaId, VanishedGuest] = {}
    for recorded, earlier in inputs.history.vanished.items():
        known = builder.renames.known(earlier.guest, inputs.desired.services)
        current = known.replica or recorded
        if _is_lost(builder, current, known.vmid):
            found[current] = replace(earlier, guest=known)
    ignored = {guest.vmid for guest in builder.ownership.unread} | _in_flight(builder)
    for vmid, seen in sorted(inputs.history.last_known.items()):
        known = builder.renames.known(seen, inputs.desired.services)
        replica = known.replica
        if replica is None or vmid in ignored or not _is_lost(builder, replica, vmid):
            continue
        known = (
            replace(known, line=generations[replica].lineage) if replica in generations else known
        )
        gone = found.get(replica)
        if gone is None or (gone.guest.generation <= known.generation and gone.guest != known):
            found[replica] = VanishedGuest(guest=known, since=inputs.now)
    for replica in sorted(generations.keys() & builder.wanted.keys() - found.keys()):
        last = generations[replica].lineage[-1].vmid
        if last not in ignored and _is_lost(builder, replica, last):
            known = _from_line(builder, builder.wanted[replica], generations[replica])
            found[replica] = VanishedGuest(guest=known, since=inputs.now)
    return found


def _is_lost(builder: PlanBuilder, replica: ReplicaId, vmid: VmId) -> bool:
    """Return whether a replica has no guest in use, and this guest was the last one."""
    owners = builder.ownership
    if replica in owners.owned or replica in owners.duplicates:
        return False
    found = owners.generations.get(replica)
    return found is None or (found.lineage[-1].vmid == vmid and not found.is_in_doubt)


def _from_line(builder: PlanBuilder, want: DesiredGuest, found: Generations) -> KnownGuest:
    """Return the guest that the marks of other guests name as the one in use."""
    turn, older = found.lineage[-1], found.predecessors[-1:]
    return KnownGuest(
        vmid=turn.vmid,
        kind=want.kind,
        name=want.name,
        node=older[0].node if older else min(builder.inputs.observed.nodes),
        replica=want.replica,
        generation=turn.generation,
        line=found.lineage,
    )


def deletion_of(builder: PlanBuilder, gone: VanishedGuest) -> Deletion | None:
    """Return who deleted a guest, None until all task lists have been read."""
    vmid, observed = gone.guest.vmid, builder.inputs.observed
    archive = observed.guest_tasks.get(vmid)
    tasks = (*observed.tasks, *(archive.value if isinstance(archive, Known) else ()))
    # The guest is gone a moment before its task ends.
    deletions = (task for task in tasks if task.vmid == vmid and task.verb in _DESTROY_TASKS)
    newest = max(deletions, key=lambda task: (task.started_at, task.upid), default=None)
    # PVE offers a free VMID again at once, and the start of that new guest is not the old one's.
    if newest is not None and (
        _is_reused_after(builder, gone.guest, newest) or not _existed_after(newest, tasks)
    ):
        stopped_by = _stopped_by(builder, newest, tasks)
        return Deletion(vmid=vmid, by=newest.user, at=newest.started_at, stopped_by=stopped_by)
    return Deletion(vmid=vmid) if isinstance(archive, Known) else None


def _stopped_by(
    builder: PlanBuilder, deletion: ObservedTask, tasks: Iterable[ObservedTask]
) -> str:
    """Return who had stopped a guest that a person deleted. After a crash, a start is the last task."""
    has_failed = deletion.exit_status and not power_tasks.has_succeeded(deletion)
    if has_failed or not power_tasks.is_person(builder, deletion.user):
        return ""
    earlier = [
        task
        for task in tasks
        if task.vmid == deletion.vmid and task.started_at <= deletion.started_at
    ]
    last = power_tasks.ha_stop(earlier) or power_tasks.newest(earlier, power_tasks.SWITCHES)
    if last is None or power_tasks.POWER_AFTER[last.verb] is not Power.STOPPED:
        return ""
    return last.user if power_tasks.is_person(builder, last.user) else ""


def _is_reused_after(builder: PlanBuilder, lost: KnownGuest, deletion: ObservedTask) -> bool:
    """Return whether a deletion has hit the managed guest, and another one has its VMID now."""
    inputs = builder.inputs
    other = inputs.observed.guests.get(lost.vmid)
    if other is None or not isinstance(other.config, Known):
        return False
    if other.config.value.hardware_id == lost.hardware_id:
        return False
    # An older deletion was that of an earlier guest with this VMID.
    since = _managed_since(inputs.history, lost)
    return since is not None and deletion.started_at - inputs.cluster_ahead > since


def _managed_since(history: History, guest: KnownGuest) -> datetime | None:
    """Return when qlop adopted or created a guest, or else when this journal began."""
    times = []
    if guest.vmid in history.marked_at:
        times.append(history.marked_at[guest.vmid])
    reserved = history.reservations.get(guest.replica) if guest.replica else None
    if reserved is not None and reserved.vmid == guest.vmid and reserved.at is not None:
        times.append(reserved.at)
    if not times and history.runs:
        return history.runs[0].first.at
    return max(times, default=None)


def _existed_after(deletion: ObservedTask, tasks: Iterable[ObservedTask]) -> bool:
    """Return whether the guest existed again after this deletion."""
    return any(
        task.vmid == deletion.vmid
        and task.verb in _TASKS_ON_EXISTING_GUESTS
        and task.started_at > deletion.started_at
        and task.exit_status == "OK"
        for task in tasks
    )


def changes(builder: PlanBuilder) -> GuestsSeen | None:
    """Return the changes of guests that the journal does not have yet, None without changes."""
    history, observed = builder.inputs.history, builder.inputs.observed.guests
    in_flight, replicas = _in_flight(builder), ownership.replicas(builder.ownership)
    missing = vanished(builder)
    deletions = (
        deletion_of(builder, gone) for _, gone in sorted(missing.items()) if not gone.deletion
    )
    seen = GuestsSeen(
        at=builder.inputs.now,
        guests=tuple(
            known
            for vmid, guest in sorted(observed.items())
            if vmid not in in_flight
            and (known := _contained_record(builder, guest, replicas.get(vmid))) is not None
            and known != history.last_known.get(vmid)
        ),
        gone=tuple(sorted(history.last_known.keys() - observed.keys() - in_flight)),
        vanished=tuple(
            gone.guest
            for replica, gone in sorted(missing.items())
            if history.vanished.get(replica) != gone
        ),
        returned=tuple(sorted(history.vanished.keys() - missing.keys())),
        deletions=tuple(deletion for deletion in deletions if deletion is not None),
        cuts=tuple(sorted(builder.cuts)),
        sources=tuple(sorted(known_sources.changes(builder).items())),
    )
    passed = passed_checks.changes(builder, has_record=seen != GuestsSeen(at=seen.at))
    seen = replace(seen, passed_checks=passed)
    return seen if seen != GuestsSeen(at=seen.at) else None


def _in_flight(builder: PlanBuilder) -> frozenset[VmId]:
    """Return the guests that a running action of qlop, or a person's restore, may change."""
    actions = builder.inputs.history.inflight.values()
    touched = frozenset(vmid for action in actions for vmid in action.intended.touches)
    return touched.union(restore_by_hand.running(builder))


def _contained_record(
    builder: PlanBuilder, guest: ObservedGuest, replica: ReplicaId | None
) -> KnownGuest | None:
    """Return ``record_of``. After an error for a declared guest, its last entry stays."""
    want = builder.wanted.get(replica) if replica is not None else None
    if want is None:
        return record_of(builder, guest, replica)
    with builder.planning(want.name):
        return record_of(builder, guest, replica)
    return None


def record_of(
    builder: PlanBuilder, guest: ObservedGuest, replica: ReplicaId | None
) -> KnownGuest | None:
    """Return the journal entry of a guest, None if the last one stays."""
    if not isinstance(guest.config, Known):
        return None
    before = builder.inputs.history.last_known.get(guest.vmid)
    if guest.template and (replica or (before and before.replica in builder.wanted)):
        return None  # Somebody has converted a managed guest.
    if ownership.has_false_copy_mark(guest, builder.inputs.history):
        return None  # A new entry would make that mark credible.
    hardware_id, name, generation = guest.config.value.hardware_id, guest.name, 0
    if replica is not None:
        # A new clone still has another hardware id than its owner mark.
        hardware_id, generation = mark_of(guest).hardware_id, mark_of(guest).generation
        want = builder.wanted.get(replica)
        old_name = before.name if before is not None and before.replica == replica else ""
        name = (want and want.name) or old_name or removed_guest_name(*replica)
    if before is None:
        never_ran = guest.vmid in builder.inputs.history.interrupted_creations
    else:
        is_same = before.hardware_id in {hardware_id, OPEN_HARDWARE_ID}
        never_ran = is_same and not before.has_run
    has_run, disks = guest.power is not Power.STOPPED or not never_ran, KnownDisks()
    if replica is not None:
        want, disks = builder.wanted.get(replica), before.disks if before else disks
        disks = DiskData(builder, want).known(guest) if want and has_run else disks
    moved = relocation_of(builder.inputs, guest.vmid)
    root = guest.config.value.disks.get("rootfs")
    # PVE lists a stopped VM as running during its backup.
    may_be_off = guest.power in {Power.STOPPED, Power.UNKNOWN} or guest.lock == "backup"
    is_still_off = replica is not None and may_be_off
    return KnownGuest(
        vmid=guest.vmid,
        kind=guest.kind,
        name=name,
        node=guest.node,
        replica=replica,
        hardware_id=hardware_id,
        claims=()
        if guest.template
        else tuple(sorted({*guest_addresses.observed_addresses(guest)})),
        has_run=has_run,
        storage=(root.storage if root is not None else None) or "",
        fingerprint=_fingerprint(builder, replica, before) if replica is not None else "",
        is_removed=replica is not None and _is_removed(builder, replica, before),
        generation=generation,
        line=mark_of(guest).line if replica is not None else (),
        is_in_ha=replica is not None and _is_in_other_ha(builder, guest, replica),
        ha_rules=ha_rules(builder, guest, replica) if replica else (),
        replications=replications(builder, guest, replica) if replica else (),
        disks=disks,
        is_template=guest.template,
        marked_as="" if replica else _marked_service(guest.config.value),
        hardware=means.hardware_of(guest),
        ran_after=moved.order.id if moved is not None and moved.has_run else "",
        taken_from=taken_guest.taken_from(builder, guest),
        disks_on=taken_guest.disks_on(builder, guest),
        keeps_onboot=replica is not None and keeps_onboot(builder, guest, replica),
        unstarted_backup=before.unstarted_backup if before and is_still_off else "",
    )


def keeps_onboot(builder: PlanBuilder, guest: ObservedGuest, replica: ReplicaId) -> bool:
    """Return whether a removed guest has been off since a version that left ``onboot`` on.

    An upgrade changes no option of a guest. These versions recorded a fingerprint, but no hardware.
    """
    before = builder.inputs.history.last_known.get(guest.vmid)
    if before is None or replica in builder.wanted or guest.power is Power.RUNNING:
        return False
    return before.keeps_onboot or (before.hardware is None and bool(before.fingerprint))


def _marked_service(config: GuestConfig) -> str:
    if config.mark is not None:
        return config.mark.service
    notes = config.options.get("description", "")
    return ANY_SERVICE if isinstance(notes, str) and parse_damaged_mark(notes) else ""


def _fingerprint(builder: PlanBuilder, replica: ReplicaId, before: KnownGuest | None) -> str:
    service = builder.inputs.desired.services.get(replica[0])
    if service is not None:
        return service.fingerprint
    return before.fingerprint if before is not None else ""


def _is_removed(builder: PlanBuilder, replica: ReplicaId, before: KnownGuest | None) -> bool:
    if replica[0] in builder.inputs.desired.services:
        return False
    return not builder.renamed or (before is not None and before.is_removed)


def _is_in_other_ha(builder: PlanBuilder, guest: ObservedGuest, replica: ReplicaId) -> bool:
    """Return whether a person must add a restored guest to PVE HA. qlop's own follows the manifest."""
    history, resource = builder.inputs.history, resource_of(guest).object_id
    # The list of guests shows the state for some seconds after qlop has removed the resource.
    is_changed = resource in history.objects_ended or resource in history.objects_in_flight
    if is_changed or ha.is_own(builder, guest):
        return False
    return bool(guest.ha_state) or _was_in_ha(builder, replica)


def _was_in_ha(builder: PlanBuilder, replica: ReplicaId) -> bool:
    """Return whether a guest that is being restored was in PVE HA."""
    known = builder.inputs.history.last_known.values()
    is_restored = replica in builder.orders.restores
    return is_restored and any(one.replica == replica and one.is_in_ha for one in known)


# Remember the HA rules and the replication jobs of a guest. PVE purges them with the guest.


def ha_rules(builder: PlanBuilder, guest: ObservedGuest, replica: ReplicaId) -> tuple[str, ...]:
    """Return the names of the HA rules to remember for a guest."""
    rules = builder.inputs.observed.node_limits.rules
    found = {rule.name for rule in rules or () if ha_id(guest) in rule.resources}
    before = _still_valid(builder, guest, replica, is_read=rules is not None)
    return tuple(sorted(found.union(before.ha_rules if before else ())))


def replications(
    builder: PlanBuilder, guest: ObservedGuest, replica: ReplicaId
) -> tuple[tuple[NodeName, str], ...]:
    """Return the targets and schedules of the replication jobs to remember for a guest."""
    listed = builder.inputs.observed.replication
    jobs = listed.value.get(guest.vmid, ()) if isinstance(listed, Known) else ()
    before = _still_valid(builder, guest, replica, is_read=isinstance(listed, Known))
    found = dict(before.replications if before else ())
    own = ha.own_jobs(builder)
    found |= {job.target: job.schedule for job in jobs if job.is_enabled}
    found = {
        target: when
        for target, when in found.items()
        if all(job.target != target or job.id not in own for job in jobs)
    }
    return tuple(sorted(found.items()))


def _still_valid(
    builder: PlanBuilder, guest: ObservedGuest, replica: ReplicaId, *, is_read: bool
) -> KnownGuest | None:
    """Return the entry in the journal, unless the observation replaces it.

    A guest that does not run may be purged right now. A restored one does not have its jobs yet.
    """
    is_current = is_read and guest.power is Power.RUNNING
    if is_current and replica not in builder.orders.restores:
        return None
    return builder.inputs.history.last_known.get(guest.vmid)
