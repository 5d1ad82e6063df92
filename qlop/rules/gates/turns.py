"""Let the interruptions that manifests cause take turns across services.

The turn is given last, among the guests that have passed all other gates and the fuse. The first
action of a turn records its begin in the journal, and a later plan records its end. Care comes
after this gate, so starts, healing, restarts and drains wait for no turn.
"""

from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta

from qlop.model.action import expect
from qlop.model.action.traits import TRAITS, Aim, nodes_of
from qlop.model.action.verb import verb_of
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.guest.purpose import purpose_of
from qlop.model.guest.works import Works
from qlop.model.history.records import GuestsSeen
from qlop.model.history.turn import Turn
from qlop.model.ids import GuestName
from qlop.model.messages.text import first_names
from qlop.model.plan import turn_order
from qlop.model.plan.plan import PlannedAction
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import power_tasks
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.gates import broken_checks, budgets, job_start, turn_end
from qlop.rules.ownership.marks import mark_of
from qlop.rules.preconditions.readiness import is_down, readiness_of

_STOPS = power_tasks.SHUTDOWNS | power_tasks.REBOOTS
_UNRECORDED_FOR = timedelta(minutes=10)
"""The guest of an older task has had its time to boot."""


def give(builder: PlanBuilder) -> dict[Turn, str]:
    """Hold the interruptions that must wait. Return the turns that have failed now, with the reasons."""
    inputs = builder.inputs
    busy: dict[GuestName, Turn] = {}
    failed: dict[Turn, str] = {}
    for before in _open_turns(builder):
        turn, why = turn_end.judged(builder, before)
        if turn != inputs.history.turns.get(turn.guest):
            builder.turns.append(turn)
        if not turn.is_back:
            busy[turn.guest] = turn
        if turn.ended_at is not None and not turn.is_back:
            failed[turn] = why
            builder.replan_at(inputs.now)

    services = {name: turn.service for name, turn in busy.items()}
    firsts = interruptions(builder)
    for name in _in_order(builder, firsts):
        first = firsts[name]
        taken = {*services.values()}
        is_free = len(taken) < turn_order.at_once(inputs.desired) and not failed
        if has_begun(builder, first):
            held = None
        elif is_free or first.service in taken:
            guest = inputs.observed.guests[first.action.vmid]
            held = _boot_hold(builder, name) or job_start.hold_of(builder, guest)
        else:
            held = _waiting(sorted(services))
        if held is None:
            services[name] = first.service
            _record_begin(builder, name)
        else:
            builder.hold_from(name, first.id, held)
    return failed


def interruptions(builder: PlanBuilder) -> dict[GuestName, PlannedAction]:
    """Return the first interruption of each guest that needs a turn."""
    return builder.first_actions(lambda planned: _needs_turn(builder, planned))


def has_begun(builder: PlanBuilder, planned: PlannedAction) -> bool:
    """Return whether an interruption is the rest of a replacement, or of a turn."""
    turn = builder.inputs.history.turns.get(planned.action.subject)
    if turn is not None and turn.ended_at is None:
        return True
    return bool(mark_of(builder.inputs.observed.guests[planned.action.vmid]).next_build)


def noted(builder: PlanBuilder, seen: GuestsSeen | None) -> GuestsSeen | None:
    """Add the turns and the stop, as far as they have changed."""
    stop = builder.turn_stop if builder.turn_stop != builder.inputs.history.turn_stop else None
    if not builder.turns and stop is None:
        return seen
    seen = seen or GuestsSeen(at=builder.inputs.now)
    return replace(seen, turns=tuple(builder.turns), turn_stop=stop)


def _needs_turn(builder: PlanBuilder, planned: PlannedAction) -> bool:
    action = planned.action
    if TRAITS[verb_of(action)].aim is not Aim.MANIFEST or not budgets.disrupts(builder, planned):
        return False
    guest = builder.ownership.owned.get((planned.service, planned.index))
    if guest is None or guest.vmid != action.vmid or guest.power is not Power.RUNNING:
        return False
    if planned.undoes or purpose_of(planned.service):
        return False
    place = action.subject, planned.service, nodes_of(action)
    if any(order.scope.covers(*place) for order in builder.orders.emergencies):
        return False
    want = builder.wanted.get((planned.service, planned.index))
    if want is None:
        return True
    if builder.inputs.observed.fails_all_checks(guest.vmid) or is_down(builder, want):
        return False
    return not budgets.awaits_swap(builder, want)


def _in_order(builder: PlanBuilder, firsts: Mapping[GuestName, PlannedAction]) -> list[GuestName]:
    """Return the guests in order. A begun replacement or update is first, because it is half done."""

    def is_new(name: GuestName) -> bool:
        return not (has_begun(builder, firsts[name]) or expect.RUN_KIND.is_in(firsts[name]))

    return sorted(turn_order.in_order(builder.inputs.desired, firsts), key=is_new)


def _record_begin(builder: PlanBuilder, name: GuestName) -> None:
    """Let the journal record the turn with its first step, so that no guest gets between the steps."""
    want = builder.inputs.desired.guests.get(name)
    worked = False
    if want is not None and want.power is Power.RUNNING:
        works = turn_end.result_of(builder, want, broken_checks.passing(builder, want)).works
        is_silent = builder.ownership.owned[want.replica].vmid in builder.inputs.silent_agents
        is_hung = is_silent and works is Works.UNCHECKED
        worked = works not in {Works.NO, Works.UNASKED} and not is_hung
    chain = []
    for planned in builder.actions[name]:
        is_step = planned.prepares or _needs_turn(builder, planned)
        expects = {**planned.expects, **expect.TURN.of(worked)} if is_step else planned.expects
        chain.append(replace(planned, expects=expects))
    builder.annotate(name, chain)


def _open_turns(builder: PlanBuilder) -> list[Turn]:
    """Return the open turns. After a takeover, only a task in PVE may show the last one."""
    inputs = builder.inputs
    turns = dict(inputs.history.turns)
    since = inputs.cluster_now - _UNRECORDED_FOR
    since = max(since, inputs.history.last_task_at or since)
    for task in inputs.observed.tasks:
        if task.user != inputs.caller or task.verb not in _STOPS or task.started_at <= since:
            continue
        replica = builder.replicas.get(task.vmid) if task.vmid else None
        if replica is None or replica not in builder.wanted or replica in builder.in_flight:
            continue
        want = builder.wanted[replica]
        began_at = task.started_at - inputs.cluster_ahead
        last = turns.get(want.name)
        if task.vmid and (last is None or (last.ended_at and last.ended_at < began_at)):
            turns[want.name] = Turn(
                guest=want.name,
                service=want.service,
                vmid=task.vmid,
                began_at=began_at,
                acted_at=began_at,
            )
    return [turn for _, turn in sorted(turns.items()) if turn.ended_at is None]


def _boot_hold(builder: PlanBuilder, name: GuestName) -> Held | None:
    """Return the hold while a guest boots after an ordered restart. It would ignore a shutdown."""
    want = builder.inputs.desired.guests.get(name)
    order = builder.orders.restarts.get(want.replica) if want is not None else None
    if want is None or order is None or order.id not in builder.inputs.history.restarted:
        return None
    if readiness_of(builder, want)[0] is not Condition.UNKNOWN:
        return None
    return Held(
        reason=Hold.TURN,
        message="Waiting for its turn: the guest is still starting after its restart.",
        remedy="No action needed: the change begins when the guest is back.",
    )


def _waiting(names: list[GuestName]) -> Held:
    return Held(
        reason=Hold.TURN,
        message=f"Waiting for its turn: qlop first interrupts {first_names(names, 3)}.",
        remedy="No action needed: the change begins when the guest before it is back.",
        waits_for=tuple(names),
    )
