"""Write one message for several notices."""

import textwrap
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final, Literal

from qlop.model.status.problem import DOWN, NOTE
from qlop.model.status.topic import Topic
from qlop.model.times.local_time import local_text, with_local_times
from qlop.model.units import counted
from qlop.notify.outbox import Notice
from qlop.notify.parts import Parts
from qlop.text.duration import age_text

DETAILED_MAX: Final = 5
LISTED_MAX: Final = 200
"""So many notices have their details, and so many have a line. The others are only counted."""
SHORT_BYTES: Final = (3000, 700)
SHORT_TITLE: Final = 200
"""With its title, a short form fits the usual limits of 4 KiB and 1 KiB."""

Kind = Literal["failure", "warning", "success", "info"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Message:
    """A message in plain text. The values of ``kind`` are those of apprise."""

    title: str
    body: str
    kind: Kind
    parts: Parts | None = None
    """The same body in a form that can be shortened."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Sender:
    """The name, the time zone and the page of the site."""

    name: str = "qlop"
    zone: str = "UTC"
    page_url: str | None = None


def compose(notices: Sequence[Notice], sender: Sender, forgotten: int = 0) -> Message:
    """Return the message, with the worst first. A problem that has already ended is listed once."""
    ordered = _ordered(notices)
    parts = _parts(ordered, sender, forgotten)
    others = f" (and {_counts(ordered[1:], 'more problem')})" if ordered[1:] else ""
    title = f"[{sender.name}] {_headline(ordered[0], sender)}{others}"
    return Message(title=title, body=parts.body(), kind=_kind(ordered[0]), parts=parts)


def short_forms(notices: Sequence[Notice], sender: Sender, forgotten: int = 0) -> list[Message]:
    """Return what to try after a refusal, in this order: fewer lines, headlines, and numbers.

    The last form has no text from the cluster and no link, so a filter finds nothing to refuse.
    """
    whole, ordered = compose(notices, sender, forgotten), _ordered(notices)
    parts = _parts(ordered, sender, forgotten)
    title = textwrap.shorten(whole.title, SHORT_TITLE, placeholder=" ...")

    def within(size: int, given: Parts) -> Message:
        body = given.body(lambda text: len(text.encode(errors="replace")) <= size)
        return replace(whole, title=title, body=body, parts=given)

    headlines = replace(parts, entries=tuple(one[:1] for one in parts.entries), link=None)
    numbers = Message(
        title=f"[qlop] {_counts(ordered, 'problem')}",
        body="The server has refused the text of this message. For the details, run qlop status.",
        kind=whole.kind,
    )
    forms = (*(within(size, parts) for size in SHORT_BYTES), within(SHORT_BYTES[-1], headlines))
    return [one for one in dict.fromkeys((*forms, numbers)) if one != whole]


def _ordered(notices: Sequence[Notice]) -> list[Notice]:
    latest = {(one.problem.key, one.since): one for one in notices}.values()
    topics = [*Topic]
    return sorted(
        latest,
        key=lambda one: (bool(one.ended_at), one.problem.is_news, topics.index(one.problem.topic)),
    )


def _parts(ordered: Sequence[Notice], sender: Sender, forgotten: int) -> Parts:
    entries = []
    for number, notice in enumerate(ordered[:LISTED_MAX]):
        headline = f"{_headline(notice, sender)} ({_times(notice, sender.zone)})"
        is_detailed = number < DETAILED_MAX and notice.ended_at is None
        details = notice.problem.details if is_detailed else ()
        entries.append((headline, *(_local(text, notice, sender) for text in details)))
    unlisted = len(ordered[LISTED_MAX:]) + forgotten
    return Parts(entries=tuple(entries), unlisted=unlisted, link=sender.page_url)


def _kind(worst: Notice) -> Kind:
    if worst.ended_at is not None:
        return "success"
    if worst.problem.is_news:
        return "info"
    return "failure" if worst.problem.topic is Topic.OUTAGES else "warning"


def _headline(notice: Notice, sender: Sender) -> str:
    title = _local(notice.problem.title, notice, sender)
    if notice.ended_at is not None:
        return f"Resolved: {title}"
    if notice.problem.is_news:
        return f"NOTE: {title}" if notice.problem.key.startswith(NOTE) else f"DONE: {title}"
    return title if notice.problem.key.startswith(DOWN) else f"NEEDS YOU: {title}"


def _local(text: str, notice: Notice, sender: Sender) -> str:
    return with_local_times(text, sender.zone, notice.since)


def _times(notice: Notice, zone: str) -> str:
    if notice.ended_at is None:
        return f"since {local_text(notice.since, zone)}"
    duration = age_text(max(notice.ended_at, notice.since) - notice.since)
    return f"ended {local_text(notice.ended_at, zone)}, after {duration}"


def _counts(notices: Sequence[Notice], noun: str) -> str:
    ended = sum(one.ended_at is not None for one in notices)
    done = sum(one.problem.is_news and one.ended_at is None for one in notices)
    rest = len(notices) - ended - done
    parts = [counted(rest, noun)] if rest else []
    notes = sum(one.problem.key.startswith(NOTE) and one.ended_at is None for one in notices)
    parts += [f"{done - notes} done"] if done > notes else []
    parts += [counted(notes, "note")] if notes else []
    parts += [f"{ended} resolved"] if ended else []
    return ", ".join(parts)
