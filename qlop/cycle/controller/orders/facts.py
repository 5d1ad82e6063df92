"""Hold what the state of an order depends on, with the states that all kinds share."""

from collections.abc import Mapping

from qlop.model.desired.state import DesiredGuest
from qlop.model.hold_table import TEMPORARY_HOLDS, Waiter, is_awaited_by
from qlop.model.ids import OrderId, ReplicaId
from qlop.model.orders.orders import Order
from qlop.model.plan.plan import PlanInput
from qlop.model.status.needs import need_of
from qlop.model.status.order_state import OrderState, Stage
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.value_class import value_class
from qlop.model.verdict import Act, Hold, held_in


@value_class
class OrderFacts:
    """The input and the status of a cycle. ``before`` has the states of the last one."""

    inputs: PlanInput
    status: Status
    before: Mapping[OrderId, OrderState]
    wanted: Mapping[ReplicaId, DesiredGuest]
    open_ids: frozenset[OrderId]
    """The orders that are in force, and not used yet."""


def plain(order: Order, facts: OrderFacts) -> OrderState:
    """Return the state of an order that only applies, and can't fail."""
    if order.id in facts.open_ids:
        return OrderState(Stage.WORKING)
    if order.has_ended(facts.inputs.now):
        return OrderState(Stage.ENDED)
    return OrderState(Stage.PLANNED if order.is_planned(facts.inputs.now) else Stage.DONE)


def unfinished(guest: SubjectStatus | None) -> OrderState:
    """Return what qlop does with a guest now, or why it does nothing."""
    if guest is not None and guest.inflight is not None:
        return OrderState(Stage.WORKING, guest.inflight.intended.summary)
    if guest is None or isinstance(guest.verdict, Act):
        return OrderState(Stage.UNSURE if guest is None else Stage.WORKING)
    held = held_in(guest.verdict)
    if held is None:
        return OrderState(Stage.UNSURE)
    if held.reason is Hold.IN_FLIGHT:
        return OrderState(Stage.WORKING)
    is_ending = is_awaited_by(Waiter.PROGRESS, held.reason) or held.reason is Hold.LOAD_BALANCER
    if is_ending or guest.has_backup_task:
        stage = Stage.WORKING
    elif held.reason in TEMPORARY_HOLDS:
        stage = Stage.UNSURE
    else:
        stage = Stage.HELD
    return OrderState(stage, held.message, held.remedy, need_of(held), hold=held.reason)
