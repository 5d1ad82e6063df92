"""Decide when a guest may be rebooted, so that its changed options take effect.

1. A running guest needs a reboot if a declared option is pending, or becomes pending in this plan.
2. Each of these options has a mode in ``changes`` of the manifest. The strictest mode counts.
3. ``do`` reboots now, ``window`` in a maintenance window, and ``ask`` after an approval.
   ``qlop approve --emergency`` ends the wait. ``allowed_changes.is_allowed_now`` checks this for all actions.
4. Suspensions and ``gates/`` can still hold the reboot.

Other causes have their own rules: ``healing/`` for failed health checks and ``qlop restart``,
``software/run_trial.py`` for updates, and ``rollback/undo.py`` for a change that is undone.
"""

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import Proposal, on_guest, precondition_of
from qlop.guests.changes import pending_changes
from qlop.guests.config import allowed_changes, can_start, config_diff, vm_hotplug
from qlop.model.action.action import RebootGuest
from qlop.model.desired.change_policy import ChangeMode, strictest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import OptionValue, Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import render_properties
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import ProposedAction


def plan_reboot(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    writes: allowed_changes.AllowedWrites,
) -> Proposal:
    """Return the reboot that a guest needs, if the manifest allows it now.

    If it is unknown whether the guest runs, the plan notes that it may have to be rebooted.
    """
    if guest.power is Power.UNKNOWN and want.power is Power.STOPPED:
        builder.possibly_disrupted.add(want.name)
    if want.power is not Power.RUNNING or guest.power not in {Power.RUNNING, Power.UNKNOWN}:
        return Proposal()
    policy, reverted = want.change_policy, have.reverted_by(want.options) & writes.rebooting
    outdated = _unwritten(want, guest, have, writes) & have.pending
    pending = {*config_diff.managed_pending(want, have)} - outdated
    modes = {
        name: policy.of(name, Impact.REBOOT) for name in (pending | writes.rebooting) - reverted
    }
    warned = {name for name, mode in modes.items() if mode is ChangeMode.WARN}
    ignored = {name for name, mode in modes.items() if mode is ChangeMode.IGNORE}
    names = (modes.keys() - warned - ignored) or warned
    if not names:
        return Proposal()
    step = _step(want, guest, have, tuple(sorted(names)))
    mode = strictest(
        ChangeMode.ASK if outdated else ChangeMode.DO,
        pending_changes.strictest_pending_mode(policy, have, names),
        *(modes[name] for name in names),
        *(policy.of(change.field, change.impact) for change in step.changes),
    )
    if guest.power is Power.UNKNOWN:
        if allowed_changes.is_allowed_now(builder, want, step, mode):
            builder.possibly_disrupted.add(want.name)
        return Proposal()
    known = can_start.of_contents(can_start.needs_of(guest), guest.node, builder.capacity)
    held = can_start.reboot_hold(guest, known)  # The other obstacles need more reads.
    if held := can_start.unless_emergency(builder, want.name, want.service, guest, held):
        return Proposal(held=held)
    return allowed_changes.apply_policy(builder, want, step, mode)


def _unwritten(
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    writes: allowed_changes.AllowedWrites,
) -> set[str]:
    """Return the options whose new value still waits. A reboot would apply an outdated one."""
    if not (have.pending and writes.holds):
        return set()
    diff = config_diff.config_diff(allowed_changes.without_ignored(want, have), guest, have)
    written = {one.field for step in writes.steps for one in step.changes}
    return {*diff.set, *diff.delete} - written


def _step(
    want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, pending: tuple[str, ...]
) -> ProposedAction:
    """Return the reboot that applies pending options.

    ``pending`` are the options that require the reboot. PVE applies all other pending options
    too.
    """
    reason = f"{', '.join(pending)} will take effect with a reboot"
    if others := pending_changes.pending_names(have, pending):
        reason += f". The reboot also applies pending changes of {', '.join(others)}"
    changes = pending_changes.disconnecting_pending(want, have)
    if changes:
        slots = ", ".join(change.field for change in changes)
        reason += f". Users would be disconnected: no manifest asks for the new {slots}"
    action = RebootGuest(
        **on_guest(want.name, guest),
        grace_s=int(want.shutdown_timeout.total_seconds()),
        applies=(
            *(f"{key}={_wanted(want, key)}" for key in pending),
            *pending_changes.applied_values(want, have, pending),
        ),
    )
    return ProposedAction(
        action=action,
        reason=reason,
        impact=Impact.DISCONNECT if changes else Impact.REBOOT,
        changes=changes,
        hints=vm_hotplug.reboot_hints(want, have, pending),
        precondition=precondition_of(have, Power.RUNNING),
    )


def _wanted(want: DesiredGuest, key: str) -> str:
    """Return the value of an option, disk or network interface in the manifest."""
    devices: dict[str, OptionValue] = {disk.slot: disk.properties for disk in want.disks}
    devices |= {nic.slot: nic.properties for nic in want.nics}
    value = {**devices, **want.options}.get(key, "")
    return value if isinstance(value, str) else render_properties(value)
