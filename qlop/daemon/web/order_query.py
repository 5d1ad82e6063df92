"""Answer which orders are in force, and how far they are."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from qlop.adapters.journal import order_json
from qlop.daemon.web import bug_query
from qlop.daemon.web.bodies import orders_answer
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.order_state import Followed, OrderState
from qlop.model.status.silences import includes, includes_node
from qlop.model.status.view import View
from qlop.model.text import line
from qlop.model.text.json_value import Plain, json_value
from qlop.model.text.route import Answer, NoAnswerError
from qlop.ports import PortError
from qlop.reporting.render import order_progress


def in_force(view: View) -> Answer:
    """Return the orders that are in force or planned, and apart from them the failed ones."""
    with _reading():
        orders = bug_query.orders_in_force(view.active_orders, view.orders, view.now)
    finished = bug_query.finished_ids(orders, view)
    failed = view.status.failed_orders if view.status else ()
    records: Plain = [order_json.encode(failure.order) for failure in failed]
    return orders_answer(
        orders, book=view.order_book(), finished=[*finished], failed_records=records
    )


def silenced(view: View) -> Answer:
    """Return each guest and node with the ids of the silences that are for it, at any time."""
    if view.status is None:
        raise NoAnswerError(503)
    with _reading():
        inputs = view.with_stored_orders()
        stored = (inputs.orders if inputs else view.active_orders()).silences
    rows: list[Plain] = []
    for guest in GuestRecords(view.status):
        ids = [order.id for order in stored if includes(order, guest)]
        rows.append({"name": guest.label, "silences": [*ids]})
    for node in view.status.nodes:
        ids = [order.id for order in stored if includes_node(order, node.name)]
        rows.append({"name": f"node {node.name}", "silences": [*ids]})
    return rows, []


def progress(view: View, wanted: str) -> Answer:
    """Return how far each order is. Commas separate the ``wanted`` ids."""
    bug_query.require_plan(view)
    steps = progress_of(view, wanted.split(","))
    return json_value(steps), [line.line(step.message) for step in steps]


def progress_of(view: View, wanted: Sequence[str]) -> list[OrderState]:
    """Return how far each of these orders is.

    Raises:
        NoAnswerError: if there is no such order, or no status yet.
    """
    with _reading():
        active = {str(order.id): order for order in view.active_orders()}
        known = active
        if not active.keys() >= set(wanted):
            known = {order.id: order for order in view.orders()}
    if not all(isinstance(known.get(order_id), Followed) for order_id in wanted):
        raise NoAnswerError(404, "No restore, restore test or backup has this id.\n")
    if view.status is None:
        raise NoAnswerError(503)

    text = view.labels.text
    steps = []
    for order in map(active.get, wanted):
        step = order_progress.REVOKED
        if isinstance(order, Followed):
            step = order_progress.progress(order, view.status)
        steps.append(replace(step, message=text(step.message), remedy=text(step.remedy)))
    return steps


@contextmanager
def _reading() -> Iterator[None]:
    try:
        yield
    except PortError as error:
        raise NoAnswerError(503, f"The orders of people can't be read: {error}") from error
