"""Protect orders from a wrong clock: no freeze ends early, and no approval lasts longer."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from typing import assert_never

from qlop.model import orders as kind
from qlop.model.active_orders import Orders, orders_of
from qlop.model.history.uptime import Run, permission_end, protection_end
from qlop.model.orders import Order


def with_true_ends(orders: Orders, runs: Sequence[Run], ahead: timedelta) -> Orders:
    """Return the orders with corrected ends. If nothing changes, return the same object.

    Freezes, suspensions and undeletions last until qlop has run for their whole duration.
    Approvals, acknowledgements, emergencies and restarts end when one of three clocks says so: the clock of
    this machine, the clock of the cluster (``ahead`` of it), or the time that qlop has run.
    """
    corrected = [_corrected(order, runs, ahead) for order in orders]
    if all(new is old for new, old in zip(corrected, orders, strict=True)):
        return orders
    return orders_of(corrected)


def _corrected(order: Order, runs: Sequence[Run], ahead: timedelta) -> Order:
    until = order.until
    match order:
        case kind.Freeze() | kind.Suspend() | kind.Undelete():
            until = protection_end(runs, order.at, order.until)
        case (
            kind.Approve() | kind.Acknowledge() | kind.BreakGlass() | kind.Restart()
            | kind.Rebalance() | kind.RunLoadTest()
        ):  # fmt: skip
            until = min(permission_end(runs, order.at, order.until), order.until - ahead)
        case (
            kind.Recreate() | kind.Restore() | kind.UndoRestore() | kind.MakeCopy()
            | kind.DeleteCopy() | kind.BackUp() | kind.Adopt() | kind.Release() | kind.Claim()
            | kind.NotOurs() | kind.Rename() | kind.RenameCluster() | kind.ConfirmMissing()
            | kind.Drain() | kind.CancelReturn() | kind.Revoke()
        ):  # fmt: skip
            pass
        case _ as never:
            assert_never(never)
    return order if until == order.until else replace(order, until=until)
