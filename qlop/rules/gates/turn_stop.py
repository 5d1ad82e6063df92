"""Stop the waiting interruptions after a guest that has not come back, and ask once.

The same change may break the next guest too. So the stop lasts until a person answers, also if
the guest works again. A later approval is an answer for its guest, and so is a later commit that
gives it another interruption.
"""

from collections.abc import Mapping
from dataclasses import replace

from qlop.model.desired.change_policy import ChangeMode
from qlop.model.guest.impact import Impact
from qlop.model.history.turn import Turn, TurnStop
from qlop.model.ids import GuestName
from qlop.model.messages.text import first_names, sentence
from qlop.model.plan import reach
from qlop.model.plan.plan import PlannedAction, TrippedFuse
from qlop.model.verdict import Held, Hold, held_in
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import waiting_changes
from qlop.rules.gates import fuse, turns


def hold_stopped(builder: PlanBuilder) -> None:
    """Hold the guests of the stop. This comes before the fuse, so they delay no later change."""
    firsts = turns.interruptions(builder)
    stop = builder.inputs.history.turn_stop
    builder.interrupted = frozenset(firsts)
    if stop is None:
        return
    waiting = {}
    if not any(order.fuse == _fingerprint(stop) for order in builder.orders.acknowledged):
        waiting = {
            name: revision
            for name, revision in stop.waiting.items()
            if _still_waits(builder, stop, name, firsts.get(name))
        }
    builder.turn_stop = replace(stop, waiting=waiting)
    held = Held(
        reason=Hold.FUSE,
        message=sentence(f"The change waits, because {_cause(stop)}"),
        remedy=f"See `qlop explain {stop.guest}`. If the change is the cause, revert it. To go on:"
        f" `qlop approve {_fingerprint(stop)}`.",
    )
    for name in waiting.keys() & firsts.keys():
        builder.hold_from(name, firsts[name].id, held)


def begin(builder: PlanBuilder, failed: Mapping[Turn, str]) -> None:
    """Stop the guests that wait now. The ``update`` of a failed guest decides about its replicas."""
    for turn, why in failed.items():
        stopped = builder.turn_stop.waiting if builder.turn_stop else {}
        service = builder.inputs.desired.services.get(turn.service)
        others = builder.verdicts.keys() - {
            *stopped,
            *builder.unplanned,
            *(service.guests if service else ()),
        }
        new = {name: _revision(builder, name) for name in sorted(others) if _waits(builder, name)}
        if new and turn.worked_before:
            waiting = {**stopped, **new}
            builder.turn_stop = TurnStop(
                at=builder.inputs.now, guest=turn.guest, reason=why, waiting=waiting
            )


def ask(builder: PlanBuilder) -> None:
    """Add the question as a fuse. It stays after the window has closed, so that people find it."""
    stop = builder.turn_stop
    if stop is None or not stop.waiting:
        return
    for request in [*builder.awaiting_approval.values()]:  # Its approval has lapsed meanwhile.
        if request.action.subject in stop.waiting:
            builder.request(replace(request, hints=(*request.hints, sentence(_cause(stop)))))
    names = first_names(sorted(stop.waiting), 8)
    message = f"{sentence(_cause(stop))} So qlop has stopped the interruptions of {names}."
    builder.fuses.append(
        TrippedFuse(fingerprint=_fingerprint(stop), message=message, not_back=(stop.guest,))
    )


def _waits(builder: PlanBuilder, name: GuestName) -> bool:
    """Return whether an interruption of a guest needs no more consent, and has not begun."""
    turn = builder.inputs.history.turns.get(name)
    held = held_in(builder.verdicts[name].verdict)
    if held is None or (turn is not None and turn.ended_at is None):
        return False
    want = builder.inputs.desired.guests.get(name)
    if name in builder.interrupted or held.reason is Hold.WINDOW:
        return True
    return want is not None and bool(fuse.allowed_modes(builder, want))


def _still_waits(
    builder: PlanBuilder, stop: TurnStop, name: GuestName, first: PlannedAction | None
) -> bool:
    if name not in builder.verdicts or _is_revised(builder, name, stop.waiting[name]):
        return False
    if first is None:
        held = held_in(builder.verdicts[name].verdict)
        return (held is not None and not held.is_refused) or name in builder.actions
    inputs = builder.inputs
    for planned in filter(reach.interrupts, builder.actions[name]):
        approval = approvals.approval_of(
            builder.orders, inputs.history, planned.action, inputs.now
        )
        if approval is not None and approval.at > stop.at:
            return False
    return not turns.has_begun(builder, first)


def _is_revised(builder: PlanBuilder, name: GuestName, before: str) -> bool:
    """Return whether a commit has given a guest another interruption. A new check has not."""
    service, _, values = before.partition("/")
    new_service, _, new_values = _revision(builder, name).partition("/")
    is_unread = bool(new_service) and not new_values
    return new_service != service and new_values != values and not is_unread


def _revision(builder: PlanBuilder, name: GuestName) -> str:
    """Return the fingerprint of a guest's service, and a digest of its waiting interruption."""
    want = builder.inputs.desired.guests.get(name)
    if want is None:
        return "/removed"
    service = builder.inputs.desired.services[want.service].fingerprint
    guest = builder.ownership.owned.get(want.replica)
    if guest is None:
        return service
    values = [want.power.value]
    for change, mode in waiting_changes.modes(want, guest).items():
        if change.impact > Impact.HOT and mode not in {ChangeMode.WARN, ChangeMode.IGNORE}:
            values.append(f"{change.field}={change.new}")
    return f"{service}/{fuse.fingerprint_of(values)}"


def _cause(stop: TurnStop) -> str:
    return f"{stop.guest} did not come back after its change: {stop.reason}"


def _fingerprint(stop: TurnStop) -> str:
    return fuse.fingerprint_of([stop.guest, stop.at.isoformat()])
