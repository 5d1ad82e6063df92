"""Find the state of an ordered copy of a guest, or of a snapshot. Each tells of its own failure."""

from dataclasses import replace

from qlop.cycle.controller.orders import jobs
from qlop.cycle.controller.orders.facts import OrderFacts, unfinished
from qlop.cycle.controller.orders.following import followed
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.purpose import Purpose, name_of_copy, service_of_copy
from qlop.model.ids import GuestName
from qlop.model.orders.orders import DeleteCopy, MakeCopy
from qlop.model.orders.timed_snapshot import FAILURE_SHOWN, KeepSnapshot, SnapshotState
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.status.order_state import OrderState, Stage
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Hold, held_in
from qlop.reporting.descriptions.order import subject_of
from qlop.reporting.render.history import notice_text


def copy(order: MakeCopy, facts: OrderFacts) -> OrderState:
    """Return the state of a restore test or a test copy."""
    return replace(followed(order, facts, _copy), is_told=True)


def deletion(order: DeleteCopy, facts: OrderFacts) -> OrderState:
    """Return the state of the deletion of a test copy."""
    return replace(followed(order, facts, _deletion), is_told=True)


def _copy(order: MakeCopy, want: DesiredGuest, facts: OrderFacts) -> OrderState:
    history = facts.inputs.history
    status = facts.status
    for test in history.restore_tests.get(order.replica, ()):
        if test.run == order.id:
            return OrderState(
                Stage.DONE if test.result.is_passed else Stage.FAILED, notice_text(test)
            )
    guest = status.guest_named(name_of_copy(order.purpose, want.name))
    run = history.copies.get((service_of_copy(order.purpose, order.service), order.index))
    if order.purpose is Purpose.TEST_COPY and run is not None and run.run == order.id:
        if run.checked is None:
            return jobs.failure(order, facts.inputs) or unfinished(guest)
        stage = Stage.DONE if run.checked.result.is_passed else Stage.FAILED
        kept = f"The copy is guest {run.vmid}, until {utc_text(order.kept_until)}."
        return OrderState(stage, f"{notice_text(run.checked)}. {kept}")
    if guest is None and order.purpose is Purpose.RESTORE_TEST:
        # Tests run one after another, so the reason is that of the test before.
        suffix = name_of_copy(order.purpose, GuestName(""))
        guest = next((other for other in status.subjects if other.name.endswith(suffix)), None)
    return unfinished(guest)


def _deletion(order: DeleteCopy, want: DesiredGuest, facts: OrderFacts) -> OrderState:
    guest = facts.status.guest_named(name_of_copy(Purpose.TEST_COPY, want.name))
    held = held_in(guest.verdict) if guest is not None else None
    if order.id in facts.open_ids or (held and held.reason is Hold.CONFIG_UNREAD):
        return unfinished(guest)
    return OrderState(Stage.DONE, f"{want.name} has no test copy any more.")


def snapshot(order: KeepSnapshot, facts: OrderFacts) -> OrderState:
    """Return "done" only if PVE's list of snapshots is as the order says."""
    status = facts.status
    timed = next((timed for timed in status.timed_snapshots if timed.order.id == order.id), None)
    if timed is None:
        return _lost_snapshot(order, facts.inputs)
    if timed.state is SnapshotState.UNKNOWN:
        return OrderState(Stage.UNSURE, timed.message)
    if order.deletes:
        return unfinished(status.guest_named(timed.guest))
    if timed.state is SnapshotState.TAKING:
        return OrderState(Stage.WORKING, timed.message)
    stage = Stage.DONE if timed.state is SnapshotState.KEPT else Stage.FAILED
    return OrderState(stage, timed.message, timed.remedy, is_told=True)


def _lost_snapshot(order: KeepSnapshot, inputs: PlanInput) -> OrderState:
    """Return "ended" only if the order may be cleared away. A command may wait for a young one."""
    deleted = f"Snapshot {order.snapshot} of {subject_of(order)} is deleted."
    is_old = inputs.now >= order.at + FAILURE_SHOWN
    if is_old and inputs.observed.complete and _is_gone(order, inputs):
        return OrderState(Stage.ENDED, deleted)
    if _is_unlisted(order, inputs):
        return OrderState(Stage.DONE if order.deletes else Stage.FAILED, deleted, is_told=True)
    message = f"The guest or snapshot {order.snapshot} is no longer the one of the order."
    return OrderState(Stage.FAILED, message, "Look at the snapshots in PVE.", is_told=True)


def _is_unlisted(order: KeepSnapshot, inputs: PlanInput) -> bool:
    guest = inputs.observed.guests.get(order.vmid)
    if guest is None or not isinstance(guest.snapshots, Known):
        return False
    return all(listed.name != order.snapshot for listed in guest.snapshots.value)


def _is_gone(order: KeepSnapshot, inputs: PlanInput) -> bool:
    guest = inputs.observed.guests.get(order.vmid)
    history = inputs.history
    if guest is None:
        # A missing guest may come back with its snapshots, for example from a replica.
        is_missing = any(lost.guest.vmid == order.vmid for lost in history.vanished.values())
        return not is_missing and order.vmid not in history.last_known

    # During a restore or a rollback, PVE shows a configuration that may not last.
    return not guest.lock and inputs.observed.is_online(guest.node) and _is_unlisted(order, inputs)
