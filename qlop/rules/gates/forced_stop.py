"""Ask for a forced stop when qlop needs a guest to shut down, and it does not or can't.

The approved step only stops the guest. The rule that wanted the shutdown then finds a stopped guest,
and goes on: with the swap, the move, or the start. So no rule needs a way out of its own.
"""

from dataclasses import replace
from datetime import timedelta

from qlop.model.action import expect
from qlop.model.action.action_id import action_name, approval_key
from qlop.model.action.traits import TRAITS, kept_running
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.guest.impact import Impact
from qlop.model.history.records import Failure
from qlop.model.history.trial import TrialRole
from qlop.model.ids import ActionId, GuestName, OrderId
from qlop.model.messages.remedy import joined
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import approval_id
from qlop.model.plan.plan import ProposedAction
from qlop.model.times.local_time import utc_text
from qlop.model.times.pauses import grown
from qlop.model.verdict import Held, Hold, held_in
from qlop.rules.builder import approvals, power_tasks
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, in_sequence, precondition_of
from qlop.rules.changes import pending_changes, power
from qlop.rules.gates import late_order
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions import availability
from qlop.rules.preconditions.idle import idle_guest
from qlop.rules.stops import why_off

GRACE = timedelta(seconds=30)
"""The guest gets one more chance. It may have recovered since it ignored the shutdown."""

_FIRST_WAIT, _LONGEST_WAIT = timedelta(minutes=15), timedelta(hours=4)
"""How long qlop waits for the answer. Nobody can approve the stop while another shutdown runs."""
_AFTER_RESTART = timedelta(days=1)
"""How long the question stays after a restart, which qlop does not repeat."""

_BOOTING = timedelta(minutes=5)
"""A VM ignores a shutdown while it boots. This includes the usual timeout of that shutdown."""

_NEEDS_RESET = "Resetting the Virtual Machine is required"
"""The answer of QEMU to a resume after an error of KVM (``qmp_cont``)."""


def offer(builder: PlanBuilder) -> None:
    """Replace the wait of each such guest by the request for a forced stop, or by the approved stop."""
    for failed in sorted(builder.failed):
        name = GuestName(action_name(failed).subject)
        guest = _guest_of(builder, name)
        if any(first.id != failed for first in builder.actions.get(name, ())[:1]):
            continue  # The steps before the shutdown come first.
        if guest is None or builder.waiting_writes.get(name):
            continue
        with builder.planning(name):
            if name not in builder.unplanned and (found := instead_of(builder, failed, guest)):
                builder.withdraw(failed)
                _put(builder, name, guest, found)
    for name in [name for name, one in builder.verdicts.items() if one.verdict == power.PAUSED]:
        if guest := _guest_of(builder, name):
            with builder.planning(name):
                resume = builder.start_remedy(guest, "Or resume it in PVE.")
                found = _ask(builder, name, guest, power.PAUSED.message, resume)
                _put(builder, name, guest, found)


def offer_after_restarts(builder: PlanBuilder) -> None:
    """Do the same for guests that have ignored the restart of a person or of healing."""
    orders = {order.id for order in builder.inputs.orders.restarts.values()}
    for failed, failure in sorted(builder.inputs.history.failures.items()):
        if failure.order is not None and failure.order not in orders:
            continue  # Its order was revoked or replaced, so nobody wants this restart any more.
        action = action_name(failed)
        want = builder.inputs.desired.guests.get(GuestName(action.subject))
        is_recent = builder.inputs.now < failure.at + _AFTER_RESTART
        if want and action.verb is Verb.RESTART and is_recent and kept_running(failure.message):
            with builder.planning(want.name):
                _offer_after_restart(builder, want, failure)


def _offer_after_restart(builder: PlanBuilder, want: DesiredGuest, failure: Failure) -> None:
    guest = idle_guest(builder, want)
    if (
        guest is None
        or guest.power is not Power.RUNNING
        or _has_recovered(builder, guest, failure)
    ):
        return
    held = held_in(builder.verdicts[want.name].verdict)
    if held is not None and held.reason is Hold.HEALING:
        return  # Its next step may be a reset, which needs nobody.
    why_off.read_older(builder, guest)
    if power_tasks.slow_shutdown(builder, guest, _AFTER_RESTART) is None:
        return  # Somebody has stopped or reset the guest since then.
    builder.replan_at(failure.at + _AFTER_RESTART)
    why = f"The guest did not shut down for its restart: {failure.message.rstrip('.')}."
    stop = _ask(builder, want.name, guest, why, "Or restart it yourself.", order=failure.order)
    if stop.held is None:
        builder.add_care(want, stop.steps)
    elif not stop.held.is_refused:
        builder.hold_care(want.name, stop.held)


def _guest_of(builder: PlanBuilder, name: GuestName) -> ObservedGuest | None:
    verdict = builder.verdicts.get(name)
    vmid = verdict.vmid if verdict is not None else None
    return builder.inputs.observed.guests[vmid] if vmid and vmid in builder.replicas else None


def _put(builder: PlanBuilder, name: GuestName, guest: ObservedGuest, found: Proposal) -> None:
    found = replace(found, warnings=builder.verdicts[name].warnings)
    builder.add_actions(name, guest.vmid, builder.replicas[guest.vmid], found)


def instead_of(builder: PlanBuilder, failed: ActionId, guest: ObservedGuest) -> Proposal | None:
    """Return the forced stop or its request, None unless the action waits after a timeout."""
    inputs, name = builder.inputs, GuestName(action_name(failed).subject)
    failure = inputs.history.failures.get(failed)
    if (
        failure is None
        or failure.at < builder.last_starts.get(name, failure.at)
        or availability.why_unavailable(builder, name, guest) is not None
    ):
        return None
    error = failure.message.rstrip(".")
    if guest.power is Power.PAUSED and _NEEDS_RESET in error:
        return _ask(builder, name, guest, f"QEMU has halted the guest: {error}.", "")
    again_at = failure.at + grown(_FIRST_WAIT, _LONGEST_WAIT, failure.count - 1, factor=4)
    if not _was_ignored(builder, failed, failure, guest):
        return None
    stop = _step(builder, name, guest).action
    is_approved = approvals.is_approved(builder.orders, inputs.history, stop, inputs.now)
    if again_at <= inputs.now and not is_approved:
        return None
    builder.replan_at(again_at)
    when = "in a window after" if name in builder.in_windows else "at"
    other = (
        "Or shut it down yourself. Otherwise qlop goes on without force"
        f" {when} {utc_text(again_at)}."
    )
    return _ask(builder, name, guest, f"The guest did not shut down: {error}.", other)


def _ask(
    builder: PlanBuilder,
    name: GuestName,
    guest: ObservedGuest,
    why: str,
    other_way: str,
    *,
    order: OrderId | None = None,
) -> Proposal:
    if power.is_in_unmanaged_ha(builder, guest):
        # PVE would pass a stop on to HA, whose state qlop does not manage. Nobody would start it.
        state = f"ha-manager set {power.ha_id(guest)} --state"
        return Proposal.hold(
            Hold.HA_MANAGED,
            f"{why} qlop may not stop a guest of PVE HA by force.",
            power.ha_force_remedy(guest)
            or f"Run `{state} stopped` on a node. Data that the guest has not written yet is then"
            f" lost. When it is off, run `{state} started`.",
        )
    step = _step(builder, name, guest)
    if order is not None:
        step = replace(step, expects=expect.FOR_ORDER.of(order))
    (planned,) = in_sequence([step], *builder.replicas[guest.vmid])
    key = approval_id(approval_key(step.action))
    if late := late_order.warning(builder, builder.replicas[guest.vmid]):
        other_way = joined([late, other_way])
    force = f"To stop it by force: `qlop approve {key}`. Data that it has not written yet is then lost."
    request = Held(
        reason=Hold.APPROVAL,
        message=f"{why} Waiting for an approval to stop it by force.",
        remedy=joined([force, other_way]),
        approval=key,
        needs_force=True,
    )
    held = approvals.require(builder, planned, "to stop the guest by force", request)
    return Proposal(held=held) if held is not None else Proposal(steps=(step,))


def _was_ignored(
    builder: PlanBuilder, failed: ActionId, failure: Failure, guest: ObservedGuest
) -> bool:
    """Return whether the guest kept running.

    One that seems to work gets a second reboot first. One that was booting gets a second shutdown.
    """
    verb, health = action_name(failed).verb, builder.inputs.observed.health.get(guest.vmid)
    if guest.power is not Power.RUNNING or not kept_running(failure.message):
        return False
    if _has_recovered(builder, guest, failure):
        return False
    is_down = health is not None and health.condition is Condition.UNHEALTHY
    if is_down or failure.count > 1:
        return verb in {Verb.SHUTDOWN, Verb.REBOOT}
    since = failure.at + builder.inputs.cluster_ahead - _BOOTING
    return verb is Verb.SHUTDOWN and not any(
        task.vmid == guest.vmid
        and task.verb in TRAITS[Verb.START].tasks
        and task.started_at > since
        for task in builder.inputs.observed.tasks
    )


def _has_recovered(builder: PlanBuilder, guest: ObservedGuest, failure: Failure) -> bool:
    health = builder.inputs.observed.health.get(guest.vmid)
    if health is None or health.condition is not Condition.HEALTHY:
        return False
    return (health.recovered_at or failure.at) > failure.at


def _step(builder: PlanBuilder, name: GuestName, guest: ObservedGuest) -> ProposedAction:
    have, trial = config_of(guest), builder.inputs.history.trials.get(builder.replicas[guest.vmid])
    stop = power.shutdown(name, guest, GRACE, force_stop=True)
    undoes = trial is not None and trial.bad is not None and trial.vmid in {None, guest.vmid}
    return ProposedAction(
        action=replace(stop, pending=pending_changes.pending_digest(guest)),
        reason="the guest did not shut down, so it is stopped by force, and data that it has not"
        f" written yet is lost{pending_changes.pending_text(guest.kind, have)}",
        impact=Impact.DOWNTIME,
        precondition=precondition_of(have, guest.power),
        role=TrialRole.UNDO if undoes else TrialRole.NONE,
        needs_force=True,
    )
