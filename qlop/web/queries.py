"""Answer the requests of commands that only read. Features have their own."""

from collections.abc import Sequence
from functools import partial
from zoneinfo import ZoneInfo

from qlop.model.active_orders import fold, in_force
from qlop.model.guest_names import AmbiguousNameError
from qlop.model.local_time import parse_since
from qlop.model.orders import Order
from qlop.model.renames import with_new_names
from qlop.model.status import ONLY_WATCHES
from qlop.model.view import View
from qlop.ports import PortError
from qlop.render import (
    commit_report,
    event,
    explain,
    history,
    order_progress,
    plan,
    site_progress,
    status,
)
from qlop.render.explanation import explanations_of
from qlop.render.page import fleet
from qlop.text import line, subject_names
from qlop.text.json_value import json_value
from qlop.text.line import in_zone
from qlop.text.route import Answer, NoAnswerError, Routes
from qlop.web import health
from qlop.web.bodies import orders_answer


def _time_zone(view: View) -> Answer:
    return {"zone": view.zone}, [line.line(view.zone or "unknown")]


def _name(view: View, name: str) -> Answer:
    try:
        found = view.named(name)
    except AmbiguousNameError as error:
        return {"error": str(error)}, [line.line(str(error))]
    return json_value(found), [line.line(found.name)]


def _status(view: View, since: str | None = None, *, is_whole: bool = False) -> Answer:
    if view.status is None:
        raise NoAnswerError(503)
    now, stale_after = view.now, health.stale_after(view)
    try:
        begin = None if since is None else parse_since(since, ZoneInfo(view.status.zone), now)
    except ValueError as error:
        raise NoAnswerError(400, f"--since {line.printable(since or '')}: {error}\n") from None
    return (
        status.briefing_document(view.status, now=now, stale_after=stale_after, since=begin),
        status.status_lines(
            view.status, now=now, stale_after=stale_after, is_whole=is_whole, since=begin
        ),
    )


def _no_plan(view: View) -> NoAnswerError:
    if view.status is not None and view.status.only_watches:
        return NoAnswerError(404, f"There is no plan. {ONLY_WATCHES}.\n")
    return NoAnswerError(503, "no plan yet")


def _plan(view: View) -> Answer:
    if view.plan is None:
        raise _no_plan(view)
    return plan.plan_document(view.plan), plan.plan_lines(view.plan)


def _explain(view: View, name: str) -> Answer:
    if view.source is None or view.plan is None:
        raise _no_plan(view)
    named = view.named(name)
    name = named.name
    found = explanations_of(
        name, given=view.source, plan=view.plan, records=view.records(), status=view.status
    )
    if not found:
        hint = subject_names.hint(name, subject_names.known_names(view.source, view.plan))
        raise NoAnswerError(404, f"no guest, service or VMID {line.printable(name)}; {hint}\n")
    lines = subject_names.note_lines(named)
    for explanation in found:
        lines += [*explain.explanation_lines(explanation, now=view.now), line.line()]
    return [*map(explain.explanation_document, found)], lines[:-1]


def _events(view: View) -> Answer:
    zone = view.zone or "UTC"
    lines = [in_zone([event.event_line(one)], zone, one.at)[0] for one in view.events]
    return [*map(event.event_document, view.events)], lines


def _read_orders(view: View) -> Sequence[Order]:
    try:
        return view.orders()
    except PortError as error:
        raise NoAnswerError(503, f"The orders of people can't be read: {error}") from error


def _orders(view: View) -> Answer:
    return orders_answer([*in_force(fold(_read_orders(view)), view.now)], book=view.order_book())


def _order(view: View, wanted: str) -> Answer:
    orders = _read_orders(view)
    order = next((one for one in with_new_names(orders) if one.id == wanted), None)
    if not isinstance(order, order_progress.Followed):
        raise NoAnswerError(404, "No restore, restore test or backup has this id.\n")
    if view.status is None:
        raise NoAnswerError(503)
    found = order_progress.REVOKED
    if order in fold(orders):
        found = order_progress.progress(order, view.source, view.status, view.records)
    return json_value(found), [line.line(found.message)]


def _progress(view: View) -> Answer:
    if view.source is None or view.status is None:
        raise NoAnswerError(503, "no plan yet")
    found = site_progress.progress(view.source, view.status, view.dumps)
    lines = [line.line(f"{name}: {guest.message}") for name, guest in found.guests.items()]
    return json_value(found), lines


def _history(view: View, typed: str | None = None) -> Answer:
    named = view.named(typed) if typed is not None else None
    name = named.name if named is not None else None
    actions = history.entries(view.records(), name)
    try:
        orders = view.orders()
    except PortError:  # The status has the reason.
        orders = ()
    entries = history.with_orders(actions, orders, name)
    lines = subject_names.note_lines(named) + history.history_lines(
        entries, now=view.now, with_notes=True
    )
    return [*history.history_document(entries)], lines


def _commit(view: View, wanted: str) -> Answer:
    found = commit_report.report(view.records(), wanted, view.status)
    if found is None:
        raise NoAnswerError(404, f"Commit {line.printable(wanted)} was never in force.\n")
    return commit_report.report_document(found), commit_report.report_lines(found)


def _fleet(view: View) -> Answer:
    if view.fleet is None:
        raise NoAnswerError(404, "This daemon is not active, or not part of a fleet.\n")
    rows, problem = fleet.cluster_rows(view.fleet, view.now), view.fleet.problem
    return json_value({"clusters": rows, "problem": problem}), fleet.fleet_lines(rows, problem)


ROUTES: Routes = {
    "GET /status": _status,
    "GET /status/all": partial(_status, is_whole=True),
    "GET /status/since/{since}": _status,
    "GET /status/all/since/{since}": partial(_status, is_whole=True),
    "GET /time-zone": _time_zone,
    "GET /names/{name}": _name,
    "GET /plan": _plan,
    "GET /explain/{name}": _explain,
    "GET /events": _events,
    "GET /orders": _orders,
    "GET /orders/{wanted}": _order,
    "GET /progress": _progress,
    "GET /history": _history,
    "GET /history/{typed}": _history,
    "GET /commits/{wanted}": _commit,
    "GET /fleet": _fleet,
}
