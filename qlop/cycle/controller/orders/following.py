"""Apply the rules that all jobs share: what stops them, and how they expire."""

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from typing import Final

from qlop.cycle.controller.orders.facts import OrderFacts
from qlop.model.action import expect
from qlop.model.desired.state import DesiredGuest
from qlop.model.status.order_state import Followed, OrderState, Stage
from qlop.model.times.local_time import utc_text

SHOWN_FOR: Final = timedelta(days=7)
"""PVE forgets its tasks, so later qlop can't tell whether a person has done the job."""


def followed[Job: Followed](
    order: Job, facts: OrderFacts, progress: Callable[[Job, DesiredGuest, OrderFacts], OrderState]
) -> OrderState:
    """Return the state of a job. ``progress`` says how far the work on its guest is."""
    inputs = facts.inputs
    is_open = order.id in facts.open_ids
    if not is_open and order.at < inputs.now - SHOWN_FOR:
        return OrderState(Stage.ENDED)
    want = facts.wanted.get(order.replica)
    if want is None:
        message = "The guest is not in the manifests that are in force."
        return OrderState(Stage.HELD if is_open else Stage.ENDED, message)

    state = progress(order, want, facts)
    last_hold = facts.before[order.id].last_hold if order.id in facts.before else ""
    if is_open and facts.status.stops_orders:
        last_hold = facts.status.stalled
    elif is_open and state.hold is not None:
        last_hold = state.message
    state = replace(state, last_hold=last_hold)

    running = inputs.history.inflight.get(want.name)
    is_running = running is not None and expect.order_of(running.intended) == order.id
    if is_running or state.is_off or state.stage in {Stage.DONE, Stage.FAILED}:
        return state
    if order.until is None or not order.has_ended(inputs.now):
        return state
    why = state.message if state.is_told else last_hold
    message = f"{why} The order ended at {utc_text(order.until)}.".strip()
    return OrderState(Stage.FAILED, message, last_hold=last_hold, is_told=state.is_told)
