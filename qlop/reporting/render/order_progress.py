"""Show the state of an order to a person who waits for its result."""

from dataclasses import replace
from typing import Final

from qlop.model.orders.orders import Order
from qlop.model.status.needs import Need
from qlop.model.status.order_state import OrderState, Stage
from qlop.model.status.status import Status
from qlop.model.text.line import Span, Tone
from qlop.reporting.render.plan import NEED_WORDS

REVOKED: Final = OrderState(Stage.FAILED, "The order was revoked, or a later one replaced it.")


def progress(order: Order, status: Status) -> OrderState:
    """Return the state of an order that was not revoked. An end without the result is a failure."""
    state = status.order_states.get(order.id)
    if state is None:
        return OrderState(Stage.UNSURE, status.stalled)
    if status.stops_orders:  # That often ends by itself.
        need = Need.WAITS if state.is_off else Need.PERSON
        return OrderState(Stage.UNSURE, status.stalled, need=need, is_off=state.is_off)
    if state.stage is Stage.ENDED:
        return replace(state, stage=Stage.FAILED)
    if status.acting or state.stage in {Stage.DONE, Stage.FAILED}:
        return state
    return OrderState(Stage.HELD, "qlop runs with --dry-run.")


def end_word(stage: Stage, need: Need) -> Span:
    """Return how the waiting for an order has ended: done, failed, needs you, or waits."""
    if stage is Stage.HELD:
        return Span(*NEED_WORDS[Need.PERSON if need is Need.PERSON else Need.WAITS])
    return Span(stage.value, Tone.GOOD if stage is Stage.DONE else Tone.BAD)
