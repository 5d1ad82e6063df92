"""Delete a timed snapshot at its end if the guest is healthy. Otherwise ask a person."""

from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.action import expect
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition, RunningCheck
from qlop.model.guest.impact import Impact
from qlop.model.hold_table import STOPS_CARE
from qlop.model.observed.state import ObservedSnapshot
from qlop.model.orders.timed_snapshot import KeepSnapshot, SnapshotState
from qlop.model.times.local_time import utc_text
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import snapshots
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions import suspend
from qlop.rules.preconditions.idle import idle_guest

PATIENCE = timedelta(minutes=5)
"""How long after the end a guest may take to pass its checks. Then only a person decides."""


def has_checks(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Return whether a health check could show a failed update."""
    checks = builder.source.desired.services[want.service].checks
    return any(not isinstance(check, RunningCheck) for check in checks)


def plan_end(
    builder: PlanBuilder, want: DesiredGuest, order: KeepSnapshot, snapshot: ObservedSnapshot
) -> tuple[SnapshotState, str]:
    """Add the deletion of a snapshot if it is due. Return its state, with a message."""
    name, end, now = f"Snapshot {snapshot.name}", utc_text(order.ends_at), builder.source.now
    if order.deletes:
        if idle_guest(builder, want, STOPS_CARE):
            _delete(builder, want, order, snapshot, f"ordered by {order.by}")
        return SnapshotState.ENDING, f"{name} will be deleted, as {order.by} has ordered."
    if snapshot.stage == "delete" and (
        order.replica in builder.in_flight or order.vmid in builder.tasks
    ):
        return SnapshotState.ENDING, f"{name} is being deleted."
    if snapshot.stage:
        return SnapshotState.ASKING, f"{name} is incomplete, so nothing can be rolled back to it."

    is_checked = has_checks(builder, want)
    if now < order.ends_at:
        builder.replan_at(order.ends_at)
        then = (
            "deletes it if the health checks pass" if is_checked else "asks whether to delete it"
        )
        return SnapshotState.KEPT, f"{name} exists, and is kept until {end}. Then qlop {then}."

    ended = f"{name} has reached its end, {end}."
    if not is_checked:
        return SnapshotState.ASKING, f"{ended} No health check shows whether the guest works."
    deadline = order.ends_at + PATIENCE
    doubt = _doubt(builder, order, deadline)
    if doubt and now >= deadline:
        return SnapshotState.ASKING, f"{ended} {doubt}"
    if doubt:
        builder.replan_at(deadline)
        return SnapshotState.ENDING, f"{ended} qlop waits for the health checks."
    return SnapshotState.ENDING, f"{ended} {_delete_if_confirmed(builder, want, order, snapshot)}"


def _doubt(builder: PlanBuilder, order: KeepSnapshot, deadline: datetime) -> str:
    """Return why the guest may still need its snapshot, empty if it is healthy."""
    observed = builder.source.observed
    health = observed.health.get(order.vmid)
    if observed.guests[order.vmid].power not in {Power.RUNNING, Power.UNKNOWN}:
        return "The guest is not running."
    if health is None or health.condition is Condition.UNKNOWN:
        return "The health of the guest is unknown."
    if health.condition is Condition.UNHEALTHY:
        return "The guest fails its health checks."
    if health.since >= deadline:  # A person who was asked relies on the snapshot until the answer.
        return (
            "The guest is healthy now, but qlop has not seen that for the whole time since then."
        )
    return ""


def _delete_if_confirmed(
    builder: PlanBuilder, want: DesiredGuest, order: KeepSnapshot, snapshot: ObservedSnapshot
) -> str:
    """Check the guest once more, and add the deletion after that. Return what happens."""
    guest = builder.source.observed.guests[order.vmid]
    if held := suspend.hold_of_guest(builder.orders, want, (guest.node,)):
        return f"It stays for now: {held.message}"
    if idle_guest(builder, want) is None:
        return "qlop deletes it after the present work on the guest."
    builder.recheck.add(order.vmid)
    if builder.source.observed.health[order.vmid].is_confirmed:
        _delete(builder, want, order, snapshot, "its time has ended, and the health checks pass")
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
    identity = expect.TAKEN_FOR.of(order.first) | expect.TAKEN_AT.of(snapshot.taken_at)
    builder.add_care(want, [replace(step, expects=identity)])
