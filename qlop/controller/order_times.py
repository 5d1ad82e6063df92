"""Protect orders from a wrong clock: no freeze ends early, and no approval lasts longer."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta

from qlop.model.active_orders import Orders, orders_of
from qlop.model.history.uptime import Run, permission_end, protection_end
from qlop.model.orders import (
    Acknowledge,
    Approve,
    BreakGlass,
    Freeze,
    Order,
    Rebalance,
    Restart,
    RunLoadTest,
    Suspend,
    Undelete,
)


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
        case Freeze() | Suspend() | Undelete():
            until = protection_end(runs, order.at, order.until)
        case Approve() | Acknowledge() | BreakGlass() | Restart() | Rebalance() | RunLoadTest():
            until = min(permission_end(runs, order.at, order.until), order.until - ahead)
        case _:
            pass
    return order if until == order.until else replace(order, until=until)
