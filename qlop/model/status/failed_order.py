"""Describe an order whose job is not done, and that qlop does not try again."""

from qlop.model.ids import GuestName
from qlop.model.orders.orders import Order
from qlop.model.value_class import value_class


@value_class
class FailedOrder:
    """The status has it until a person revokes the order, or its job is done in any way."""

    order: Order
    guest: GuestName
    why: str
