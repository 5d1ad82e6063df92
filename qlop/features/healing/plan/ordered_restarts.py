"""Restart guests because a person has ordered it."""

from qlop.features.healing.plan.next_step import restart_action
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import Proposal
from qlop.guests.changes import pending_changes, reboot
from qlop.guests.config import slot_check
from qlop.guests.gates import failing_start
from qlop.guests.ownership.marks import config_of
from qlop.guests.preconditions import availability
from qlop.model.action import expect
from qlop.model.action.action_id import action_id, action_name
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.healing import HealingStep, StepKind
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders import Restart
from qlop.model.plan.plan import ProposedAction
from qlop.model.verdict import Held, Hold, held_in

_RESTARTS = frozenset({Verb.REBOOT, Verb.RESTART, Verb.RESET})


def plan_restarts(builder: PlanBuilder) -> None:
    """Add the ordered restarts. Other changes of the same guest come first."""
    for replica, order in sorted(builder.orders.restarts.items()):
        want, guest = builder.wanted.get(replica), builder.ownership.owned.get(replica)
        if (
            want is None
            or guest is None
            or guest.vmid != order.vmid
            or guest.power is not Power.RUNNING
            or order.id in builder.source.history.restarted
            or _is_forgotten(builder, want, order)
            or want.name in builder.actions
            or replica in builder.in_flight
            or availability.why_unavailable(builder, want.name, guest) is not None
        ):
            continue
        if order.reset and guest.kind is GuestKind.CONTAINER:
            builder.hold(want.name, _no_reset(order))
            continue
        if not order.reset and slot_check.stops_reboot(builder, want, guest, config_of(guest)):
            builder.warn(want.name, "The restart waits until that pending change is discarded.")
            continue
        reason = f"ordered by {order.by}" + (f": {order.reason}" if order.reason else "")
        writes = () if order.reset else _waiting_writes(builder, want, guest)
        if changes := ", ".join(one.field for write in writes for one in write.changes):
            reason += f". The restart also applies the waiting change of {changes}"
        step = restart_action(
            want,
            guest,
            HealingStep(kind=StepKind.RESET if order.reset else StepKind.RESTART),
            reason=reason
            if order.reset
            else reason + pending_changes.pending_text(config_of(guest)),
            expects=expect.ORDER.of(order.id),
            order=order.id,
        )
        held = held_in(builder.verdicts[want.name].verdict)
        builder.add_actions(
            want.name, guest.vmid, replica, Proposal(steps=(*writes, step), held=held)
        )


def _is_forgotten(builder: PlanBuilder, want: DesiredGuest, order: Restart) -> bool:
    """Return whether PVE lists a restart by qlop after the order, although the journal has none."""
    source = builder.source
    since = (order.at + source.cluster_ahead).replace(microsecond=0)
    tried = map(action_name, source.history.tried)
    is_known = any(one.subject == want.name and one.verb in _RESTARTS for one in tried)
    return not is_known and any(
        task.vmid == order.vmid
        and any(task.verb in TRAITS[verb].tasks for verb in _RESTARTS)
        and task.user == source.caller
        and since <= task.started_at
        for task in source.observed.tasks
    )


def _waiting_writes(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> tuple[ProposedAction, ...]:
    """Return the writes that wait only for a reboot, unless they would prevent the restart."""
    waiting = reboot.with_restart(builder.waiting_writes.get(want.name, ()))
    writes = tuple(one for one in waiting if not builder.backoff_hold(action_id(one.action)))
    changed = failing_start.prepared(guest, writes)
    fails = writes and failing_start.start_hold(builder, want.name, want.service, changed, "")
    return () if fails else writes


def _no_reset(order: Restart) -> Held:
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message="A container can't be reset, only restarted.",
        remedy=f"Cancel the order with `qlop revoke {order.id}`, and restart the container"
        " without --reset.",
    )
