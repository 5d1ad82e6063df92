"""Decide which orders ``qlop snapshot`` and its buttons give."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from qlop.cycle.command_rules.managed_guest import Target
from qlop.features.backups.plan.timed import taking
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.remedy import Remedy, command
from qlop.model.orders.active_orders import Orders
from qlop.model.orders.orders import Head
from qlop.model.orders.timed_snapshot import AtEnd, KeepSnapshot, SnapshotState, TimedSnapshot
from qlop.model.status.status import Status

IN_PVE = "Take the snapshot in PVE, in the tab Snapshots of the guest."


def take(
    target: Target, status: Status, stored: Orders, head: Head, span: timedelta, *, at_end: AtEnd
) -> KeepSnapshot:
    """Return the order for a new snapshot. ``stored`` may be newer than the last cycle.

    Raises:
        CommandError: if no snapshot is possible now.
    """
    want, guest, now = target.want, target.guest, head["at"]
    if _is_being_taken(target, status, stored):
        message = f"A snapshot of {want.name} is being taken already."
        raise CommandError(message, "Wait for its result.")
    if held := taking.obstacle(target.builder, want, guest):
        raise CommandError(f"No snapshot of {want.name} was taken. {held.message}", held.remedy)
    return KeepSnapshot(
        **head,
        service=want.service,
        index=want.index,
        name=want.name,
        vmid=guest.vmid,
        hardware_id=target.hardware_id,
        snapshot=now.astimezone(ZoneInfo(status.zone)).strftime("before-%Y%m%d-%H%M%S"),
        ends_at=now + span,
        first=head["id"],
        first_at=now,
        at_end=at_end,
    )


def _is_being_taken(target: Target, status: Status, stored: Orders) -> bool:
    for order in stored.snapshots.values():
        if order.vmid == target.guest.vmid and order.first not in target.builder.orders.snapshots:
            return True
    states = (timed.state for timed in status.timed_snapshots if timed.guest == target.want.name)
    return SnapshotState.TAKING in states


def chosen(target: Target, status: Status, stored: Orders, name: str) -> KeepSnapshot:
    """Return the order of the snapshot with this name. Without a name, the guest must have one.

    Raises:
        CommandError: if there is no such snapshot, or several.
    """
    guest = target.want.name
    existing = _existing(target, status, stored)
    matching = [timed for timed in existing if name in {"", timed.order.snapshot}]
    if len(matching) == 1:
        return matching[0].order
    if matching:
        remedy = Remedy(
            f"{_choice(existing)} To delete all whose end has passed: ",
            command("qlop", "snapshot", guest, "--delete-ended"),
            ".",
        )
        raise CommandError(f"{guest} has several snapshots with an end.", remedy)
    raise CommandError(
        f"qlop sees no such snapshot of {guest} that it has taken on an order.",
        _choice(existing) if existing else "Other snapshots are in PVE, in the tab Snapshots.",
    )


def ended(target: Target, status: Status, stored: Orders, now: datetime) -> list[KeepSnapshot]:
    """Return the orders of the snapshots whose end has passed.

    qlop may still need a snapshot that it has taken by itself, unless it asks about that one.
    """
    return [
        timed.order
        for timed in _existing(target, status, stored)
        if timed.order.ends_at <= now and not timed.order.stays
        if not timed.order.is_automatic or timed.state is SnapshotState.ASKING
    ]


def _existing(target: Target, status: Status, stored: Orders) -> list[TimedSnapshot]:
    """Return the timed snapshots of a guest, each with its newest order."""
    return [
        replace(timed, order=stored.snapshots.get(timed.order.first, timed.order))
        for timed in status.timed_snapshots
        if timed.guest == target.want.name and timed.exists
        if timed.order.first in stored.snapshots or timed.order.is_automatic
    ]


def _choice(existing: Sequence[TimedSnapshot]) -> str:
    return f"Name one after the guest: {', '.join(timed.order.snapshot for timed in existing)}."


def extend(order: KeepSnapshot, head: Head, span: timedelta) -> KeepSnapshot:
    """Return the order that keeps a snapshot longer. After its end, the time begins now."""
    now = head["at"]
    return replace(order, **head, ends_at=max(now, order.ends_at) + span, deletes=False)


def delete(order: KeepSnapshot, head: Head) -> KeepSnapshot:
    """Return the order that deletes a snapshot now."""
    return replace(order, **head, ends_at=head["at"], deletes=True)
