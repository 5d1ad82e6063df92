"""Restart guests because a person has ordered it."""

from dataclasses import replace

from qlop.features.healing.plan.next_step import restart_action
from qlop.model.action import expect
from qlop.model.action.action_id import action_id, action_name
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.healing import HealingStep, StepKind
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.works import BACK, Works
from qlop.model.hold_table import STOPS_CARE
from qlop.model.messages.text import sentence
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Restart
from qlop.model.plan import coming_back, urgent_reset
from qlop.model.plan.plan import ProposedAction
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import pending_changes, reboot
from qlop.rules.config import slot_check
from qlop.rules.gates import interruption
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions.idle import idle_guest

_RESTARTS = frozenset({Verb.REBOOT, Verb.RESTART, Verb.RESET})


def plan_restarts(builder: PlanBuilder) -> None:
    """Add the ordered restarts. A change that is made now comes first."""
    for replica, order in sorted(builder.orders.restarts.items()):
        want = builder.wanted.get(replica)
        if want is None:
            continue
        with builder.planning(want.name):
            guest = idle_guest(builder, want, STOPS_CARE)
            if (
                guest is None
                or guest.vmid != order.vmid
                or guest.power is not Power.RUNNING
                or order.id in builder.inputs.history.restarted
                or urgent_reset.why_lapsed(order, builder.inputs)
                or _is_forgotten(builder, want, order)
            ):
                continue
            if order.is_urgent:
                builder.replan_at(order.at + urgent_reset.RESET_WITHIN)
            if order.reset and guest.kind is GuestKind.CONTAINER:
                builder.hold_care(want.name, _no_reset(order))
            elif not order.reset and slot_check.stops_reboot(
                builder, want, guest, config_of(guest)
            ):
                builder.warn(
                    want.name, "The restart waits until that pending change is discarded."
                )
            elif unseen := pending_changes.unseen(want, guest, order):
                builder.hold_care(want.name, _not_as_shown(want, unseen))
            elif held := _turn_hold(builder, want, order):
                builder.hold_care(want.name, held)
            else:
                builder.add_care(want, _steps(builder, want, guest, order))


def _turn_hold(builder: PlanBuilder, want: DesiredGuest, order: Restart) -> Held | None:
    """Return the hold while a replica that was restarted since this order is not back.

    The budget sees neither the checks that only report, nor the mounts.
    """
    inputs = builder.inputs
    if order.reset or order.awaits_all_checks is False:
        return None
    for name in inputs.desired.services[want.service].guests:
        other = inputs.desired.guests[name]
        guest = builder.running_guest(other)
        started_at = builder.last_starts.get(name)
        if other is want or guest is None or started_at is None or started_at < order.at:
            continue
        health = inputs.observed.whole_health(guest.vmid)
        result = coming_back.result_for(inputs, other, guest.vmid, health)
        is_left_to_budget = any(not state.only_reports for state in result.not_passing)
        if result.works in BACK or is_left_to_budget:
            continue
        return Held(
            reason=Hold.ROLLOUT_STALLED if result.works is Works.NO else Hold.ROLLOUT,
            message=sentence(f"The restart waits until {name} is back: {result.message}"),
            remedy=f"For details: `qlop explain {name}`. To go on although it may be down:"
            f" `qlop restart {want.name}`.",
            waits_for=(name,),
        )
    return None


def _steps(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, order: Restart
) -> tuple[ProposedAction, ...]:
    """Return the restart, after the waiting writes that its order names unless they would prevent it."""
    reason = f"ordered by {order.by}" + (f": {order.reason}" if order.reason else "")
    pending = "" if order.reset else pending_changes.pending_text(guest.kind, config_of(guest))
    restart = restart_action(
        want,
        guest,
        HealingStep(kind=StepKind.RESET if order.reset else StepKind.RESTART),
        reason=reason + pending,
        expects=expect.ORDER.of(order.id) | (expect.SILENT.of("1") if order.was_silent else {}),
        order=order.id,
    )
    waiting = reboot.with_restart(builder.waiting_writes.get(want.name, ()))
    if order.reset or not {*reboot.restart_texts(want, waiting)} <= {*(order.changes or ())}:
        return (restart,)
    writes = tuple(one for one in waiting if not _is_failing(builder, one, order))
    if not writes or interruption.why_not(builder, want.replica, (*writes, restart)):
        return (restart,)
    changes = ", ".join(one.field for write in writes for one in write.changes)
    reason += f". The restart also applies the waiting change of {changes}{pending}"
    return (*writes, replace(restart, reason=reason))


def _is_failing(builder: PlanBuilder, write: ProposedAction, order: Restart) -> bool:
    """Return whether a write must wait, or has had its attempt for this order."""
    history, name = builder.inputs.history, action_id(write.action)
    subject = write.action.subject
    unsent = (
        one for other, one in history.unsent.items() if action_name(other).subject == subject
    )
    attempts = filter(None, (history.failures.get(name), *unsent))
    return bool(builder.backoff_hold(name)) or any(one.at >= order.at for one in attempts)


def _is_forgotten(builder: PlanBuilder, want: DesiredGuest, order: Restart) -> bool:
    """Return whether PVE lists a restart by qlop after the order, although the journal has none."""
    inputs = builder.inputs
    since = (order.at + inputs.cluster_ahead).replace(microsecond=0)
    tried = map(action_name, inputs.history.tried)
    verbs = {*_RESTARTS, Verb.SHUTDOWN}  # A container has the same task for both.
    is_known = any(action.subject == want.name and action.verb in verbs for action in tried)
    starts = [
        task.started_at
        for task in inputs.observed.tasks
        if task.vmid == order.vmid
        and any(task.verb in TRAITS[verb].tasks for verb in _RESTARTS)
        and task.user == inputs.caller
        and since <= task.started_at
    ]
    if not starts or not is_known:
        return bool(starts)
    # A new journal may know a later reboot, but none from before its beginning.
    begun = (run.first.at + inputs.cluster_ahead for run in inputs.history.runs[:1])
    return any(min(starts) < at.replace(microsecond=0) for at in begun)


def _not_as_shown(want: DesiredGuest, unseen: list[str]) -> Held:
    return Held(
        reason=Hold.INTERRUPTION_NEEDED,
        message="Not restarted, because the order does not name these pending values of PVE:"
        f" {'; '.join(unseen)}.",
        remedy=f"Revert them in PVE. Or apply them with a new order: `qlop restart {want.name}`.",
    )


def _no_reset(order: Restart) -> Held:
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message="A container can't be reset, only restarted.",
        remedy=f"Cancel the order with `qlop revoke {order.id}`, and restart the container"
        " without --reset.",
    )
