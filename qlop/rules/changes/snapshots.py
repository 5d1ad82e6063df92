"""Take the snapshots in a manifest, and delete snapshots of qlop that were removed from it."""

from collections.abc import Mapping
from dataclasses import replace

from qlop.model.action.action import CreateSnapshot, DeleteSnapshot
from qlop.model.archives.retention import is_scheduled
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import mark_text
from qlop.model.observed.state import GuestConfig, ObservedGuest, ObservedSnapshot
from qlop.model.outcomes.changed_key import SNAPSHOTS
from qlop.model.plan.edit_around import WayToKeep
from qlop.model.plan.plan import ProposedAction
from qlop.model.reading import Known
from qlop.model.units import counted
from qlop.model.verdict import Held, Hold, merged
from qlop.rules.around import surroundings
from qlop.rules.around.surroundings import Part
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, in_sequence, on_guest, precondition_of
from qlop.rules.config import allowed_changes
from qlop.rules.data import snapshot_support


def plan_snapshots(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
) -> Proposal:
    """Return the snapshots to take and to delete. Those of other people stay."""
    declared = want.snapshots
    if not declared.keep and not declared.prune:
        return Proposal()
    if not isinstance(guest.snapshots, Known):
        return Proposal.hold(
            Hold.OBSERVATION_INCOMPLETE,
            message=f"The snapshots of guest {guest.vmid} could not be listed.",
            remedy="Check that the node answers, and that the API token has VM.Audit"
            " on this guest.",
        )
    existing = {snapshot.name: snapshot for snapshot in guest.snapshots.value}
    for name in declared.keep:
        if name in existing and existing[name].stage:
            return Proposal(held=_incomplete_hold(guest, existing[name]))
    missing = [name for name in declared.keep if name not in existing]
    if missing and (held := _impossible_hold(builder, want, guest, have, missing[0])):
        return Proposal(held=held)
    memory = declared.memory and guest.kind is GuestKind.VM and guest.power is Power.RUNNING
    creations = {
        name: creation_step(
            want,
            guest,
            have,
            name,
            memory=memory,
            reason=f"snapshot {name} is in the manifest and does not exist",
        )
        for name in missing
    }
    asked = _deleted_by_hand(builder, want, guest, creations)
    steps = [step for name, step in creations.items() if name not in asked]
    # The snapshot before a change or an update is in no manifest. If it were pruned, the update
    # would take it again for ever. ``rollback_snapshot.cleanup`` deletes it when its time has come.
    of_trials = builder.inputs.history.leftovers.get(want.replica, frozenset())
    staying = {*declared.keep, *of_trials}
    unwanted = sorted(existing.keys() - staying) if declared.prune else []
    waiting: dict[str, Held] = {}
    for name in unwanted:
        if not existing[name].ours or (declared.schedule and is_scheduled(name)):
            continue
        step = deletion_step(
            want,
            guest,
            have,
            existing[name],
            impact=Impact.DATA_LOSS,
            reason=f"qlop created snapshot {name}, and it was removed from the manifest",
        )
        # No manifest ever named a scheduled snapshot, so `prune` alone is no word about it.
        held = (
            allowed_changes.require_approval(builder, want, step).held
            if is_scheduled(name)
            else None
        )
        if held is None:
            steps.append(step)
        else:
            waiting[name] = held
    return Proposal(steps=tuple(steps), held=merged(*asked.values(), _waiting_hold(waiting)))


def _deleted_by_hand(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    creations: Mapping[str, ProposedAction],
) -> dict[str, Held]:
    """Return the question about each missing snapshot that the guest has had."""
    had, asked = surroundings.recall(builder, guest.vmid, Part.SNAPSHOTS).split(), {}
    seen = (name for name in want.snapshots.keep if name in had or name not in creations)
    surroundings.remember(builder, guest.vmid, Part.SNAPSHOTS, " ".join(seen))
    deleted = sorted(creations.keys() & had)
    rest = tuple(name for name in want.snapshots.keep if name not in deleted)
    way = WayToKeep(keys={"snapshots.keep": rest})
    for name in deleted:
        (planned,) = in_sequence([creations[name]], want.service, want.index)
        what = f"snapshot {name} was deleted in PVE (a new one would have the present data)"
        if held := surroundings.question(builder, planned, guest.vmid, what, way):
            asked[name] = held
    return asked


def _waiting_hold(waiting: Mapping[str, Held]) -> Held | None:
    """Return one hold for all snapshots whose deletion needs an approval."""
    asked = {name: held.approval for name, held in waiting.items() if held.approval}
    if not asked:
        return next(iter(waiting.values()), None)
    return Held(
        reason=Hold.APPROVAL,
        message=f"Waiting for an approval to delete {counted(len(asked), 'snapshot')}"
        f" (impact: data loss): {', '.join(asked)}.",
        remedy=f"To delete them: `qlop approve {' '.join(asked.values())}`. To keep them,"
        " remove snapshots.prune from the manifest.",
        approval=next(iter(asked.values())),
    )


def creation_step(
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    name: str,
    *,
    memory: bool,
    reason: str,
) -> ProposedAction:
    """Return the action that takes a snapshot, with the memory of the VM if ``memory`` is set."""
    assert have.mark is not None, "only managed guests are planned"
    return ProposedAction(
        action=CreateSnapshot(
            **on_guest(want.name, guest),
            snapshot=name,
            description=mark_text(have.mark),
            memory=memory,
        ),
        reason=reason,
        impact=Impact.HOT,
        precondition=precondition_of(have),
    )


def deletion_step(
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    snapshot: ObservedSnapshot,
    *,
    impact: Impact,
    reason: str,
) -> ProposedAction:
    """Return the action that deletes a snapshot."""
    return ProposedAction(
        action=DeleteSnapshot(
            **on_guest(want.name, guest), snapshot=snapshot.name, force=bool(snapshot.stage)
        ),
        reason=reason,
        impact=impact,
        precondition=precondition_of(have),
    )


def _impossible_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, name: str
) -> Held | None:
    """Return the hold of a guest whose volumes or devices allow no such snapshot, else None."""
    unlimited = replace(guest, snapshots=Known(()))  # The manifest may name any number.
    why = snapshot_support.refusal(
        unlimited, have, builder.inputs.observed, builder.capacity, memory=False
    )
    if want.snapshots.memory:
        if cause := snapshot_support.memory_refusal(guest, have, builder.capacity):
            return Held(
                reason=Hold.UNSUPPORTED_CHANGE,
                message=f"Snapshot {name} can't be taken: {cause}.",
                remedy="Write snapshots.memory: false in the manifest.",
                setting=SNAPSHOTS,
            )
    if not why:
        return None
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"Snapshot {name} can't be taken: {why}.",
        remedy="Move the volume to a storage with snapshots and free space, or remove"
        " snapshots.keep from the manifest.",
    )


def _incomplete_hold(guest: ObservedGuest, snapshot: ObservedSnapshot) -> Held:
    tool = "qm" if guest.kind is GuestKind.VM else "pct"
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"Snapshot {snapshot.name} is incomplete ({snapshot.stage}), so nothing"
        " can be rolled back to it.",
        remedy=f"Delete it on {guest.node}: `{tool} delsnapshot {guest.vmid}"
        f" {snapshot.name} --force`. qlop then creates it again.",
    )
