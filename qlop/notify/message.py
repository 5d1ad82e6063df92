"""Write one message for several notices."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Literal

from qlop.model.local_time import local_text, with_local_times
from qlop.model.problem import DOWN, Topic
from qlop.model.units import counted
from qlop.notify.outbox import Notice
from qlop.text.duration import age_text

DETAILED_MAX: Final = 5
LISTED_MAX: Final = 200
"""So many notices have their details, and so many have a line. The others are only counted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Message:
    """A message in plain text. The values of ``kind`` are those of apprise."""

    title: str
    body: str
    kind: Literal["failure", "warning", "success", "info"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Sender:
    """The name, the time zone and the page of the site."""

    name: str = "qlop"
    zone: str = "UTC"
    page_url: str | None = None


def compose(notices: Sequence[Notice], sender: Sender, forgotten: int = 0) -> Message:
    """Return the message, with the worst first. A problem that has already ended is listed once."""
    latest = {(one.problem.key, one.since): one for one in notices}.values()
    topics = [*Topic]
    ordered = sorted(
        latest,
        key=lambda one: (bool(one.ended_at), one.problem.is_news, topics.index(one.problem.topic)),
    )
    lines = []
    for number, notice in enumerate(ordered[:LISTED_MAX]):
        lines.append(f"{_headline(notice, sender)} ({_times(notice, sender.zone)})")
        if number < DETAILED_MAX and notice.ended_at is None:
            lines += [
                *(f"  {_local(text, notice, sender)}" for text in notice.problem.details),
                "",
            ]
    if left_out := len(ordered[LISTED_MAX:]) + forgotten:
        lines.append(f"Not listed: {left_out} more. See `qlop status --all`.")
    body = "\n\n".join(filter(None, ("\n".join(lines).strip(), sender.page_url)))
    title = f"[{sender.name}] {_headline(ordered[0], sender)}{_others(ordered[1:])}"
    if ordered[0].ended_at is not None:
        return Message(title=title, body=body, kind="success")
    if ordered[0].problem.is_news:
        return Message(title=title, body=body, kind="info")
    is_outage = ordered[0].problem.topic is Topic.OUTAGES
    return Message(title=title, body=body, kind="failure" if is_outage else "warning")


def _headline(notice: Notice, sender: Sender) -> str:
    title = _local(notice.problem.title, notice, sender)
    if notice.ended_at is not None:
        return f"Resolved: {title}"
    if notice.problem.is_news:
        return f"DONE: {title}"
    return title if notice.problem.key.startswith(DOWN) else f"NEEDS YOU: {title}"


def _local(text: str, notice: Notice, sender: Sender) -> str:
    return with_local_times(text, sender.zone, notice.since)


def _times(notice: Notice, zone: str) -> str:
    if notice.ended_at is None:
        return f"since {local_text(notice.since, zone)}"
    duration = age_text(max(notice.ended_at, notice.since) - notice.since)
    return f"ended {local_text(notice.ended_at, zone)}, after {duration}"


def _others(notices: Sequence[Notice]) -> str:
    ended = sum(one.ended_at is not None for one in notices)
    done = sum(one.problem.is_news and one.ended_at is None for one in notices)
    rest = len(notices) - ended - done
    parts = [counted(rest, "more problem")] if rest else []
    parts += [f"{done} done"] if done else []
    parts += [f"{ended} resolved"] if ended else []
    return f" (and {', '.join(parts)})" if parts else ""
