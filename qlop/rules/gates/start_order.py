"""Start several guests in the order of their option ``startup``, with its delays.

As in ``startall`` of PVE (PVE/API2/Nodes.pm), guests without an order come last. The order holds
across nodes. A guest that can't start, or that keeps stopping, delays no other one.
"""

import math
from datetime import datetime, timedelta

from qlop.model.action.action import StartGuest
from qlop.model.action.action_id import action_id, action_name
from qlop.model.action.verb import Verb, verb_of
from qlop.model.desired.change_policy import POWER
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.ids import GuestName
from qlop.model.observed.startup import startup_value
from qlop.model.observed.state import ObservedGuest
from qlop.model.verdict import Held, Hold, held_in
from qlop.rules.builder import power_tasks
from qlop.rules.builder.backoff import FREE_REPEATS
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import on_guest
from qlop.rules.changes import plain_start
from qlop.rules.ownership.marks import config_of
from qlop.rules.stops import memory
from qlop.rules.stops.why_off import Cause, why_off

_QUICK = frozenset({Verb.START, Verb.CONFIGURE, Verb.ASSIGN_POOL, Verb.REGENERATE})
_PATIENCE = timedelta(minutes=5)
"""How long others wait for a start that hangs, or that waits for the boot of a dependency."""
_LIST_AGE = timedelta(seconds=12)
_LOOKING = Held(
    reason=Hold.DEPENDENCY,
    message="The start waits some seconds, in case an earlier guest of the start order is off too.",
    remedy="No action needed.",
)


def hold_later(builder: PlanBuilder) -> None:
    """Hold the start of each guest while qlop is starting one with a lower order."""
    starts = builder.first_actions(lambda planned: isinstance(planned.action, StartGuest))
    if starts.keys().isdisjoint(builder.plain_starts):
        return
    owned = builder.ownership.owned
    guests = [(want, owned[key]) for key, want in builder.wanted.items() if key in owned]
    orders = {
        want.name: startup_value(config_of(guest), "order", math.inf) for want, guest in guests
    }
    lowest = min(
        (orders[want.name] for want, guest in guests if guest.power is not Power.STOPPED),
        default=math.inf,
    )
    coming = (
        (orders[want.name], want.name)
        for want, guest in guests
        if orders[want.name] < math.inf and _is_starting(builder, want, guest)
    )
    order, first = min(coming, default=(math.inf, ""))
    held = Held(
        reason=Hold.DEPENDENCY,
        message=f"The guest starts after {first}, which comes earlier in the start order.",
        remedy="No action needed.",
        waits_for=(first,),
    )
    for name, start in starts.items():
        own, other = builder.last_starts.get(name), builder.last_starts.get(first)
        is_done = (
            first not in builder.plain_starts and first not in builder.inputs.history.inflight
        )
        has_had_its_turn = is_done and own is not None and other is not None and own >= other
        if name in builder.plain_starts and orders[name] > order and not has_had_its_turn:
            builder.hold_from(name, start.id, held)
        elif (
            name in builder.plain_starts
            and orders[name] > lowest
            and _may_be_one_of_many(builder, builder.inputs.observed.guests[start.action.vmid])
        ):
            builder.hold_from(name, start.id, _LOOKING)


def _may_be_one_of_many(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether a guest has just gone off, and others with it that PVE still lists as running."""
    inputs, node = builder.inputs, builder.inputs.observed.nodes.get(guest.node)
    watched = inputs.history.watched.get(guest.vmid)
    has_booted = node is not None and node.uptime_s < power_tasks.LAG.total_seconds()
    if watched is None:
        return False
    is_new = memory.recalled(builder, guest, POWER) == Power.RUNNING.value
    seen_at = inputs.now if is_new else watched.at
    # After each action on a guest, qlop reads its power sooner than that of the others.
    failed, last = inputs.history.failures.items(), inputs.history.ended.get(watched.name)
    ends = [one.at for action, one in failed if action_name(action).subject == watched.name]
    if last and last.ended_at:
        ends.append(last.ended_at)
    was_read_alone = any(abs(seen_at - at) < _LIST_AGE for at in ends)
    is_early = has_booted or was_read_alone or why_off(builder, guest).cause is Cause.PERSON
    return is_early and _lasts(builder, seen_at + _LIST_AGE)


def _is_starting(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    history, key = builder.inputs.history, action_id(StartGuest(**on_guest(want.name, guest)))
    done, running = history.repetitions.get(key), builder.working.get(want.replica)
    if want.power is not Power.RUNNING or key in history.failures:
        return False
    if running is not None and (running.intended.action == key or guest.power is Power.STOPPED):
        return running.intended.verb in _QUICK and _lasts(builder, running.intended.at + _PATIENCE)
    if want.name in builder.plain_starts:
        return _is_next(builder, want.name)
    delay = timedelta(
        seconds=min(startup_value(config_of(guest), "up", 0), timedelta(days=1).total_seconds())
    )
    return done is not None and done.count < FREE_REPEATS and _lasts(builder, done.at + delay)


def _is_next(builder: PlanBuilder, name: GuestName) -> bool:
    if chain := builder.actions.get(name):
        return verb_of(chain[0].action) in _QUICK
    held = held_in(builder.verdicts[name].verdict)
    needed = held.waits_for if held is not None and held.reason is Hold.DEPENDENCY else ()
    booting = filter(
        None, map(builder.last_starts.get, {*needed}.difference(builder.plain_starts))
    )
    return plain_start.waits_briefly(builder, name) or any(
        _lasts(builder, at + _PATIENCE) for at in booting
    )


def _lasts(builder: PlanBuilder, until: datetime) -> bool:
    if builder.inputs.now < until:
        builder.replan_at(until)
    return builder.inputs.now < until
