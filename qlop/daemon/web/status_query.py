"""Answer ``qlop status``, with or without a daemon."""

from zoneinfo import ZoneInfo

from qlop.daemon.web import bug_query, health
from qlop.model.status.view import View
from qlop.model.text import line
from qlop.model.text.json_value import Plain
from qlop.model.text.route import LateAnswer, NoAnswerError
from qlop.model.text.stops_all import STOPS_ALL
from qlop.model.text.wrap import wrapped
from qlop.model.times.local_time import parse_since
from qlop.reporting.descriptions.order import order_document
from qlop.reporting.render.status import status
from qlop.reporting.render.status.briefing.briefing import briefing_of
from qlop.reporting.render.status.situation import situation_of


def briefing(
    view: View, since: str | None = None, *, is_whole: bool = False, refuses_bugs: bool = False
) -> LateAnswer:
    """Return what is down, what needs a person, what waits, and what qlop has done."""
    has_failed_cycle = bug_query.cycles_fail(view)
    orders = (
        bug_query.newest_orders(view.active_orders, view.orders, view.now)
        if has_failed_cycle
        else None
    )
    finished = bug_query.finished_ids(orders, view)
    if view.status is None and has_failed_cycle:
        listed = line.plain(bug_query.order_lines(orders, finished, is_whole=is_whole))
        raise NoAnswerError(503, f"{STOPS_ALL}. For a report, run `qlop doctor`.\n{listed}")
    if view.status is None:
        raise NoAnswerError(503)
    now, stale_after = view.now, health.stale_after(view)
    try:
        begin = None if since is None else parse_since(since, ZoneInfo(view.status.zone), now)
    except ValueError as error:
        raise NoAnswerError(400, f"--since {line.printable(since or '')}: {error}\n") from None
    situation = situation_of(view.status, now=now, is_old=False, has_failed_cycle=has_failed_cycle)
    parts = briefing_of(situation, since=begin, stale_after=stale_after)
    lines = situation.parts.lines(
        "the text", lambda: status.situation_lines(situation, parts, is_whole=is_whole)
    )
    lines += situation.parts.lines(
        "the orders", lambda: wrapped(bug_query.order_lines(orders, finished, is_whole=is_whole))
    )
    if refuses_bugs and (situation.parts.failed or situation.not_checked):
        raise NoAnswerError(409, "A bug hides a part of the status.\n")

    def document() -> Plain:
        found = status.briefing_document(situation, parts)
        if orders and not found["orders"]:
            found["orders"] = [*map(order_document, orders)]
        return found

    return document, lines
