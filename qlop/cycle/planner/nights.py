"""Foresee the order and the questions of the changes that wait for a time.

The planner runs once more for each opening. Only the windows and the orders are those of that time,
because nobody knows the rest. So the gates themselves give each answer.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.cycle.planner import later_input, openings, planner
from qlop.model.action.action_id import approval_key
from qlop.model.desired.change_policy import Update
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, OrderId
from qlop.model.orders.active_orders import in_force, orders_of
from qlop.model.orders.orders import Acknowledge, Head, Order, Scope, ScopeKind, Suspend
from qlop.model.plan import turn_order
from qlop.model.plan.nights import Nights, ScheduledChange
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.status.needs import Need, need_of
from qlop.model.times.local_time import utc_text
from qlop.model.times.windows import Opening
from qlop.model.verdict import Act, Converged, Held, Hold, held_in, parts_of

OPENINGS_MAX = 8
"""Each costs a plan. Later ones are foreseen when the first ones have passed."""
_QUEUED = frozenset({Hold.FUSE, Hold.TURN, Hold.BUDGET, Hold.ROLLOUT, Hold.DEPENDENCY})
_QUESTIONS = frozenset({Hold.FUSE, Hold.APPROVAL})
_SLACK = Update().progress_deadline
_COVERED = Held(
    reason=Hold.SUSPENDED,
    message="A planned suspension covers all of that time.",
    remedy="Choose another time for the change or the suspension. `qlop status --all` lists the orders.",
)


def foresee(inputs: PlanInput, plan: Plan, before: Nights) -> Nights:
    """Return what ``plan`` leaves for later. The plans of ``before`` stay while they are valid."""
    nights = Nights()
    waits = openings.of_plan(inputs, plan)
    for at in sorted(waits)[:OPENINGS_MAX]:
        guests = waits[at]
        then = plan
        if at > inputs.now:
            done = _done_by(nights, at, inputs.now) - guests.keys()
            basis = _basis(inputs, plan, waits, done)
            old_basis, then = before.plans.get(at, (None, plan))
            if basis != old_basis or any(map(_has_other_cause, before.changes)):
                at_work = _at_work(inputs, plan).difference(*waits.values())
                then = planner.what_if(
                    _input_at(at, inputs, nights.shown_in(plan), done | at_work)
                )
            nights = replace(nights, plans={**nights.plans, at: (basis, then)})
            # A guest that a backup locks now shows its change only in that plan.
            guests = openings.of_plan(inputs, then).get(at, {}) | guests
        nights = _with_changes(nights, inputs, then, guests, at)
        nights = _with_questions(nights, inputs, nights.shown_in(plan), then, at)
    changes = [*nights.changes]
    for name, opening in openings.covered(inputs, plan).items():
        if nights.of(name) is None:
            changes.append(ScheduledChange(guest=name, opening=opening, held=_COVERED))
    return replace(nights, changes=tuple(changes))


def _done_by(nights: Nights, at: datetime, now: datetime) -> set[GuestName]:
    """Return the guests that a later fuse will not count. By day, this allows for a slow boot."""
    done = set()
    for change in nights.changes:
        slack = _SLACK if change.opening.since > now else timedelta()
        if change.fits and (change.back_at is None or change.back_at + slack <= at):
            done.add(change.guest)
    return done


def _basis(
    inputs: PlanInput, plan: Plan, waits: openings.Openings, done: Collection[GuestName]
) -> object:
    """Return the facts on which the plan for an opening depends. Other edits are none of them."""
    desired = inputs.desired
    observed = inputs.observed
    waiting = {}
    for name in set[GuestName]().union(*waits.values()):
        want = desired.guests[name]
        verdict = plan.verdicts[name]
        guest = verdict.vmid and observed.guests.get(verdict.vmid)
        waiting[name] = want, desired.services[want.service].update, verdict, guest
    off = {vmid for vmid, guest in observed.guests.items() if guest.power is Power.STOPPED}
    unwell = {
        vmid
        for vmid, health in observed.health.items()
        if health.condition is not Condition.HEALTHY
    }
    site = desired.cluster, len(desired.guests), inputs.history.turn_stop, off, unwell
    return waiting, done, inputs.orders, site


def _has_other_cause(change: ScheduledChange) -> bool:
    """Return whether a hold may end although the basis stays the same, as for a missing ISO file."""
    return change.held is not None and change.held.reason is not Hold.FUSE


def _at_work(inputs: PlanInput, plan: Plan) -> set[GuestName]:
    """Return the guests whose changes are allowed now, and will be over by the next opening."""
    flying = inputs.history.inflight.values()
    names = {action.intended.subject for action in flying if action.intended.impact > Impact.HOT}
    names |= {planned.action.subject for planned in plan.on_guests if planned.disruption}
    for name, guest in plan.verdicts.items():
        if isinstance(guest.verdict, Held) and guest.verdict.reason in _QUEUED:
            names.add(name)
    return names


def _input_at(
    at: datetime, inputs: PlanInput, asked: Plan, done: Iterable[GuestName]
) -> PlanInput:
    """Return the input for an opening, if the earlier fuses are answered."""
    head = Head(id=OrderId(""), at=inputs.now, by="", reason="", until=None)
    orders: list[Order] = [*later_input.when_due(inputs.orders, at, inputs.now)]
    # No gate counts a suspended guest.
    orders += (Suspend(**head, scope=Scope(kind=ScopeKind.GUEST, name=name)) for name in done)
    orders += (
        Acknowledge(**head, fuse=fuse.fingerprint, actions=fuse.actions, services=fuse.services)
        for fuse in asked.fuses
        if not fuse.not_back
    )
    later = later_input.after_copies(later_input.after_short_waits(inputs))
    return replace(later, orders=orders_of(orders), windows_ahead=at - inputs.now)


def _with_changes(
    nights: Nights,
    inputs: PlanInput,
    then: Plan,
    guests: Mapping[GuestName, Opening],
    at: datetime,
) -> Nights:
    """Add the changes of an opening. They take turns with those that an earlier one has left."""
    left = [
        change
        for change in nights.changes
        if change.back_at and at < min(change.back_at, change.opening.until)
    ]
    changes = {change.guest: change for change in (*left, *_changes(inputs, then, guests, at))}
    in_turn = [name for name, change in changes.items() if change.back_at]
    ordered = [changes[name] for name in sorted(changes.keys() - in_turn)]
    for name, end in turn_order.probable_ends(inputs, in_turn).items():
        begins_at = at + end - turn_order.probable_time(inputs, name)
        fits = begins_at < changes[name].opening.until
        ordered.append(replace(changes[name], back_at=at + end, fits=fits))
    earlier = (change for change in nights.changes if change not in left)
    return replace(nights, changes=(*earlier, *ordered))


def _changes(
    inputs: PlanInput, then: Plan, guests: Mapping[GuestName, Opening], at: datetime
) -> Iterator[ScheduledChange]:
    """Yield the changes that a plan has. Those that take a turn have a ``back_at``."""
    stopped = inputs.history.turn_stop.waiting if inputs.history.turn_stop else {}
    disrupted = {planned.action.subject for planned in then.on_guests if planned.disruption}
    for name, opening in guests.items():
        verdict = then.verdicts[name].verdict if name in then.verdicts else Converged()
        if isinstance(verdict, Converged):
            continue
        parts = parts_of(held) if (held := held_in(verdict)) else []
        obstacle = next((part for part in parts if need_of(part) is Need.PERSON), None)
        obstacle = obstacle or _fuse_before(then, held)
        if isinstance(verdict, Act):
            takes_turn = name in disrupted
        else:
            takes_turn = obstacle is None or (
                obstacle.reason in _QUESTIONS and name not in stopped
            )
        yield ScheduledChange(
            guest=name, opening=opening, back_at=at if takes_turn else None, held=obstacle
        )


def _fuse_before(then: Plan, held: Held | None) -> Held | None:
    """Return the fuse that holds a guest for which a hold waits."""
    if held is None or held.reason is not Hold.DEPENDENCY:
        return None
    for name in then.verdicts.keys() & held.waits_for:
        other = held_in(then.verdicts[name].verdict)
        if other is not None and other.reason is Hold.FUSE:
            return other
    return None


def _with_questions(
    nights: Nights, inputs: PlanInput, asked: Plan, then: Plan, at: datetime
) -> Nights:
    """Add the fuses and the requests that are new at an opening, each with the time of its answer."""
    spans = {
        change.guest: change.opening for change in nights.changes if change.opening.until > at
    }
    if not spans:
        return nights
    last = max(spans.values(), key=lambda opening: opening.until)
    known = {fuse.fingerprint for fuse in asked.fuses}
    # The answer for the night must release nothing that a fuse holds by day.
    held = {action for fuse in asked.fuses for action in fuse.actions}
    fuses = [
        replace(fuse, actions=fuse.actions - held, opening=replace(last, since=at))
        for fuse in then.fuses
        if fuse.fingerprint not in known
    ]
    known = {planned.id for planned in asked.awaiting_approval}
    answered = in_force(inputs.orders, inputs.now).approvals
    requests = []
    for planned in then.awaiting_approval:
        # People suspend a guest to work by hand, and may undo that work before the end.
        if not isinstance(planned, PlannedAction) or planned.id in known or planned.is_by_hand:
            continue
        if approval_key(planned.action) in answered:
            continue  # qlop asks again when that approval ends.
        if opening := spans.get(planned.action.subject):
            hint = f"An approval is for the change at {utc_text(opening.since)}, not earlier."
            requests.append(replace(planned, opening=opening, hints=(*planned.hints, hint)))
    return replace(nights, fuses=(*nights.fuses, *fuses), requests=(*nights.requests, *requests))
