"""Answer ``qlop guests``, with or without a daemon."""

from qlop.daemon.web import bug_query, health
from qlop.model.status.view import View
from qlop.model.text.json_value import json_value
from qlop.model.text.route import LateAnswer, NoAnswerError
from qlop.reporting.render.status.guest_rows import guest_table
from qlop.reporting.render.status.host_rows import host_table
from qlop.reporting.render.status.situation import Situation, situation_of


def guests(view: View) -> LateAnswer:
    """Return a row for each guest, from the data that the last cycle has read."""
    table = guest_table(_situation(view))
    return lambda: json_value(table), []


def hosts(view: View) -> LateAnswer:
    """Return the rows for an inventory. The usage in the view has the addresses of this moment."""
    table = host_table(_situation(view))
    return lambda: json_value(table), []


def _situation(view: View) -> Situation:
    if view.status is None:
        raise NoAnswerError(503)
    return situation_of(
        view.status,
        now=view.now,
        is_old=bool(health.why_not_alive(view)),
        has_failed_cycle=bug_query.cycles_fail(view),
    )
