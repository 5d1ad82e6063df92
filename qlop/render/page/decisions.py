"""Describe the orders in force for the page."""

from collections.abc import Sequence

from qlop.model.orders import Order, kind_of
from qlop.render.order import what_text, with_end
from qlop.render.page.situation import Fields, first_rows


def order_rows(orders: Sequence[Order]) -> Fields:
    """Return the orders that have an end, the newest first."""
    return first_rows(sorted(with_end(orders), key=lambda order: order.at, reverse=True), _order)


def _order(order: Order) -> Fields:
    return {
        "id": order.id,
        "kind": kind_of(order),
        "text": what_text(order),
        "by": order.by,
        "reason": order.reason,
        "until": order.until,
    }
