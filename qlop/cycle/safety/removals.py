"""Check that a plan destroys nothing, unless every condition for that is met."""

from collections.abc import Collection, Iterator

from qlop.cycle.safety.data.disk_data import is_approved_loss
from qlop.cycle.safety.data.replacements import is_predecessor
from qlop.cycle.safety.finding import refused
from qlop.cycle.safety.managed_guests import is_on_template, known_config
from qlop.model.action.action import DestroyGuest, ProtectBackup, ShutdownGuest
from qlop.model.action.traits import traits_of
from qlop.model.archives.archives import Verification
from qlop.model.desired.site_policy import BackupNeed, Prune
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.history.records import Tombstone
from qlop.model.history.uptime import protection_end
from qlop.model.ids import ReplicaId
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import GuestConfig, ObservedBackup
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.reading import Known


def check_destruction(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that must not lose data, and the guests that must not be destroyed."""
    wanted = {(guest.service, guest.index) for guest in inputs.desired.guests.values()}
    for planned in plan.on_guests:
        action = planned.action
        if planned.impact is Impact.DATA_LOSS:
            yield from _check_data_loss(inputs, planned)
        if not isinstance(action, DestroyGuest):
            continue
        if _mode(inputs, planned, wanted) is not Prune.DESTROY:
            yield refused(
                planned, "prune", "destroys a guest although the policy does not allow it"
            )
        yield from _check_grace(inputs, planned)
        if (planned.service, planned.index) in wanted and not is_predecessor(inputs, action.vmid):
            yield refused(planned, "wanted", "destroys a guest that is in the manifests")
        is_removed = (planned.service, planned.index) not in wanted
        if is_removed and _leaves_backup_unprotected(inputs, plan, planned):
            yield refused(planned, "last-backup", "leaves the last backup without protection")
        config = known_config(inputs.observed.guests.get(action.vmid))
        if config is not None and config.options.get("protection") == "1":
            yield refused(planned, "protected", "destroys a protected guest")
        # Somebody may start the guest between this plan and its destruction.
        if planned.precondition is None or planned.precondition.power is not Power.STOPPED:
            yield refused(planned, "running", "does not require that the guest is stopped")


def check_removals(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield shutdowns and destructions of guests whose removal may be an accident."""
    wanted = {(guest.service, guest.index) for guest in inputs.desired.guests.values()}
    settle = inputs.desired.cluster.policy.prune.settle
    for planned in plan.on_guests:
        if not isinstance(planned.action, ShutdownGuest | DestroyGuest):
            continue
        replica = (planned.service, planned.index)
        if replica in wanted or is_on_template(planned):
            continue
        # A manifest can be missing for a moment, for example while files are copied.
        if not inputs.reads.is_settled(replica, settle):
            yield refused(planned, "removal", "relies on a removal that is not confirmed yet")
        has_line = planned.service in inputs.desired.cluster.policy.prune.surplus_replicas
        is_shutdown = isinstance(planned.action, ShutdownGuest)
        if has_line and is_shutdown and _mode(inputs, planned, wanted) is Prune.NEVER:
            yield refused(planned, "prune", "shuts down a removed guest that the policy keeps")


def _mode(inputs: PlanInput, planned: PlannedAction, wanted: Collection[ReplicaId]) -> Prune:
    """Return the mode of a guest. A line for surplus replicas needs a replica that stays."""
    policy = inputs.desired.cluster.policy.prune
    service = planned.service
    mode = policy.services.get(service, policy.mode)
    if (service, 1) in wanted and (service, planned.index) not in wanted:
        return policy.surplus_replicas.get(service, mode)
    return mode


def _check_data_loss(inputs: PlanInput, planned: PlannedAction) -> Iterator[Finding]:
    """Yield a finding if an action loses data without permission, or while the clocks disagree."""
    if not traits_of(planned.action).may_lose_data and not is_approved_loss(inputs, planned):
        yield refused(planned, "data-loss", "would lose data")
    # With a wrong clock, a grace period could end too early.
    if inputs.cluster_ahead:
        yield refused(planned, "clock", "would lose data while the clocks disagree")


def _check_grace(inputs: PlanInput, planned: PlannedAction) -> Iterator[Finding]:
    """Yield why a guest must still be kept: its grace period, or a missing backup."""
    pruning = inputs.desired.cluster.policy.prune
    tombstone = inputs.history.tombstones.get(planned.action.vmid)
    config = known_config(inputs.observed.guests.get(planned.action.vmid))
    if tombstone is None or config is None:
        yield refused(planned, "no-tombstone", "destroys a guest that was not marked for deletion")
        return
    if not _matches_tombstone(planned, config, tombstone):
        yield refused(
            planned, "other-tombstone", "destroys another guest than the one marked for deletion"
        )
    # Time in which qlop did not run is no part of the grace period.
    grace_end = protection_end(inputs.history.runs, tombstone.at, tombstone.at + pruning.grace)
    if inputs.now < grace_end:
        yield refused(planned, "grace", "destroys a guest before its grace period has ended")
    undelete = inputs.orders.undeleted.get((planned.service, planned.index))
    if undelete is not None and not undelete.has_ended(inputs.now):
        yield refused(planned, "undeleted", "destroys a guest whose deletion was cancelled")
    if pruning.backup is not BackupNeed.NOT_NEEDED:
        yield from _check_backup(inputs, planned, config, tombstone)


def _matches_tombstone(planned: PlannedAction, config: GuestConfig, tombstone: Tombstone) -> bool:
    """Return whether this is the guest that was marked for deletion, and nobody has edited it."""
    if (tombstone.service, tombstone.index) != (planned.service, planned.index):
        return False
    if tombstone.hardware_id != config.hardware_id:
        return False  # Another guest has got the VMID.
    return tombstone.digest == config.digest


def _check_backup(
    inputs: PlanInput, planned: PlannedAction, config: GuestConfig, tombstone: Tombstone
) -> Iterator[Finding]:
    """Yield why the backup on which a destruction relies may not bring the guest back."""
    backup = _listed_backup(inputs, planned)
    # A backup from before the tombstone may lack the last data of the guest.
    if backup is None or backup.taken_at <= tombstone.at:
        yield refused(planned, "no-backup", "destroys a guest without a backup of it")
    elif not _contains_guest(inputs, backup, config):
        yield refused(planned, "no-backup", "destroys a guest with the backup of another one")
    elif backup.verification not in {Verification.GOOD, Verification.NOT_OFFERED}:
        yield refused(
            planned, "bad-backup", "destroys a guest whose backup is damaged or not verified"
        )


def _leaves_backup_unprotected(inputs: PlanInput, plan: Plan, planned: PlannedAction) -> bool:
    """Return whether the backup that a destruction requires has no protection by then."""
    backup = _listed_backup(inputs, planned)
    if backup is None or backup.is_protected:
        return False
    before = (step.action for step in plan.on_guests if step.id in planned.after)
    return not any(
        isinstance(action, ProtectBackup) and action.protected and action.volume == backup.volume
        for action in before
    )


def _listed_backup(inputs: PlanInput, planned: PlannedAction) -> ObservedBackup | None:
    """Return the backup that an action requires, if PVE lists it for the guest."""
    listed = inputs.observed.backups.get(planned.action.vmid)
    if planned.precondition is None or not isinstance(listed, Known):
        return None
    return next((backup for backup in listed.value if backup == planned.precondition.backup), None)


def _contains_guest(inputs: PlanInput, backup: ObservedBackup, config: GuestConfig) -> bool:
    """Return whether a backup is known to have this guest, and no other one with the same VMID."""
    content = inputs.observed.backup_contents.get(backup.volume)
    if not isinstance(content, Known):
        return False
    saved = content.value.config
    return saved.mark == config.mark and saved.hardware_id == config.hardware_id
