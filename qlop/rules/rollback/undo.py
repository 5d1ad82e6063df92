"""Restore the configuration that a guest had before a bad change."""

from dataclasses import replace

from qlop.model.action.action import (
    GuestAction,
    RebootGuest,
    ShutdownGuest,
    StartGuest,
)
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.history.trial import Trial, TrialRole
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import Precondition, ProposedAction
from qlop.model.plan.reason import Reason
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.changes import pending_changes, power
from qlop.rules.config import allowed_changes, config_actions
from qlop.rules.gates import start_gate
from qlop.rules.ownership.marks import config_of
from qlop.rules.rollback import as_before


def undo_actions(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, trial: Trial
) -> Proposal:
    """Return the remaining actions that restore the settings, or why that is not possible now.

    The options that differ are written, as far as the checks allow. The guest is started or
    rebooted at the end.
    """
    if held := why_not_now(builder, want, guest):
        return Proposal(held=held)
    have = config_of(guest)
    if guest.power is Power.PAUSED:  # PVE can't reboot it.
        return power.plan_power(builder, want, guest, have)
    earlier = as_before.as_before(want, have, trial.before)
    impact = Impact.REBOOT if guest.power is Power.RUNNING else Impact.NONE
    writes = [
        replace(write, impact=impact, role=TrialRole.UNDO)
        for write in allowed_changes.checked_writes(builder, earlier, guest, have, reason(trial))
    ]
    if power.is_in_unmanaged_ha(builder, guest):
        # qlop may reboot such a guest, as it did for the change. Only PVE HA stops and starts it.
        if guest.power is Power.STOPPED:
            return Proposal(
                steps=tuple(writes), held=None if writes else ha_error_hold(builder, guest)
            )
        want = replace(want, may_stop=False)
    if want.may_stop and guest.power is Power.RUNNING:
        start = start_gate.Start(want=want, guest=guest, before=writes, is_undo=True)
        if start_gate.why_held(builder, start):
            want = replace(want, may_stop=False)  # After a reboot, PVE itself starts the guest.
    return Proposal(steps=(*writes, *_restart(want, guest, have, trial, written=bool(writes))))


def why_not_now(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Held | None:
    """Return why neither the settings nor the disks of a guest can go back now."""
    if guest.power not in {Power.RUNNING, Power.STOPPED, Power.PAUSED}:
        return Held(
            reason=Hold.POWER_UNKNOWN,
            message=f"The change has to be undone, but the guest is {guest.power.value}.",
            remedy="qlop continues when PVE shows the guest as running or stopped. If this"
            " lasts, look at the guest in PVE.",
        )
    if guest.power is Power.PAUSED and want.power is Power.RUNNING:
        # A full storage may have paused the VM. No question must replace the hold that names it.
        return power.plan_power(builder, want, guest, config_of(guest)).held
    return None


def ha_error_hold(builder: PlanBuilder, guest: ObservedGuest) -> Held | None:
    """Return the hold of a guest whose start PVE HA has given up, None for other guests."""
    if guest.ha_state != "error":
        return None
    state = f"ha-manager set {power.ha_id(guest)} --state"
    steps = f"To let it try again, run `{state} disabled` on a node, and then `{state} started`."
    return Held(
        reason=Hold.HA_MANAGED,
        message="PVE HA could not start the guest after its change, and has given up (state: error).",
        remedy=builder.start_remedy(guest, steps),
    )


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
    return (
        replace(
            step,
            reason=Reason(
                step.reason, pending_changes.pending_text(guest.kind, have, trial.before)
            ),
        ),
    )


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


def reason(trial: Trial) -> str:
    """Return the reason of each step of a rollback."""
    assert trial.bad is not None, "only a bad change is undone"
    if trial.run is not None:
        return f"the run failed: {trial.bad.reason}"
    return f"the change made the guest unhealthy: {trial.bad.reason}"


def _step(
    action: GuestAction, trial: Trial, impact: Impact, precondition: Precondition
) -> ProposedAction:
    return ProposedAction(
        action=action,
        reason=reason(trial),
        impact=impact,
        precondition=precondition,
        role=TrialRole.UNDO,
    )
