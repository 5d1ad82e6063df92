"""Say how far an ordered restore, copy, backup, restart or creation is, and how it has ended."""

from dataclasses import dataclass, replace
from datetime import datetime
from enum import Enum
from typing import Final, assert_never

from qlop.model.action import expect
from qlop.model.action.action_id import action_name
from qlop.model.action.traits import Aim, kept_running, verbs_for
from qlop.model.action.verb import Verb
from qlop.model.archives import backup_failure
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.restore_tests import TestResult
from qlop.model.guest import agent_limits
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.purpose import Purpose, name_of_copy, service_of_copy
from qlop.model.guest.works import BACK, CheckResult, Works, time_to_pass
from qlop.model.history.records import Finished, Intended, Outcome
from qlop.model.history.selection import Records, about
from qlop.model.hold_table import TEMPORARY_HOLDS, Waiter, is_awaited_by
from qlop.model.ids import GuestName
from qlop.model.messages.text import sentence
from qlop.model.orders.orders import (
    BackUp,
    DeleteCopy,
    MakeCopy,
    Recreate,
    Restart,
    Restore,
    UndoRestore,
)
from qlop.model.orders.timed_snapshot import KeepSnapshot, SnapshotState
from qlop.model.plan import coming_back, urgent_reset
from qlop.model.plan.coming_back import starting_until
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.status import agent_wait
from qlop.model.status.needs import Need, need_of
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.text.duration import duration_text
from qlop.model.text.line import Span, Tone
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Act, Hold, held_in
from qlop.reporting.descriptions.order import noun_of
from qlop.reporting.render import history
from qlop.reporting.render.plan import NEED_WORDS

Followed = (
    Restore | UndoRestore | MakeCopy | DeleteCopy | BackUp | Restart | Recreate | KeepSnapshot
)

ROUTINE: Final = verbs_for(Aim.BACKUPS)
"""Actions on a guest that are no part of its restore."""

OPTIONAL: Final = ROUTINE | {Verb.ASSIGN_POOL, Verb.SNAPSHOT, Verb.DELETE_SNAPSHOT}
"""Actions whose failure never fails a restore or a restart."""

FAILURES_MAX: Final = 3
"""After so many failures in a row, an action is not expected to succeed."""

_STOPS: Final = frozenset({Verb.SHUTDOWN, Verb.REBOOT, Verb.RESTART})
_NEEDED: Final = _STOPS | {
    Verb.CREATE,
    Verb.CLONE,
    Verb.RESTORE,
    Verb.REPLACE,
    Verb.HAND_OVER,
    Verb.START,
    Verb.RESUME,
}
"""Actions that an order always needs. A write may be needed, or may only be for a tag."""


class Stage(Enum):
    """How far an order is."""

    WORKING = "working"
    UNSURE = "unsure"
    """Nothing runs for the order. This may end by itself, for instance when a guest is ready."""
    HELD = "held"
    DONE = "done"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class OrderProgress:
    """How far an order is, with what happens now or how it has ended."""

    stage: Stage
    message: str
    remedy: str = ""
    need: Need = Need.PERSON
    """What the order needs if it stays at this stage."""
    is_off: bool = False
    """Whether qlop has shut the guest down for the order, and has not started it yet."""


@dataclass(frozen=True, slots=True)
class _Restarted:
    """The restart that qlop has made for an order."""

    began_at: datetime
    ended_at: datetime
    awaits_all_checks: bool


def end_word(stage: Stage, need: Need) -> Span:
    """Return how the waiting for an order has ended: done, failed, needs you, or waits."""
    if stage is Stage.HELD:
        return Span(*NEED_WORDS[Need.PERSON if need is Need.PERSON else Need.WAITS])
    return Span(stage.value, Tone.GOOD if stage is Stage.DONE else Tone.BAD)


REVOKED: Final = OrderProgress(Stage.FAILED, "The order was revoked, or a later one replaced it.")


def progress(
    order: Followed, inputs: PlanInput | None, status: Status, records: Records
) -> OrderProgress:
    """Return the progress of an order that was not revoked."""
    # The cycle may have corrected the end of the order, so only its id is the same.
    known = (
        next((other for other in inputs.orders if other.id == order.id), None) if inputs else None
    )
    if inputs is None or known is None:
        return OrderProgress(Stage.UNSURE, status.stalled)
    guests = inputs.desired.guests.values()
    want = next((one for one in guests if (one.service, one.index) == order.replica), None)
    is_off = want is not None and _is_off(order, want, inputs, status)
    if status.stops_orders:
        return stalled(status.stalled, is_off=is_off)
    if want is None:
        return OrderProgress(Stage.HELD, "The guest is not in the manifests that are in force.")
    found = replace(_by_kind(order, want, inputs, status, records), is_off=is_off)
    if found.stage in {Stage.DONE, Stage.FAILED}:
        return found
    if known.until is not None and known.has_ended(inputs.now) and not found.is_off:
        ended = f"The order ended at {utc_text(known.until)}."
        if order.id in inputs.history.restarted:
            ended = f"{found.message} {ended}".strip()
        return OrderProgress(Stage.FAILED, ended)
    return found if status.acting else OrderProgress(Stage.HELD, "qlop runs with --dry-run.")


def stalled(why: str, *, is_off: bool) -> OrderProgress:
    """Return the progress while PVE or the daemon can't work. That often ends by itself."""
    need = Need.WAITS if is_off else Need.PERSON
    return OrderProgress(Stage.UNSURE, why, need=need, is_off=is_off)


def _is_off(order: Followed, want: DesiredGuest, inputs: PlanInput, status: Status) -> bool:
    """Return whether a guest is between the shutdown and the start of an order."""
    if not isinstance(order, Restore | UndoRestore | Restart) or want.power is not Power.RUNNING:
        return False
    guest = status.guest_named(want.name)
    tried = (action_name(one) for one, at in inputs.history.tried.items() if at >= order.at)
    is_stopped = any(one.subject == want.name and one.verb in _STOPS for one in tried)
    return is_stopped and (guest is None or guest.power is not Power.RUNNING)


def _by_kind(
    order: Followed, want: DesiredGuest, inputs: PlanInput, status: Status, records: Records
) -> OrderProgress:
    match order:
        case BackUp():
            found = _backup(order, want, inputs, status, records)
        case KeepSnapshot():
            found = _snapshot(order, want, status)
        case MakeCopy():
            found = _copy(order, want, inputs, status)
        case DeleteCopy():
            found = OrderProgress(Stage.DONE, f"{want.name} has no test copy any more.")
            copy = status.guest_named(name_of_copy(Purpose.TEST_COPY, want.name))
            held = held_in(copy.verdict) if copy is not None else None
            if order in status.orders or (held and held.reason is Hold.CONFIG_UNREAD):
                found = _unfinished(copy)
        case Restart():
            found = _restart(order, want, inputs, status, records)
        case Restore() | UndoRestore() | Recreate():
            found = _working(order, want, inputs, status)
        case _:
            assert_never(order)
    return found


def _backup(
    order: BackUp, want: DesiredGuest, inputs: PlanInput, status: Status, records: Records
) -> OrderProgress:
    guest = status.guest_named(want.name)
    if attempt := _attempt(order, inputs, records):
        began_at, finished = attempt
        if finished.outcome is not Outcome.SUCCEEDED:
            message = f"The backup of {want.name} has failed: {finished.message}"
            other = "Correct the cause in PVE, or choose another --storage."
            remedy = backup_failure.remedy(finished.message, order.storage, other)
            return OrderProgress(Stage.FAILED, message, f"{remedy} Then try again.")
        took = duration_text(finished.at - began_at)
        return OrderProgress(
            Stage.DONE, f"{want.name} was backed up to {order.storage} in {took}."
        )
    if guest is not None and guest.vmid not in {None, order.vmid}:
        message = f"No backup was made: {want.name} is guest {guest.vmid} now, not {order.vmid}."
        return OrderProgress(Stage.FAILED, message)
    return _unfinished(guest)


def _snapshot(order: KeepSnapshot, want: DesiredGuest, status: Status) -> OrderProgress:
    """Return "done" only if PVE's list of snapshots is as the order says."""
    guest = status.guest_named(want.name)
    timed = next((timed for timed in status.timed_snapshots if timed.order.id == order.id), None)
    if timed is None:
        in_pve = status.guests.get(order.vmid)
        listed = in_pve.snapshots if in_pve is not None else None
        if not isinstance(listed, Known) or order.snapshot in {seen.name for seen in listed.value}:
            message = f"The guest or snapshot {order.snapshot} is no longer the one of the order."
            return OrderProgress(Stage.FAILED, message, "Look at the snapshots in PVE.")
        stage = Stage.DONE if order.deletes else Stage.FAILED
        return OrderProgress(stage, f"Snapshot {order.snapshot} of {want.name} is deleted.")
    if timed.state is SnapshotState.UNKNOWN:
        return OrderProgress(Stage.UNSURE, timed.message)
    if order.deletes:
        return _unfinished(guest)
    if timed.state is SnapshotState.TAKING:
        return OrderProgress(Stage.WORKING, timed.message)
    stage = Stage.DONE if timed.state is SnapshotState.KEPT else Stage.FAILED
    return OrderProgress(stage, timed.message, timed.remedy)


def _unsent_reset(order: Restart, name: str, inputs: PlanInput) -> OrderProgress | None:
    """Return the end of an urgent reset that was never sent, None if it was or still may be."""
    running = {expect.ORDER.get(action.intended) for action in inputs.history.inflight.values()}
    why = urgent_reset.why_lapsed(order, inputs)
    if not why or order.id in running:
        return None
    message = f"{name} was not reset, and will not be. {why}"
    return OrderProgress(Stage.FAILED, message, "If it still hangs, order the reset again.")


def _restart(
    order: Restart, want: DesiredGuest, inputs: PlanInput, status: Status, records: Records
) -> OrderProgress:
    attempt = _attempt(order, inputs, records)
    if attempt is None:
        return _unsent_reset(order, want.name, inputs) or _unfinished(
            status.guest_named(want.name)
        )
    if attempt[1].outcome is not Outcome.SUCCEEDED and not _is_off(order, want, inputs, status):
        message = f"The restart of {want.name} has failed: {attempt[1].message}"
        remedy = (
            "The VM does not shut down. To reset it, repeat the command with `--reset`."
            " Data that it has not written yet is then lost."
            if kept_running(attempt[1].message)
            else f"See `qlop explain {want.name}`."
        )
        if want.kind is GuestKind.CONTAINER and kept_running(attempt[1].message):
            remedy = (
                "The container has not shut down yet. qlop starts it as soon as it is off. To stop"
                " it by force, approve the request in `qlop status`, or write shutdown.thenStop:"
                " true and repeat the command. Data that it has not written yet is then lost."
            )
        if order.reset:
            remedy = "Use Stop and then Start in PVE. Stop also ends a QEMU process that does not answer."
        return OrderProgress(Stage.FAILED, message, remedy)
    restart = _Restarted(
        began_at=attempt[0],
        ended_at=attempt[1].at,
        awaits_all_checks=order.awaits_all_checks is not False,
    )
    return _working(order, want, inputs, status, restart)


def _attempt(
    order: BackUp | Restart, inputs: PlanInput, records: Records
) -> tuple[datetime, Finished] | None:
    """Return the beginning and the end of the action for an order, once a cycle has seen its end.

    ``records`` can be newer than ``inputs``, from which the next command gets its answer.
    """
    unseen = {expect.ORDER.get(one.intended) for one in inputs.history.inflight.values()}
    if order.id in inputs.history.restarted - unseen:
        for entry in reversed(
            history.entries(records(about(order.service, order.at)), order.service)
        ):
            if (
                isinstance(entry, history.Attempt)
                and entry.finished is not None
                and isinstance(entry.intended, Intended)
                and expect.ORDER.get(entry.intended) == order.id
            ):
                return entry.intended.at, entry.finished
    return None


def _copy(order: MakeCopy, want: DesiredGuest, inputs: PlanInput, status: Status) -> OrderProgress:
    name = name_of_copy(order.purpose, want.name)
    for test in inputs.history.restore_tests.get(order.replica, ()):
        if test.run == order.id:
            return _checked(test.result, history.notice_text(test))
    run = inputs.history.copies.get((service_of_copy(order.purpose, order.service), order.index))
    if order.purpose is Purpose.TEST_COPY and run is not None and run.run == order.id:
        if run.checked is not None:
            kept = f"The copy is guest {run.vmid}, until {utc_text(order.kept_until)}."
            return _checked(run.checked.result, f"{history.notice_text(run.checked)}. {kept}")
        return _failure(order, name, inputs) or _unfinished(status.guest_named(name))
    copy, suffix = status.guest_named(name), name_of_copy(order.purpose, GuestName(""))
    if copy is None and order.purpose is Purpose.RESTORE_TEST:
        # Tests run one after another, so the reason is that of the test before.
        copy = next((one for one in status.subjects if one.name.endswith(suffix)), None)
    return _unfinished(copy)


def _checked(result: TestResult, message: str) -> OrderProgress:
    return OrderProgress(Stage.DONE if result is TestResult.PASSED else Stage.FAILED, message)


def _working(
    order: Restore | UndoRestore | Recreate | Restart,
    want: DesiredGuest,
    inputs: PlanInput,
    status: Status,
    restart: _Restarted | None = None,
) -> OrderProgress:
    """Return that an order is done only if the right guest is in use, and works."""
    guest = status.guest_named(want.name)
    old = order.replaces if isinstance(order, Restore) else None
    old = order.vmid if isinstance(order, UndoRestore) else old
    if guest is None or _is_being_changed(guest):
        return _unfinished(guest)
    is_restored = order not in status.orders and guest.power is not None and guest.vmid != old
    if not is_restored or (want.power is Power.RUNNING and guest.power is not Power.RUNNING):
        is_off = _is_off(order, want, inputs, status)
        return _failure(order, want.name, inputs, guest, is_off=is_off) or _unfinished(guest)
    where = f"{want.name} is guest {guest.vmid} on {guest.node}"
    state = want.power.value
    if want.power is Power.RUNNING:
        if absent := not_back(want, guest, inputs, status, where, restart=restart):
            return absent
        if guest.health is not None and guest.health.is_good:
            state = "healthy"
        elif guest.health is not None:
            state = "running, but has not passed all its health checks"
    kept = f" Guest {old} is stopped and kept." if old is not None else ""
    held = held_in(guest.verdict) if guest.inflight is None else None
    is_held = held is not None and held.reason is not Hold.IN_FLIGHT
    rest = f"Still open: {held.message}" if held and is_held else ""
    return OrderProgress(Stage.DONE, f"{where}, and is {state}.{kept}", rest)


def not_back(
    want: DesiredGuest,
    guest: SubjectStatus,
    inputs: PlanInput,
    status: Status,
    where: str,
    *,
    restart: _Restarted | None = None,
) -> OrderProgress | None:
    """Return why a running guest is not back yet, None if it is. Each message begins with ``where``."""
    assert guest.vmid is not None, "the guest is running"
    after = restart.began_at if restart else None
    result = coming_back.result_for(inputs, want, guest.vmid, guest.health, after=after)
    if result.works in BACK:
        return _silent_agent(guest, status, where)

    is_starting = _is_starting(want, guest, inputs, result, restart)
    only_reports = result.not_passing and all(state.only_reports for state in result.not_passing)
    if restart and not restart.awaits_all_checks and only_reports and not is_starting:
        return _silent_agent(guest, status, where)

    is_excused = guest.is_unhealthy and guest.name not in status.unhealthy
    # A check that failed before a restart stays failed until it passes, so it gets its time too.
    if result.works is Works.NO and not is_excused and not (restart and is_starting):
        message = f"{where}, but it is not healthy: {result.message}"
        return OrderProgress(Stage.FAILED, message, f"See `qlop explain {want.name}`.")
    waiting = f"{where}. Its health checks have not passed yet."
    if result.message and not result.not_passing:
        waiting = sentence(f"{where}, but {result.message}")
    if is_starting:
        return OrderProgress(Stage.WORKING, waiting)
    reasons = guest.health.message if guest.health else ""
    return OrderProgress(Stage.UNSURE, sentence(f"{waiting} {reasons}".strip()))


def _is_starting(
    want: DesiredGuest,
    guest: SubjectStatus,
    inputs: PlanInput,
    result: CheckResult,
    restart: _Restarted | None,
) -> bool:
    """Return whether the checks or the mounts of a guest still have time after its start."""
    in_pve = inputs.observed.guests.get(guest.vmid) if guest.vmid else None
    is_open = result.works is Works.NOT_YET
    if is_open and in_pve and starting_until(inputs, in_pve, agent_limits.BOOT):
        return True
    period = time_to_pass(inputs.desired.services[want.service].all_checks)
    if restart is not None:
        return inputs.now < restart.ended_at + period
    return guest.health is not None and inputs.now <= guest.health.since + period


def _silent_agent(guest: SubjectStatus, status: Status, where: str) -> OrderProgress | None:
    """Return the wait for the agent of a running VM, None if it answers or never has."""
    wait = agent_wait.of_known_agent(status, guest.vmid)
    if wait is None:
        return None
    if wait is agent_wait.AgentWait.AWAITED:
        return OrderProgress(Stage.WORKING, f"{where}. Its guest agent has not answered yet.")
    message = f"{where}, but its guest agent does not answer. The VM may not have booted."
    return OrderProgress(Stage.FAILED, message, "Look at its console in PVE.")


def _is_being_changed(guest: SubjectStatus) -> bool:
    """Return whether an action runs or is planned. A restore does not wait for the next backup."""
    planned = guest.verdict.actions if isinstance(guest.verdict, Act) else ()
    running = [guest.inflight.intended.action] if guest.inflight is not None else []
    return any(action_name(one).verb not in ROUTINE for one in (*planned, *running))


def _failure(
    order: Followed,
    name: str,
    inputs: PlanInput,
    guest: SubjectStatus | None = None,
    *,
    is_off: bool = False,
) -> OrderProgress | None:
    """Return the failure of a step that the order needs, None if none has failed.

    While the guest is off, qlop gets several attempts. ``guest`` is None for a copy.
    """
    held = held_in(guest.verdict) if guest is not None else None
    remedy = (held and held.remedy) or "qlop may try again."
    for action, failure in inputs.history.failures.items():
        step = action_name(action)
        if step.subject != name or failure.at < order.at or step.verb in OPTIONAL:
            continue
        is_needed = step.verb in _NEEDED or guest is None
        is_paused = held is not None and held.reason is Hold.BACKOFF
        is_final = is_paused and failure.count >= FAILURES_MAX
        is_repeated = is_off and (held is None or need_of(held) is Need.WAITS)
        if is_final or (is_needed and not is_repeated):
            return OrderProgress(
                Stage.FAILED,
                f"The {noun_of(step.word)} of {name} has failed: {failure.message}",
                f"{remedy} To end the order: `qlop revoke {order.id}`.",
            )
    return None


def _unfinished(guest: SubjectStatus | None) -> OrderProgress:
    """Return what qlop does with a guest now, or why it does nothing."""
    if guest is not None and guest.inflight is not None:
        return OrderProgress(Stage.WORKING, guest.inflight.intended.summary)
    if guest is None or isinstance(guest.verdict, Act):
        return OrderProgress(Stage.UNSURE if guest is None else Stage.WORKING, "")
    held = held_in(guest.verdict)
    if held is None:
        return OrderProgress(Stage.UNSURE, "")
    if held.reason is Hold.IN_FLIGHT:
        return OrderProgress(Stage.WORKING, "")
    is_ending = is_awaited_by(Waiter.PROGRESS, held.reason) or held.reason is Hold.LOAD_BALANCER
    if is_ending or guest.has_backup_task:
        stage = Stage.WORKING
    elif held.reason in TEMPORARY_HOLDS:
        stage = Stage.UNSURE
    else:
        stage = Stage.HELD
    return OrderProgress(stage, held.message, held.remedy, need_of(held))
