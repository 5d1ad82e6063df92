"""Take the snapshot before a risky change, and delete it afterwards."""

from dataclasses import replace
from datetime import datetime
from itertools import chain, count

from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import RollbackMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.history.trial import SNAPSHOT_AGE_MAX, Trial, TrialRole
from qlop.model.ids import OrderId
from qlop.model.messages.text import sentence
from qlop.model.observed.state import GuestConfig, ObservedGuest, ObservedSnapshot
from qlop.model.orders.timed_snapshot import BEFORE_CHANGE
from qlop.model.plan import newer_data
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.capacity import storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import snapshots
from qlop.rules.data import snapshot_support
from qlop.rules.preconditions.signs_of_life import Life, after_new_checks, sign_of


def prepare(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    trial: Trial | None,
    *,
    name: str = "",
) -> tuple[ProposedAction, ...] | Held:
    """Return the actions that take the snapshot, or why it can't be taken.

    There are none if a usable snapshot exists. ``trial`` is the running trial. Its snapshot is
    used again, because it has the state from before the trial. The default ``name`` is that of
    the revision.
    """
    service = builder.inputs.desired.services[want.service]
    listed = guest.snapshots.value if isinstance(guest.snapshots, Known) else ()
    existing = {snapshot.name: snapshot for snapshot in listed}
    if trial is not None and trial.snapshot in existing:
        return ()
    name = name or name_for(service.fingerprint)
    earlier = existing.get(name)
    memory = service.rollback.memory and guest.kind is GuestKind.VM
    if earlier is not None and not earlier.ours:
        return _no_snapshot(f"a snapshot {name} exists that qlop did not create")
    if earlier is not None and _is_usable(builder, want, earlier):
        return ()
    if earlier is not None and _fails_check(builder, guest):
        return _no_snapshot(
            f"its name is in use: snapshot {name} is kept while a health check fails",
            "Repair the guest. If you no longer need that snapshot, delete it in PVE.",
        )
    if kept := needed_by_replication(builder, want, guest).get(name):
        return _no_snapshot(f"its name is in use: {kept}", "Repair the replication of the guest.")
    if kept := undeletable_with_tpm(builder, want, guest, have).get(name):
        remedy = f"Take a newer snapshot on {guest.node}: `qm snapshot {guest.vmid} newer`."
        return _no_snapshot(f"its name is in use: {kept}", remedy)
    why = snapshot_support.refusal(
        guest, have, builder.inputs.observed, builder.capacity, memory=memory
    )
    if not isinstance(guest.snapshots, Known):  # That is no reason to give up rollbacks.
        return _no_snapshot(why, "Check that the node answers, and that the token has VM.Audit.")
    if memory and (cause := snapshot_support.memory_refusal(guest, have, builder.capacity)):
        return _no_snapshot(cause, "Write rollback.memory: false in the manifest.")
    if why:
        return _no_snapshot(why)
    steps = [
        replace(
            snapshots.creation_step(
                want,
                guest,
                have,
                name,
                memory=memory,
                reason="the change that follows can then be undone"
                + snapshot_support.pause_note(guest, builder.inputs.observed),
            ),
            role=TrialRole.SNAPSHOT,
        )
    ]
    if earlier is not None:
        steps.insert(0, _deletion(want, guest, have, earlier, "it belongs to an earlier attempt"))
    return tuple(replace(step, prepares=True) for step in steps)


def _fails_check(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    health = builder.inputs.observed.whole_health(guest.vmid)
    return guest.power is Power.RUNNING and health is not None and bool(health.failed)


def name_for(revision: str) -> str:
    """Return the name of the snapshot before the change to a revision."""
    return f"qlop-{revision}"


def unused_name(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, name: str) -> str:
    """Return a name under which a new attempt replaces no snapshot of an earlier update.

    Such a snapshot has an end of its own, which a person may have extended.
    """
    of_updates = builder.inputs.history.update_snapshots.get(want.replica, {})
    listed = guest.snapshots.value if isinstance(guest.snapshots, Known) else ()
    in_use = {
        snapshot.name
        for snapshot in listed
        if snapshot.name in of_updates and not _is_usable(builder, want, snapshot)
    }
    names = chain([name], (f"{name}-{number}" for number in count(2)))
    return next(candidate for candidate in names if candidate not in in_use)


def time_of(guest: ObservedGuest, trial: Trial) -> datetime | None:
    """Return when the snapshot of a trial was taken, by the clock of the cluster."""
    listed = guest.snapshots.value if isinstance(guest.snapshots, Known) else ()
    return next((one.taken_at for one in listed if one.name == trial.snapshot), None)


def _is_usable(builder: PlanBuilder, want: DesiredGuest, snapshot: ObservedSnapshot) -> bool:
    """Return whether the snapshot of an earlier attempt is complete, recent and in the journal."""
    taken = builder.inputs.history.leftovers.get(want.replica, frozenset())
    return (
        snapshot.name in taken
        and not snapshot.stage
        and snapshot.taken_at is not None
        and builder.inputs.now - snapshot.taken_at <= SNAPSHOT_AGE_MAX
    )


def _deletion(
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    snapshot: ObservedSnapshot,
    why: str,
) -> ProposedAction:
    reason = f"qlop created snapshot {snapshot.name} for a change; {why}"
    return snapshots.deletion_step(want, guest, have, snapshot, impact=Impact.NONE, reason=reason)


def finished(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> list[ObservedSnapshot]:
    """Return the snapshots of changes whose trials are over.

    They are snapshots of qlop, by the journal and their mark. If the rollback did not
    help, the snapshot is kept for a person. Replication may need it, too.
    """
    replica, history = want.replica, builder.inputs.history
    names = history.leftovers.get(replica, frozenset())
    names -= history.kept_snapshots.get(replica, frozenset())
    names -= history.update_snapshots.get(replica, {}).keys()  # These have an end of their own.
    if not names or builder.trial(want, guest) is not None or replica in history.lost:
        return []
    if not isinstance(guest.snapshots, Known):
        return []
    names -= needed_by_replication(builder, want, guest).keys()
    names -= undeletable_with_tpm(builder, want, guest, have).keys()
    return [
        snapshot
        for snapshot in guest.snapshots.value
        if snapshot.ours and snapshot.name in names and snapshot.name not in want.snapshots.keep
    ]


def cleanup(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> tuple[ProposedAction, ...]:
    """Return the deletion of those snapshots, unless the guest is down."""
    unneeded = finished(builder, want, guest, have)
    if not unneeded:
        return ()
    if snapshot_support.pausing_disk(guest, builder.inputs.observed):
        return ()  # They end like timed snapshots: in a window, or on a person's order.
    if want.power is Power.RUNNING and sign_of(builder, guest, want).life is Life.DOWN:
        return ()
    if want.power is not Power.RUNNING and _may_be_broken(builder, want, have):
        return ()
    decided = {order.first for order in builder.orders.snapshots.values()}
    steps = (
        _deletion(want, guest, have, snapshot, "the change is complete")
        for snapshot in unneeded
        if order_id(BEFORE_CHANGE, guest, snapshot) not in decided
    )
    return tuple(after_new_checks(builder, guest, want, step) for step in steps)


def _may_be_broken(builder: PlanBuilder, want: DesiredGuest, have: GuestConfig) -> bool:
    """Return whether a guest may be switched off because of a check that its trial has not asked."""
    if "tpmstate0" in have.disks and have.disks["tpmstate0"].volume.endswith(".qcow2"):
        return False  # PVE may delete its snapshot only while it is off.
    return bool(builder.inputs.desired.services[want.service].reported_checks)


def order_id(kind: str, guest: ObservedGuest, snapshot: ObservedSnapshot) -> OrderId | None:
    """Return the id by which orders name a snapshot, None if qlop has not taken it by itself."""
    if not snapshot.ours or snapshot.taken_at is None:
        return None
    return OrderId(f"{kind}{guest.vmid}-{snapshot.taken_at.timestamp():.0f}")


def note(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> str:
    """Return a note about kept, old or impossible snapshots; empty text if there is none.

    A person can then act before the next change waits for a snapshot.
    """
    rollback = builder.inputs.desired.services[want.service].rollback
    notes = [*needed_by_replication(builder, want, guest).values()]
    leftovers = builder.inputs.history.leftovers.get(want.replica, frozenset())
    stuck = undeletable_with_tpm(builder, want, guest, have)
    notes += [why for name, why in stuck.items() if name in leftovers]
    if want.power is not Power.RUNNING and _may_be_broken(builder, want, have):
        notes += [
            f"snapshot {snapshot.name} is kept until the guest runs and works"
            for snapshot in finished(builder, want, guest, have)
        ]
    if rollback.mode is RollbackMode.NONE or not isinstance(guest.snapshots, Known):
        return "; ".join(notes)
    needed_room = builder.capacity.was_used
    why = snapshot_support.refusal(
        guest, have, builder.inputs.observed, builder.capacity, memory=rollback.memory
    )
    if not why:
        # Enough space is the normal case. Otherwise each cycle would need a new plan for this note.
        builder.capacity.was_used = needed_room
    if why:
        notes.append(
            "changes that interrupt the guest will have to wait, because no snapshot"
            f" is possible: {why}"
        )
    if old := snapshot_support.old_snapshots(guest, builder.inputs.observed):
        notes.append(f"old snapshots: {', '.join(old)}")
    return "; ".join(notes)


def _no_snapshot(why: str, remedy: str = "") -> Held:
    return Held(
        reason=Hold.NO_SNAPSHOT,
        message=sentence(
            f"The change has to wait, because qlop can't take the snapshot for a rollback: {why}"
        ),
        remedy=remedy
        or "Remove this cause. To make the change without a snapshot, set rollback: {mode: none}.",
    )


# Keep the snapshot that PVE can't delete while the VM runs.
#
# This is the newest snapshot of a VM whose TPM state is a chain of qcow2 volumes
# (``assert_tpm_snapshot_delete_possible`` in PVE/API2/Qemu.pm). On LVM, qcow2 is always a chain.
# For other storages it is an option that qlop does not read, so the first refusal shows it.


def undeletable_with_tpm(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> dict[str, str]:
    """Return this snapshot with the reason, if qlop has taken it."""
    tpm = have.disks.get("tpmstate0")
    if tpm is None or tpm.storage is None or not tpm.volume.endswith(".qcow2"):
        return {}
    listed = guest.snapshots.value if isinstance(guest.snapshots, Known) else ()
    newest = max(listed, key=lambda one: one.taken_at or builder.inputs.now, default=None)
    if guest.power is Power.STOPPED or newest is None or not newest.ours:
        return {}
    storage = storage_on(builder.inputs.observed, tpm.storage, guest.node)
    was_refused = any(
        does(action, Verb.DELETE_SNAPSHOT, want.name)
        and f"top-most snapshot of TPM state '{tpm.volume}'" in failure.message
        for action, failure in builder.inputs.history.failures.items()
    )
    if not was_refused and (storage is None or storage.plugin != "lvm"):
        return {}
    return {
        newest.name: f"snapshot {newest.name} is kept until the VM is stopped or has a newer"
        f" snapshot, because its TPM state is a volume chain on {tpm.storage}"
    }


# Keep the snapshot of a rollback until the replication of the guest works without it.
#
# A rollback deletes the newer snapshots of replication jobs. The next run of each job then begins
# at the snapshot of the rollback. Without it, the job fails until a person deletes the replica
# (``find_common_replication_snapshot`` in PVE/Replication.pm).


def needed_by_replication(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> dict[str, str]:
    """Return the snapshots of trials that replication may still need, each with the reason."""
    names = builder.inputs.history.leftovers.get(want.replica)
    at = _rolled_back_at(builder, want) if names else None
    if not names or at is None or not isinstance(guest.snapshots, Known):
        return {}
    older = [
        snapshot.name
        for snapshot in guest.snapshots.value
        if snapshot.name in names and (snapshot.taken_at is None or snapshot.taken_at <= at)
    ]
    why = _awaited(builder, guest, at) if older else ""
    return {name: f"snapshot {name} is kept until {why}" for name in older if why}


def _rolled_back_at(builder: PlanBuilder, want: DesiredGuest) -> datetime | None:
    """Return when qlop last rolled back the disks of a guest, by the clock of the cluster."""
    inputs = builder.inputs
    ends = (
        done.at + inputs.cluster_ahead
        for action, done in inputs.history.repetitions.items()
        if does(action, Verb.ROLLBACK, want.name)
    )
    return max(ends, default=None)


def _awaited(builder: PlanBuilder, guest: ObservedGuest, since: datetime) -> str:
    """Return what must happen before the snapshot may go; empty text if nothing."""
    builder.ask(Questions(replication=True))
    found = builder.inputs.observed.replication
    if not isinstance(found, Known):
        return "qlop can read the replication jobs" + (f" ({found.reason})" if found else "")
    if newer_data.nodes_of(builder.inputs, guest):
        way = newer_data.way_to_give_up(builder.inputs, guest).removesuffix(".")
        return f"its replication works again. A target may have newer data. {way}"
    return " and ".join(
        f"replication job {job.id} to {job.target} has succeeded again"
        + ("" if job.is_enabled else f" (it is disabled: `pvesr enable {job.id}`)")
        for job in found.value.get(guest.vmid, ())
        if not job.is_being_removed and (job.synced_at is None or job.synced_at < since)
    )
