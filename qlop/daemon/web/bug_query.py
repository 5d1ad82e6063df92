"""Answer what people need while qlop has a bug: the orders in force, and the data for a report."""

import platform
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final

from qlop.model.bugs import Part, PartKind, contained
from qlop.model.orders.active_orders import Orders, not_revoked
from qlop.model.orders.orders import Order
from qlop.model.status.view import View
from qlop.model.text.line import Line, Span, Tone, line
from qlop.model.text.route import Answer, NoAnswerError
from qlop.model.text.stops_all import STOPS_ALL_ADVICE
from qlop.model.times.local_time import utc_text
from qlop.ports import PortError
from qlop.reporting.descriptions.order import order_text
from qlop.reporting.render import bug_report
from qlop.version import full_version

ORDERS_SHOWN: Final = 10

ORDERS: Final = Part(PartKind.PAGE, "the list of orders")


def cycles_fail(view: View) -> bool:
    """Return whether a bug has ended the last cycle."""
    return bool(view.cycle_error) or (view.status is not None and view.status.lacks_plan)


def require_plan(view: View) -> None:
    """Raise ``NoAnswerError`` while cycles fail, for an answer that only a plan can give."""
    if cycles_fail(view):
        raise NoAnswerError(503, STOPS_ALL_ADVICE)


def finished_ids(orders: Sequence[Order] | None, view: View) -> list[str]:
    """Return the ids of the orders that the daemon has seen, and that have no work left."""
    status = view.status
    if status is None or status.reconciled_at is None or status.lacks_orders:
        return []
    with_work = {order.id for order in status.listed_orders}
    seen = (order for order in orders or () if order.at < status.reconciled_at)
    return [order.id for order in seen if order.id not in with_work]


def orders_in_force(
    active: Callable[[], Orders], records: Callable[[], Sequence[Order]], now: datetime
) -> list[Order]:
    """Return the orders that are in force or planned. After a bug, also the replaced ones.

    Raises:
        PortError: if ``records`` can't read them either.
    """
    with contained(ORDERS), suppress(PortError):
        return [order for order in active() if not order.has_ended(now)]
    return [order for order in not_revoked(records()) if not order.has_ended(now)]


def newest_orders(
    active: Callable[[], Orders], records: Callable[[], Sequence[Order]], now: datetime
) -> list[Order] | None:
    """Return the orders in force, the newest first. None if they can't be read."""
    try:
        return newest_first(orders_in_force(active, records, now))
    except PortError:  # The status has the reason.
        return None


def newest_first(orders: Sequence[Order]) -> list[Order]:
    """Return orders in the sequence in which a person should suspect them."""
    return sorted(orders, key=lambda order: order.at, reverse=True)


def order_lines(
    orders: Sequence[Order] | None, finished: Collection[str], *, is_whole: bool
) -> list[Line]:
    """Return the orders with their ids and times, the finished ones last. Empty if there is none."""
    if not orders:
        return []
    done = frozenset(finished)
    orders = sorted(orders, key=lambda order: order.id in done)
    shown = orders if is_whole else orders[:ORDERS_SHOWN]
    lines = [
        line(Span("Orders in force, newest first (to end one: `qlop revoke ID`)", Tone.STRONG))
    ]
    for order in shown:
        state = "done: " if order.id in done else ""
        lines.append(line(f"  {order.id}  {utc_text(order.at)}  {state}{order_text(order)}"))
    if len(shown) < len(orders):
        lines.append(line(f"  and {len(orders) - len(shown)} more: `qlop revoke`"))
    return lines


def versions_text() -> str:
    """Return the versions of this process."""
    return f"qlop {full_version()}, Python {platform.python_version()}"


def report(view: View) -> Answer:
    """Return the daemon's part of a bug report."""
    commit = view.status.commit if view.status is not None else None
    state = bug_report.state_text(
        commit.id if commit else "", newest_orders(view.active_orders, view.orders, view.now)
    )
    bugs = [*map(bug_report.bug_text, view.bugs)]
    return {"versions": versions_text(), "state": state, "bugs": [*bugs]}, []
