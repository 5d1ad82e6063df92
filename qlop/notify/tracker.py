"""Decide when a problem is reported, and when its end is. Each happens once."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from qlop.model.problem import FindProblems, Problem, Topic
from qlop.model.status import Status
from qlop.notify import problems
from qlop.notify.outbox import Notice
from qlop.notify.problems import Evidence
from qlop.settings.reporting import NotifySettings

TEXT_MAX = 500
"""Texts may come from guests and from PVE. Longer ones are cut."""


class Tracker:
    """The problems and recoveries that have not lasted long enough yet.

    Durations are measured in seconds of a clock that nobody can set.
    """

    def __init__(self, settings: NotifySettings, of_features: Sequence[FindProblems]) -> None:
        self._settings, self._of_features = settings, of_features
        self._begun: dict[str, tuple[Notice, float]] = {}
        self._ended: dict[str, tuple[datetime, float]] = {}
        self._present: set[str] = set()

    def is_obsolete(self, notice: Notice) -> bool:
        """Return whether a notice is useless: the end of news, or a request that was decided."""
        if notice.problem.is_news:
            return notice.ended_at is not None
        is_request = notice.problem.is_request and notice.ended_at is None
        return is_request and notice.problem.key not in self._present

    def notices(
        self, status: Status, reported: Mapping[str, Notice], now_s: float
    ) -> list[Notice]:
        """Return the new notices after a cycle."""
        due, present = [], set()
        topics = self._settings.topics or tuple(Topic)
        for problem, delay in problems.find(status, self._settings.delay, self._of_features):
            key = problem.key
            if key not in present and key not in reported and problem.topic in topics:
                new = Notice(problem=problem, since=status.at)
                first, seen_s = self._begun.setdefault(key, (new, now_s))
                wait = status.waits.get(key)
                if (
                    wait is not None and wait.is_late
                ):  # The time of its waiting is part of the delay.
                    first = replace(first, since=wait.since)
                    seen_s = min(seen_s, now_s - (status.at - wait.since).total_seconds())
                if now_s - seen_s >= delay.total_seconds():
                    due.append(replace(first, problem=_printable(problem)))
                    del self._begun[key]
            present.add(key)
        self._present = present
        known = {key: notice for key, (notice, _) in self._begun.items()} | dict(reported)
        ended = _ended(status, [notice for key, notice in known.items() if key not in present])
        for key in ended:
            self._begun.pop(key, None)
        self._ended = {
            key: self._ended.get(key, (status.at, now_s)) for key in ended if key in reported
        }
        return due + [
            replace(reported[key], ended_at=at)
            for key, (at, seen_s) in self._ended.items()
            if now_s - seen_s >= self._settings.delay.total_seconds()
        ]


def _ended(status: Status, absent: list[Notice]) -> list[str]:
    if not absent:
        return []
    evidence = Evidence(status)
    return [one.problem.key for one in absent if evidence.has_ended(one.problem, one.since)]


def _printable(problem: Problem) -> Problem:
    """Return a problem whose texts can't add lines or headers to a message."""

    def one_line(text: str) -> str:
        return "".join(letter if letter.isprintable() else " " for letter in text[:TEXT_MAX])

    details = tuple(one_line(text) for text in problem.details if text)
    return replace(problem, title=one_line(problem.title), details=details)
