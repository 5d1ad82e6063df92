"""Restore the configuration that a guest had before a bad change."""

from dataclasses import replace

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import Proposal, on_guest, precondition_of
from qlop.guests.changes import pending_changes, power
from qlop.guests.config import can_start, config_actions, root_only
from qlop.guests.ownership.marks import config_of
from qlop.guests.reverts import recording
from qlop.model.action import expect
from qlop.model.action.action import (
    ConfigureGuest,
    GuestAction,
    RebootGuest,
    RollbackSnapshot,
    ShutdownGuest,
    StartGuest,
)
from qlop.model.desired.state import DesiredGuest, DesiredService
from qlop.model.guest.device import CLOUD_INIT_VOLUME, is_cloud_init
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import base_of
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.history.trial import Trial, TrialRole
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import Change, Precondition, ProposedAction
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Hold


def undo_actions(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    trial: Trial,
    service: DesiredService,
) -> Proposal:
    """Return the remaining actions that undo a change, or why that is not possible now.

    If the manifest allows it, the disks are rolled back first, and the snapshot also restores the
    configuration. Then the options that still differ are written, and the guest is started or
    rebooted.
    """
    if guest.power not in {Power.RUNNING, Power.STOPPED, Power.PAUSED}:
        return Proposal.hold(
            Hold.POWER_UNKNOWN,
            message=f"The change has to be undone, but the guest is {guest.power.value}.",
            remedy="Wait for the node's statistics, or check the guest by hand.",
        )
    if power.is_in_unmanaged_ha(builder, guest):
        return Proposal.hold(
            Hold.HA_MANAGED,
            message="The change has to be undone, but PVE HA controls the power of the guest.",
            remedy="Remove the guest from HA, or undo the change by hand.",
        )
    have = config_of(guest)
    if service.rollback.disks and trial.applied_at is not None and not trial.rolled_back:
        rollback = _rollback(want, guest, have, trial)
        if rollback is not None:
            return rollback
    writes = _configure(builder, want, guest, have, trial)
    return Proposal(steps=(*writes, *_restart(want, guest, have, trial, written=bool(writes))))


def _rollback(
    want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, trial: Trial
) -> Proposal | None:
    """Return the rollback of the disks, None if their snapshot does not exist."""
    if isinstance(guest.snapshots, Unknown):
        return Proposal.hold(
            Hold.OBSERVATION_INCOMPLETE,
            message="The disks have to be rolled back, but the snapshots of the guest"
            " could not be listed.",
            remedy="Check that the node answers, and that the API token has VM.Audit"
            " on this guest.",
        )
    listed = guest.snapshots.value if isinstance(guest.snapshots, Known) else ()
    if not any(
        snapshot.name == trial.snapshot and snapshot.ours and not snapshot.stage
        for snapshot in listed
    ):
        return None
    action = RollbackSnapshot(
        **on_guest(want.name, guest), snapshot=trial.snapshot, start=want.power is Power.RUNNING
    )
    return Proposal(steps=(_step(action, trial, Impact.DATA_LOSS, precondition_of(have)),))


def not_undone(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, trial: Trial
) -> list[str]:
    """Return the changed options that a rollback leaves as they are.

    A disk that was moved or detached since would get outdated data. And PVE refuses a whole write
    for one option that only root@pam may set, or for one drive.
    """
    have = config_of(guest)
    options = config_actions.differing(want.kind, trial.before, have)
    return [
        key
        for key, value in options.items()
        if (base_of(key) in DISK_BASES[want.kind] and _keeps_drive(builder, guest, key, value))
        or root_only.is_refused(want, key, value, have)
        or root_only.by_version({key}, builder.capacity)
    ]


def _keeps_drive(builder: PlanBuilder, guest: ObservedGuest, slot: str, old: str) -> bool:
    have, (volume, *properties) = config_of(guest), old.split(",")
    disk = have.disks.get(slot)
    if guest.kind is GuestKind.CONTAINER and have.options.get("protection") == "1":
        return True  # ``update_pct_config`` (pve-container)
    if "media=cdrom" in properties and (disk is None or disk.is_cdrom):
        return can_start.lacks_iso(volume, guest.node, builder.capacity)
    return disk is None or disk.volume != volume


def _configure(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, trial: Trial
) -> tuple[ProposedAction, ...]:
    """Return the write that restores the options which still differ."""
    options = config_actions.differing(want.kind, trial.before, have)
    for key in not_undone(builder, want, guest, trial):
        del options[key]
    if not options:
        return ()
    expects = expect.DIGEST.of(have.digest)
    has_drive = any(CLOUD_INIT_VOLUME in disk.volume for disk in have.disks.values())
    if has_drive and any(is_cloud_init(key) for key in options):
        expects |= expect.CLOUD_INIT.of("changed")
    action = ConfigureGuest(
        **on_guest(want.name, guest),
        digest=have.digest,
        set={key: value for key, value in options.items() if value},
        delete=tuple(key for key, value in options.items() if not value),
        discards=config_actions.discarded(want.kind, options, have),
    )
    changes = tuple(
        Change(
            field=key,
            old=config_actions.value_of(want.kind, key, have),
            new=value,
            impact=Impact.REBOOT,
        )
        for key, value in options.items()
    )
    impact = Impact.REBOOT if guest.power is Power.RUNNING else Impact.NONE
    step = _step(action, trial, impact, precondition_of(have))
    return (recording.added_to(builder, guest, replace(step, expects=expects, changes=changes)),)


def _restart(
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    trial: Trial,
    *,
    written: bool,
) -> tuple[ProposedAction, ...]:
    """Return the start or reboot that applies the restored options."""
    if want.power is not Power.RUNNING:
        return ()
    if guest.power is Power.STOPPED:
        start = StartGuest(**on_guest(want.name, guest))
        return (_step(start, trial, Impact.HOT, precondition_of(have, Power.STOPPED)),)
    is_pending = not config_actions.runs_with(want.kind, trial.before, have)
    is_applied = trial.applied_at is not None and not trial.failed
    if not is_pending and not (written and is_applied):
        return ()
    action = _reboot(want, guest, trial)
    step = _step(action, trial, Impact.REBOOT, precondition_of(have, Power.RUNNING))
    return (replace(step, reason=step.reason + pending_changes.pending_text(have, trial.before)),)


def _reboot(want: DesiredGuest, guest: ObservedGuest, trial: Trial) -> RebootGuest | ShutdownGuest:
    """Return the reboot of an unhealthy guest, or its shutdown if it may be stopped by force.

    An unhealthy guest may ignore a request to reboot. The next plan starts a stopped guest.
    """
    if want.may_stop:
        return power.shutdown(want.name, guest, want.shutdown_timeout, force_stop=True)
    return RebootGuest(
        **on_guest(want.name, guest),
        grace_s=int(want.shutdown_timeout.total_seconds()),
        applies=("what was before", *sorted(trial.before)),
    )


def _step(
    action: GuestAction, trial: Trial, impact: Impact, precondition: Precondition
) -> ProposedAction:
    assert trial.bad is not None, "only a bad change is undone"
    return ProposedAction(
        action=action,
        reason=f"the change made the guest unhealthy: {trial.bad.reason}",
        impact=impact,
        precondition=precondition,
        role=TrialRole.UNDO,
    )
