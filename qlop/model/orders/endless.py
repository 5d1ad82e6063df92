"""The date that stands for "never" outside qlop: in stored orders, JSON, metrics and messages.

Stored orders have this date, and people's scripts read it. A sum or a time zone can overflow on it,
so convert to it only for output.
"""

from dataclasses import fields, replace
from datetime import UTC, datetime

from qlop.model.orders.orders import NEVER, Approve, Never, Order
from qlop.model.times.local_time import CALENDAR_END, within_calendar

_LAST_DAY = datetime(9999, 12, 31, tzinfo=UTC)


def written_end(until: datetime | None) -> datetime:
    """Return the end of an order as a date, also if the order has no end."""
    return _LAST_DAY if until is None else until


def to_written(order: Order) -> Order:
    """Return an order as it is stored and published.

    A refusal is written as an approval that begins on the last day.
    """
    if isinstance(order, Approve) and order.is_refusal:
        order = replace(order, since=_LAST_DAY)
    return replace(order, until=_LAST_DAY) if order.until is None else order


def from_written(order: Order) -> Order:
    """Return a stored order with times that can't overflow.

    A person can type any date. An end after the year 8000 means that the order has no end.
    """
    changed: dict[str, datetime | Never | None] = {}
    for field in fields(order):
        time = getattr(order, field.name)
        if isinstance(time, datetime) and within_calendar(time) != time:
            changed[field.name] = within_calendar(time)
    if order.until is not None and order.until > CALENDAR_END:
        changed["until"] = None
    if isinstance(order, Approve) and order.since == _LAST_DAY:
        changed["since"] = NEVER
    return replace(order, **changed) if changed else order  # type: ignore[arg-type]
