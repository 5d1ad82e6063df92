"""Send alarms in a bare form while a bug stops the ordinary way. This uses no helper for texts."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from qlop.adapters.settings.reporting import NotifySettings
from qlop.model.status.problem import Problem
from qlop.model.status.status import Status
from qlop.model.status.topic import Topic
from qlop.reporting.notify.message import LISTED_MAX, Kind, Message
from qlop.reporting.notify.outbox import Notice, Outbox, Told

TEXT_MAX: Final = 500


def told(problem: Problem) -> Told:
    """Return a problem with its own texts, in which no name is explained."""
    lines = (problem.below_title or problem.message, problem.lasting_remedy or problem.remedy)
    return Told(
        key=problem.key,
        topic=problem.topic,
        title=_plain(problem.title),
        details=tuple(_plain(line) for line in lines if line),
        subject=problem.subject,
        proof=problem.proof,
        is_request=problem.is_request,
        is_news=problem.is_news,
        level=problem.level,
    )


def message(notices: Sequence[Notice], site: str) -> Message:
    """Return the notices one below the other, those that have not ended first."""
    ordered = sorted(notices, key=lambda notice: notice.ended_at is not None)
    lines = []
    for notice in ordered[:LISTED_MAX]:
        if notice.ended_at is None:
            lines += [notice.problem.title, *(f"  {text}" for text in notice.problem.details)]
        else:
            lines.append(f"Resolved: {notice.problem.title}")
    more = f" (and {len(notices) - 1} more)" if len(notices) > 1 else ""
    begun = {notice.problem.topic for notice in notices if notice.ended_at is None}
    kind: Kind = "failure" if Topic.OUTAGES in begun else "warning"
    return Message(title=f"[{site}] {lines[0]}{more}", body="\n".join(lines), kind=kind)


@dataclass(slots=True)
class BareTracker:
    """Sends each new alarm after its delay. It resolves nothing."""

    settings: NotifySettings
    _seen_s: dict[str, float] = field(default_factory=dict)

    def note(self, problems: Sequence[Problem], now_s: float) -> None:
        """Remember since when each alarm has lasted."""
        self._seen_s = {
            problem.key: self._seen_s.get(problem.key, now_s)
            for problem in problems
            if problem.is_alarm and not (problem.is_unchecked or problem.silenced)
        }

    def add_due(
        self, problems: Sequence[Problem], status: Status, outbox: Outbox, now_s: float
    ) -> None:
        """Add the alarms to the outbox that it lacks, and that have lasted long enough."""
        topics = self.settings.topics or tuple(Topic)
        for problem in problems:
            if problem.key in outbox.reported or problem.topic not in topics:
                continue
            seen_s = self._seen_s.get(problem.key)
            delay_s = problem.delay * self.settings.delay.total_seconds()
            if seen_s is not None and now_s - seen_s >= delay_s:
                since = problem.since or status.at
                remedies = () if status.lacks_plan else None  # The first plan brings an update.
                outbox.add(Notice(problem=told(problem), since=since, remedies=remedies))


def _plain(text: str) -> str:
    return "".join(letter if letter.isprintable() else " " for letter in text[:TEXT_MAX])
