"""Describe the decisions of people for the page: those that qlop waits for, and those in force."""

from collections.abc import Sequence

from qlop.model.guest.impact import Impact
from qlop.model.orders import Order, kind_of
from qlop.model.plan.plan import Planned
from qlop.render.order import what_text, with_end
from qlop.render.page.situation import Fields, first_rows
from qlop.render.plan import IMPACT_TONES, IMPACT_WORDS, approval_details, approval_document
from qlop.text import line


def approval_rows(waiting: Sequence[Planned]) -> Fields:
    """Return the actions that wait for approval, with all that a person must know to decide."""
    return first_rows(waiting, _approval)


def order_rows(orders: Sequence[Order]) -> Fields:
    """Return the orders that have an end, the newest first."""
    return first_rows(sorted(with_end(orders), key=lambda order: order.at, reverse=True), _order)


def _approval(planned: Planned) -> Fields:
    return {
        **approval_document(planned),
        "impact": IMPACT_WORDS[planned.impact],
        "tone": IMPACT_TONES[planned.impact],
        "loses_data": planned.impact is Impact.DATA_LOSS,
        "changes": line.document(approval_details(planned, indent="")),
    }


def _order(order: Order) -> Fields:
    return {
        "id": order.id,
        "kind": kind_of(order),
        "text": what_text(order),
        "by": order.by,
        "reason": order.reason,
        "until": order.until,
    }
