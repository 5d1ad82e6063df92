"""Delete a timed snapshot at its end unless the guest fails. Then ask a person."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.features.backups.plan.timed import automatic, taking
from qlop.model.action import expect
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.hold_table import STOPS_CARE
from qlop.model.messages.text import sentence
from qlop.model.observed.state import ObservedSnapshot
from qlop.model.orders.timed_snapshot import AtEnd, KeepSnapshot, SnapshotState
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.times.local_time import utc_text
from qlop.model.times.windows import Window
from qlop.rules.builder import power_tasks
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import snapshots
from qlop.rules.data.snapshot_support import pausing_disk
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions import signs_of_life, suspend
from qlop.rules.preconditions.idle import idle_guest
from qlop.rules.preconditions.signs_of_life import Life

PATIENCE = timedelta(minutes=5)
"""How long after the end a guest may take to pass its checks. Then only a person decides."""
_WINDOW_WITHIN = timedelta(days=7)
"""A snapshot grows, and keeps its guest from moving. So it waits for no later window unasked."""
_NEXT_ROUND_WITHIN = timedelta(days=35)
"""The snapshot of a checked application waits for the next round. Otherwise each round would ask."""
_CONDITION = "the guest runs and no health check fails"
_BOOTS = power_tasks.STARTS | power_tasks.REBOOTS | {"qmreset"}


def plan_end(
    builder: PlanBuilder, want: DesiredGuest, order: KeepSnapshot, snapshot: ObservedSnapshot
) -> tuple[SnapshotState, str]:
    """Add the deletion of a snapshot if it is due. Return its state, with a message."""
    name = f"Snapshot {snapshot.name}"
    if order.deletes:
        if idle_guest(builder, want, STOPS_CARE):
            _delete(builder, want, order, snapshot, f"ordered by {order.by}")
        return SnapshotState.ENDING, f"{name} will be deleted, as {order.by} has ordered."
    if snapshot.stage == "delete" and (
        order.replica in builder.in_flight or order.vmid in builder.tasks
    ):
        return SnapshotState.ENDING, f"{name} is being deleted."
    if snapshot.stage:
        message = f"{name} is incomplete, so nothing can be rolled back to it."
        return SnapshotState.ASKING, " ".join((message, *_causes(builder, want, order)))

    state, message = _plan_complete(builder, want, order, snapshot)
    if disk := pausing_disk(builder.ownership.owned[order.replica], builder.inputs.observed):
        message += f" Its deletion can pause the VM for minutes, because {disk}."
    return state, message


def _causes(builder: PlanBuilder, want: DesiredGuest, order: KeepSnapshot) -> Iterator[str]:
    """Yield the error that has left a snapshot incomplete, and the lock that it may have left."""
    guest = builder.ownership.owned[order.replica]
    if failure := taking.failure_of(builder, want, guest, order):
        yield sentence(f"PVE's error: {failure.message}")
    if guest.lock:
        yield f"The guest is locked ({guest.lock}): see `qlop explain {want.name}`."


def _plan_complete(
    builder: PlanBuilder, want: DesiredGuest, order: KeepSnapshot, snapshot: ObservedSnapshot
) -> tuple[SnapshotState, str]:
    """Do the same for a snapshot to which the guest could go back."""
    name, end = f"Snapshot {snapshot.name}", utc_text(order.ends_at)
    if order.is_before_update:
        kind = "failed update" if automatic.has_failed(builder, order) else "update"
        name += f", from before the {kind} of {utc_text(order.first_at)},"
    if builder.inputs.now >= order.ends_at and automatic.has_outlived_failure(
        builder, want, order
    ):
        return SnapshotState.ASKING, f"{name} exists. The checks pass again with the update."
    if order.is_automatic and (why := automatic.why_needed(builder, want, order)):
        return SnapshotState.KEPT, f"{name} exists. {why}"

    asks = _asks(builder, want, order)
    waits = bool(pausing_disk(builder.ownership.owned[order.replica], builder.inputs.observed))
    windows = _windows(builder, want, order)
    if builder.inputs.now < order.ends_at:
        builder.replan_at(order.ends_at)
        then = "asks whether to delete it"
        if not asks and (windows or not waits):
            when = " in a window" if waits else ""
            then = f"deletes it{when} if {_CONDITION}"
        return SnapshotState.KEPT, f"{name} exists, and is kept until {end}. Then qlop {then}."

    ended = f"{name} has reached its end, {end}."
    if asks:
        return SnapshotState.ASKING, f"{ended} Try the application before you decide."
    if waits and not windows:
        return SnapshotState.ASKING, f"{ended} The guest has no window, so choose a quiet time."
    if waits and not builder.window(windows)[0]:
        opens_at = builder.window(windows)[1]
        later = f"qlop deletes it in the next window if {_CONDITION}"
        within = _WINDOW_WITHIN
        if order.is_before_update and signs_of_life.checks_application(builder, want):
            within = _NEXT_ROUND_WITHIN
        if opens_at is None or opens_at - order.ends_at > within:
            return SnapshotState.ASKING, f"{ended} Choose a quiet time. Otherwise {later}."
        return SnapshotState.KEPT, f"{ended} At {utc_text(opens_at)}, {later}."

    # A person who was asked relies on the snapshot, unless qlop has announced its deletion.
    deadline = order.ends_at + PATIENCE
    doubt = _doubt(builder, want, order)
    has_history = builder.inputs.observed.whole_health(order.vmid) is not None
    is_final = not (order.is_automatic or waits)
    if doubt and not (is_final and has_history):
        doubt += f" qlop may still delete the snapshot when {_CONDITION}."
    if not doubt and is_final and _may_have_asked(builder, order, deadline):
        doubt = (
            "The guest is healthy now, but qlop has not seen that for the whole time since then."
        )
    if doubt and builder.inputs.now >= deadline:
        return SnapshotState.ASKING, f"{ended} {doubt}"
    if doubt:
        builder.replan_at(deadline)
        return SnapshotState.ENDING, f"{ended} qlop waits for the health checks."
    if order.is_automatic and (why := automatic.why_suspect(builder, order)):
        return SnapshotState.ASKING, f"{ended} {why}"
    what = _delete_if_confirmed(builder, want, order, snapshot)
    return SnapshotState.ENDING, f"{ended} {what}"


def _asks(builder: PlanBuilder, want: DesiredGuest, order: KeepSnapshot) -> bool:
    """Return whether only a person decides about the snapshot."""
    if order.is_automatic:
        return automatic.has_failed(builder, order)
    if order.at_end is not None:
        return order.at_end is AtEnd.ASK
    # An order of a release up to 1.6 keeps its rule: only a check can end it.
    proof = signs_of_life.application_proof(builder, want)
    return not (proof.proofs or (order.is_unattended and proof.has_check_beyond_login))


def _windows(builder: PlanBuilder, want: DesiredGuest, order: KeepSnapshot) -> tuple[Window, ...]:
    updates = builder.inputs.desired.services[want.service].os_updates
    if order.is_before_update and updates is not None:
        return (*want.windows, *updates.windows)
    return want.windows


def _doubt(builder: PlanBuilder, want: DesiredGuest, order: KeepSnapshot) -> str:
    """Return why the guest may still need its snapshot, empty if nothing speaks for that."""
    guest = builder.ownership.owned[want.replica]
    sign = signs_of_life.sign_of(builder, guest, want)
    if sign.life in {Life.APPLICATION, Life.SYSTEM}:
        return ""
    # Without a check and an agent, there is nothing to ask. Then an end that was typed is enough.
    can_answer = sign.lacks_result or config_of(guest).runs_with_agent
    is_running = sign.life is Life.UNKNOWN and guest.power is Power.RUNNING
    if is_running and not can_answer and not order.is_automatic:
        return ""
    return sign.text


def _may_have_asked(builder: PlanBuilder, order: KeepSnapshot, deadline: datetime) -> bool:
    """Return whether a guest that works now may have been down at the ``deadline``.

    Without health checks, only a boot shows that. So the question about a silent guest agent ends
    if the agent answers again without a boot.
    """
    inputs = builder.inputs
    if health := inputs.observed.whole_health(order.vmid):
        return health.since >= deadline
    if inputs.now < deadline:
        return False
    builder.ask(Questions(deleted=frozenset({order.vmid})))
    if not isinstance(inputs.observed.guest_tasks.get(order.vmid), Known):
        return True
    since = order.ends_at + inputs.cluster_ahead
    tasks = power_tasks.known(builder, builder.ownership.owned[order.replica])
    return any(task.verb in _BOOTS and task.started_at > since for task in tasks)


def _delete_if_confirmed(
    builder: PlanBuilder,
    want: DesiredGuest,
    order: KeepSnapshot,
    snapshot: ObservedSnapshot,
) -> str:
    """Check the guest once more, and add the deletion after that. Return what happens."""
    guest = builder.inputs.observed.guests[order.vmid]
    if held := suspend.hold_of_guest(builder.orders, want, (guest.node,)):
        return f"It stays for now: {held.message}"
    if idle_guest(builder, want) is None:
        return "qlop deletes it after the present work on the guest."
    if signs_of_life.is_confirmed(builder, guest, want):
        _delete(builder, want, order, snapshot, f"its time has ended, {_CONDITION}")
    return "qlop checks the guest once more, and then deletes it."


def _delete(
    builder: PlanBuilder,
    want: DesiredGuest,
    order: KeepSnapshot,
    snapshot: ObservedSnapshot,
    reason: str,
) -> None:
    assert snapshot.taken_at is not None, "the snapshot was recognised by its time"
    guest = builder.ownership.owned[order.replica]
    step = snapshots.deletion_step(
        want, guest, config_of(guest), snapshot, impact=Impact.DATA_LOSS, reason=reason
    )
    if order.is_automatic:
        # It has the owner mark, and its deletion is part of the work that the manifest allows.
        builder.add_care(want, [replace(step, impact=Impact.NONE)])
        return
    identity = expect.TAKEN_FOR.of(order.first) | expect.TAKEN_AT.of(snapshot.taken_at)
    builder.add_care(want, [replace(step, expects=identity)])
