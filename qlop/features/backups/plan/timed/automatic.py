"""Give qlop's own snapshots an end, as if a person had ordered them.

These are the snapshots before updates of packages, and those before changes that pause their VM.
The order is derived from the journal. Only a person's later decision is stored.
"""

from collections.abc import Iterator
from datetime import timedelta

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest_run import RunKind, run_fingerprint
from qlop.model.observed.state import ObservedGuest, ObservedSnapshot
from qlop.model.orders.timed_snapshot import BEFORE_CHANGE, BEFORE_UPDATE, KeepSnapshot
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.rules.builder import power_tasks
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data.snapshot_support import pausing_disk
from qlop.rules.ownership.marks import config_of
from qlop.rules.rollback import rollback_snapshot

KEPT_AFTER_UPDATE = timedelta(days=3)
"""A broken application can pass its checks. Its users need a working day to notice it."""

_REASONS = {BEFORE_UPDATE: "an update of packages", BEFORE_CHANGE: "a change"}


def orders(builder: PlanBuilder) -> Iterator[KeepSnapshot]:
    """Yield the order of each such snapshot about which no person has decided."""
    history = builder.inputs.history
    for replica in sorted({*history.leftovers, *history.update_snapshots}):
        want, guest = builder.wanted.get(replica), builder.ownership.owned.get(replica)
        if want is None or guest is None:
            continue
        snapshots = []
        with builder.planning(want.name):
            snapshots = [*_snapshots(builder, want, guest)]
        for kind, snapshot in snapshots:
            order_id = rollback_snapshot.order_id(kind, guest, snapshot)
            if order_id is None or order_id in builder.orders.snapshots:
                continue
            assert snapshot.taken_at is not None, "it has an id"
            at = snapshot.taken_at - builder.inputs.cluster_ahead
            yield KeepSnapshot(
                id=order_id,
                at=at,
                by="qlop",
                reason=_REASONS[kind],
                until=None,
                service=want.service,
                index=want.index,
                name=want.name,
                vmid=guest.vmid,
                hardware_id=config_of(guest).hardware_id,
                snapshot=snapshot.name,
                ends_at=at + KEPT_AFTER_UPDATE if kind == BEFORE_UPDATE else at,
                first=order_id,
                first_at=at,
            )


def _snapshots(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Iterator[tuple[str, ObservedSnapshot]]:
    if not isinstance(guest.snapshots, Known):
        return
    names = builder.inputs.history.update_snapshots.get(want.replica, {})
    for snapshot in guest.snapshots.value:
        if snapshot.name in names and snapshot.name not in want.snapshots.keep:
            yield BEFORE_UPDATE, snapshot
    if pausing_disk(guest, builder.inputs.observed):
        for snapshot in rollback_snapshot.finished(builder, want, guest, config_of(guest)):
            yield BEFORE_CHANGE, snapshot


def is_about(order: KeepSnapshot, guest: ObservedGuest, snapshot: ObservedSnapshot) -> bool:
    """Return whether an order is about this snapshot, which qlop has taken by itself."""
    return order.first in {rollback_snapshot.order_id(kind, guest, snapshot) for kind in _REASONS}


def has_failed(builder: PlanBuilder, order: KeepSnapshot) -> bool:
    """Return whether the update after this snapshot has failed, also if a later one has not."""
    return builder.inputs.history.update_snapshots.get(order.replica, {}).get(
        order.snapshot, False
    )


def has_outlived_failure(builder: PlanBuilder, want: DesiredGuest, order: KeepSnapshot) -> bool:
    """Return whether the snapshot was kept for a failed update that has ended without a new attempt."""
    history = builder.inputs.history
    is_kept = order.snapshot in history.kept_snapshots.get(order.replica, ())
    failures = (judged.fingerprint for judged in history.bad.get(want.service, ()))
    is_over = run_fingerprint(RunKind.UPDATE) not in failures
    guest = builder.ownership.owned[order.replica]
    return order.is_before_update and is_kept and is_over and builder.trial(want, guest) is None


def why_suspect(builder: PlanBuilder, order: KeepSnapshot) -> str:
    """Return why good answers are not enough: the update or change may have made the guest hang."""
    builder.ask(Questions(deleted=frozenset({order.vmid})))
    if not isinstance(builder.inputs.observed.guest_tasks.get(order.vmid), Known):
        return "qlop can't read in the tasks of PVE whether the guest was reset since."
    since = order.first_at + builder.inputs.cluster_ahead
    for task in power_tasks.known(builder, builder.ownership.owned[order.replica]):
        if task.verb in {"qmreset", "qmstop", "vzstop"} and task.started_at > since:
            return "The guest was reset or stopped by force since the snapshot."
    return ""


def why_needed(builder: PlanBuilder, want: DesiredGuest, order: KeepSnapshot) -> str:
    """Return what the snapshot waits for beside its end, empty if nothing."""
    history, guest = builder.inputs.history, builder.ownership.owned[order.replica]
    if builder.trial(want, guest) is not None:
        return "qlop still watches the guest."
    is_kept = order.snapshot in history.kept_snapshots.get(order.replica, ())
    if is_kept or order.replica in history.lost:
        return "It stays until the failed update or change has succeeded."
    reasons = rollback_snapshot.needed_by_replication(builder, want, guest)
    reasons |= rollback_snapshot.undeletable_with_tpm(builder, want, guest, config_of(guest))
    return f"The {reasons[order.snapshot]}." if order.snapshot in reasons else ""
