"""Find the time for which each change waits, and how long it is allowed then."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import datetime
from functools import lru_cache, partial

from qlop.model.action.action_id import action_name
from qlop.model.ids import GuestName
from qlop.model.orders.orders import ACKNOWLEDGED_FOR, APPROVED_FOR, Approve, Freeze, Suspend
from qlop.model.plan import missing_zone
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.times.windows import Blackout, Opening, Window, is_open, next_change
from qlop.model.verdict import Held, Hold, held_in
from qlop.rules.builder.approvals import is_used

Openings = dict[datetime, dict[GuestName, Opening]]
"""The guests by the time at which their changes may begin."""
_NextOpening = Callable[[datetime], Opening | None]


def of_plan(inputs: PlanInput, plan: Plan) -> Openings:
    """Return when the changes of a plan may begin. What is allowed already begins now."""
    found: Openings = {}
    for name, next_opening in _waits(inputs, plan):
        if opening := _first_free(inputs, plan, name, next_opening):
            found.setdefault(opening.since, {}).setdefault(name, opening)
    return found


def covered(inputs: PlanInput, plan: Plan) -> dict[GuestName, Opening]:
    """Return the guests that seem to wait for a time, although an order will hold them for all of it."""
    found = {}
    for name, next_opening in _waits(inputs, plan):
        held = held_in(plan.verdicts[name].verdict) if name in plan.verdicts else None
        opening = next_opening(inputs.now)
        if opening is None or held is None or held.reason is not Hold.WINDOW:
            continue
        if name in inputs.desired.guests and not _first_free(inputs, plan, name, next_opening):
            found[name] = opening
    return found


def _waits(inputs: PlanInput, plan: Plan) -> Iterator[tuple[GuestName, _NextOpening]]:
    guests = inputs.desired.guests
    for name in plan.in_windows & guests.keys():
        yield name, partial(_of_windows, inputs, guests[name].windows)
    timed = set(plan.in_windows)
    for approval in inputs.orders.approvals.values():
        name = GuestName(action_name(approval.action).subject)
        if approval.scheduled_at and not is_used(approval, inputs.history, inputs.now):
            timed.add(name)
            yield name, partial(_of_approval, approval)
    for name, guest in plan.verdicts.items():
        reason = guest.verdict.reason if isinstance(guest.verdict, Held) else None
        if reason in {Hold.SUSPENDED, Hold.FROZEN} and name not in timed:
            yield name, lambda at: Opening(name="", since=at, until=at + ACKNOWLEDGED_FOR)


def _first_free(
    inputs: PlanInput, plan: Plan, name: GuestName, next_opening: _NextOpening
) -> Opening | None:
    """Return the first opening, or its rest, at whose begin no order holds the guest."""
    want = inputs.desired.guests.get(name)
    verdict = plan.verdicts.get(name)
    if want is None or verdict is None:
        return None
    guest = inputs.observed.guests.get(verdict.vmid) if verdict.vmid else None
    stops: list[Freeze | Suspend] = [*inputs.orders.freezes]
    for suspension in inputs.orders.suspensions:
        if suspension.scope.covers(name, want.service, [guest.node] if guest else []):
            stops.append(suspension)

    opening = next_opening(inputs.now)
    for stop in sorted(stops, key=lambda order: order.starts_at):
        if opening and not (stop.is_planned(opening.since) or stop.has_ended(opening.since)):
            opening = next_opening(stop.until) if stop.until else None
    return opening


def _of_approval(approval: Approve, at: datetime) -> Opening | None:
    since = max(approval.scheduled_at or at, at)
    until = approval.until or since + APPROVED_FOR
    return Opening(name="", since=since, until=until) if since < until else None


def _of_windows(inputs: PlanInput, windows: tuple[Window, ...], at: datetime) -> Opening | None:
    usable = tuple(window for window in windows if not missing_zone.window_waits(inputs, window))
    ahead = inputs.cluster_ahead  # Windows follow the clock of the cluster.
    opening = _next_opening(usable, inputs.desired.cluster.policy.blackouts, at + ahead)
    return opening and replace(opening, since=opening.since - ahead, until=opening.until - ahead)


@lru_cache(maxsize=64)
def _next_opening(
    windows: tuple[Window, ...], blackouts: tuple[Blackout, ...], at: datetime
) -> Opening | None:
    since = at if is_open(windows, blackouts, at) else next_change(windows, blackouts, at)
    until = since and next_change(windows, blackouts, since)
    if since is None or until is None:
        return None
    names = (window.name for window in windows if is_open([window], (), since))
    return Opening(name=next(names, "") or "maintenance", since=since, until=until)
