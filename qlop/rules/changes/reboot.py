"""Decide when a guest may be rebooted, and write the options that need the reboot right before it.

1. A running guest needs a reboot if a write waits for one, or if a declared option is pending.
2. Each of these options has a mode in ``changes`` of the manifest. The strictest mode counts.
3. ``do`` reboots now, ``window`` in a maintenance window, and ``ask`` after an approval.
   ``qlop approve --emergency`` ends the wait. ``allowed_changes.is_allowed_now`` checks this for all actions.
4. Suspensions and ``gates/`` can still hold the reboot, and with it the write.
5. Nobody is asked for a reboot whose values the guest does not use. It is only an offer.

The reboot has the same id before and after the write, so one approval covers both.

Other causes have their own rules: ``healing/`` for failed health checks and ``qlop restart``,
``software/run_trial.py`` for updates, and ``rollback/undo.py`` for a change that is undone.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace

from qlop.model.action.action_id import action_id
from qlop.model.desired.change_policy import ChangeMode, strictest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import wording
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.change_text import WITH_REBOOT, public_text
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.reason import Reason
from qlop.model.verdict import Hold
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, in_sequence, precondition_of
from qlop.rules.changes import pending_changes, write_privileges
from qlop.rules.config import (
    allowed_changes,
    can_start,
    config_diff,
    name_servers,
    reboot_writes,
    slot_check,
    vm_hotplug,
)
from qlop.rules.ownership.marks import config_of


def plan_reboot(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    writes: allowed_changes.AllowedWrites,
) -> Proposal:
    """Return the reboot that a guest needs, with its writes, if the manifest allows it now.

    If it is unknown whether the guest runs, the plan notes that it may have to be rebooted.
    """
    if guest.power is Power.UNKNOWN and want.power is Power.STOPPED:
        builder.possibly_disrupted.add(want.name)
    if want.power is not Power.RUNNING or guest.power not in {Power.RUNNING, Power.UNKNOWN}:
        return _without_reboot(writes)
    if not (have.pending or writes.rebooting or guest.vmid in builder.inputs.history.unbooted):
        return Proposal()
    needed = _needed(builder, want, guest, have, writes)
    if needed is None or slot_check.stops_reboot(builder, want, guest, have):
        return Proposal()
    step, mode = needed
    is_allowed = allowed_changes.is_allowed_now(builder, want, step, mode)
    if guest.power is Power.UNKNOWN:
        if is_allowed:
            builder.possibly_disrupted.add(want.name)
        return Proposal()
    known = (
        *can_start.of_contents(can_start.needs_of(guest), guest.node, builder.capacity),
        *can_start.of_chains(can_start.prepared(guest, writes.with_reboot), builder.capacity),
    )
    held = can_start.reboot_hold(guest, known)  # The other obstacles need more reads.
    if held := can_start.unless_emergency(builder, want.name, want.service, guest, held):
        return Proposal(held=held)
    if is_allowed and (paused := builder.backoff_hold(action_id(step.action))):
        return Proposal(held=paused)
    if is_allowed:
        return Proposal(steps=(*writes.with_reboot, step))
    if mode is ChangeMode.ASK and name_servers.is_reboot_useless(want, have, step):
        inputs = builder.inputs
        if not approvals.approval_of(builder.orders, inputs.history, step.action, inputs.now):
            builder.offers.extend(in_sequence([_with_values(writes, step)], *want.replica))
            return Proposal(waiting=step)
    return _request(builder, guest, writes, step, mode)


def _with_values(writes: allowed_changes.AllowedWrites, step: ProposedAction) -> ProposedAction:
    """Return a reboot that shows the values that wait for it."""
    changes = (*(one for write in writes.with_reboot for one in write.changes), *step.changes)
    impact = Impact.DISCONNECT if Impact.DISCONNECT in {c.impact for c in changes} else step.impact
    shown = tuple(one for one in step.shown if all(one.field != new.field for new in changes))
    return replace(step, changes=changes, impact=impact, shown=shown)


def _request(
    builder: PlanBuilder,
    guest: ObservedGuest,
    writes: allowed_changes.AllowedWrites,
    step: ProposedAction,
    mode: ChangeMode,
) -> Proposal:
    """Return the hold of a reboot that is not allowed now."""
    want, have = writes.want, config_of(guest)
    waiting = allowed_changes.apply_policy(builder, want, _with_values(writes, step), mode)
    lacking = write_privileges.warnings(builder, guest, writes.with_reboot)
    halfway = (
        f"{slot} has its new settings, but the VM still has its old address, so users may be cut off."
        " Reboot the VM, or revert the commit."
        for slot in reboot_writes.cut_off(builder.inputs.history, guest, have)
    )
    return replace(waiting, warnings=(*waiting.warnings, *lacking, *halfway))


def with_restart(writes: Iterable[ProposedAction]) -> tuple[ProposedAction, ...]:
    """Return the waiting writes that ``qlop restart --waiting`` offers. Another address needs its approval."""
    return tuple(write for write in writes if write.impact is not Impact.DISCONNECT)


def restart_texts(want: DesiredGuest, writes: Iterable[ProposedAction]) -> tuple[str, ...]:
    """Return the changes of these writes, as people see them and as their order names them."""
    texts = []
    for write in with_restart(writes):
        texts += [public_text(want.kind, [change]) for change in write.changes]
    return tuple(texts)


def _without_reboot(writes: allowed_changes.AllowedWrites) -> Proposal:
    """Return the hold of a guest that qlop neither reboots nor stops, unless it has another one."""
    if not writes.with_reboot or writes.steps or writes.holds:
        return Proposal()
    return Proposal.hold(
        Hold.INTERRUPTION_NEEDED,
        f"The change of {_keys(writes.want, sorted(writes.rebooting))} needs a reboot. qlop reboots only a"
        " running guest whose manifest says power: running.",
        "Shut the guest down in PVE, or let it run with power: running.",
    )


def _needed(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    writes: allowed_changes.AllowedWrites,
) -> tuple[ProposedAction, ChangeMode] | None:
    """Return the reboot and its mode, None if the guest needs none."""
    policy, inputs = want.change_policy, builder.inputs
    written = {one.field for step in (*writes.steps, *writes.with_reboot) for one in step.changes}
    unwritten = _unwritten(want, guest, have, written) if writes.holds else set()
    outdated = unwritten & have.pending
    discarded = written & {
        *have.reverted_by(want.options),
        *reboot_writes.in_effect_already(want, guest, have),
    }
    pending = {*config_diff.managed_pending(want, have)}
    pending |= reboot_writes.unbooted(inputs.history, guest, have.pending - discarded)
    modes = {
        name: policy.of(name, Impact.REBOOT)
        for name in ((pending - unwritten) | writes.rebooting) - discarded
    }
    warned = {name for name, mode in modes.items() if mode is ChangeMode.WARN}
    ignored = {name for name, mode in modes.items() if mode is ChangeMode.IGNORE}
    names = tuple(sorted((modes.keys() - warned - ignored) or warned))
    if not names:
        return None
    step = _step(want, guest, have, names, discarded)
    # A stored approval may name the options that PVE has added.
    by_pve = pending_changes.added_by_pve(have, names)
    if by_pve and not approvals.approval_of(
        builder.orders, inputs.history, step.action, inputs.now
    ):
        step = _step(want, guest, have, names, discarded | by_pve)
    return step, strictest(
        ChangeMode.ASK if outdated else ChangeMode.DO,
        pending_changes.strictest_pending_mode(policy, have, {*names, *discarded}),
        *(modes[name] for name in names),
        *(policy.of(change.field, change.impact) for change in step.changes),
    )


def _keys(want: DesiredGuest, options: Collection[str]) -> str:
    return ", ".join(wording.option_names(want.kind, options))


def _unwritten(
    want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, written: set[str]
) -> set[str]:
    """Return the options whose new value still waits. A reboot would apply an outdated one."""
    diff = config_diff.config_diff(allowed_changes.without_ignored(want, have), guest, have)
    return {*diff.set, *diff.delete} - written


def _step(
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    pending: tuple[str, ...],
    unnamed: Collection[str],
) -> ProposedAction:
    """Return the reboot that applies pending options.

    ``pending`` are the options that require the reboot. PVE applies all other pending options
    too, so the reboot names them, except ``unnamed``.
    """
    keys, rest, known = [*wording.option_names(want.kind, pending)], "", {*pending, *unnamed}
    if others := pending_changes.pending_names(have, known):
        rest += f". The reboot also applies pending changes of {_keys(want, others)}"
    changes = pending_changes.disconnecting_pending(want, have)
    if changes:
        slots = ", ".join(change.field for change in changes)
        rest += f". Users would be disconnected: no manifest asks for the new {slots}"
    action = reboot_writes.reboot_for(
        want, guest, pending, pending_changes.applied_values(want, have, known)
    )
    return ProposedAction(
        action=action,
        reason=Reason(f"{_keys(want, pending)} {WITH_REBOOT}", rest, keys),
        impact=Impact.DISCONNECT if changes else Impact.REBOOT,
        changes=changes,
        shown=pending_changes.values(want.kind, have, {*unnamed, *(one.field for one in changes)}),
        hints=vm_hotplug.reboot_hints(want, have, pending),
        precondition=precondition_of(have, Power.RUNNING),
    )
