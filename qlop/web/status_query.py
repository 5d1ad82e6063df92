"""Answer ``qlop status``, with or without a daemon."""

from zoneinfo import ZoneInfo

from qlop.model.status.view import View
from qlop.model.times.local_time import parse_since
from qlop.render.status import status
from qlop.text import line
from qlop.text.route import Answer, NoAnswerError
from qlop.web import health


def briefing(view: View, since: str | None = None, *, is_whole: bool = False) -> Answer:
    """Return what is down, what needs a person, what waits, and what qlop has done."""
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
