"""Decide when a problem is reported, and when its end is. Each happens once."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from qlop.features.risks.show.in_daemon import is_complete
from qlop.model.status.needs import Need
from qlop.model.status.problem import Delay, Problem, Proof
from qlop.model.status.status import Status
from qlop.model.status.topic import Topic
from qlop.notify import texts
from qlop.notify.outbox import Notice, Outbox
from qlop.render.problems.ends import Evidence
from qlop.render.problems.find import problems_of
from qlop.settings.reporting import NotifySettings


class Tracker:
    """The problems and recoveries that have not lasted long enough yet.

    Durations are measured in seconds of a clock that nobody can set.
    """

    def __init__(self, settings: NotifySettings) -> None:
        self._delay_s = settings.delay.total_seconds()
        self._topics = settings.topics or tuple(Topic)
        self._begun: dict[str, tuple[Notice, float]] = {}
        self._ended: dict[str, tuple[datetime, float]] = {}
        self._present: set[str] = set()
        self._parts: set[tuple[str, str]] = set()
        """The present problems that were part of another one. They often end soon after it."""
        self._read_since_s: float | None = None

    def is_obsolete(self, notice: Notice) -> bool:
        """Return whether a notice is useless: the end of news, or a request that was decided."""
        if notice.problem.is_news:
            return notice.ended_at is not None
        is_request = notice.problem.is_request and notice.ended_at is None
        return is_request and notice.problem.key not in self._present

    def note(self, status: Status, outbox: Outbox, now_s: float) -> list[Notice]:
        """Add the new notices after a cycle to the outbox, and return them."""
        found = problems_of(status)
        self._present = {one.key for one in found if one.needs_person or one.is_news}
        kinds = (
            {_kind(one) for one in found if one.need is not Need.INFO} if self._parts else set()
        )
        self._parts = (self._parts & kinds) | {_kind(one) for one in found if one.part_of}
        new: dict[str, Problem] = {}
        for one in found:
            if self._is_new(one, outbox):
                new.setdefault(one.key, one)
        wanted = [one for one in new.values() if one.topic in self._topics]
        if any(one.is_unknown for one in wanted):
            open_ = {(one.problem.subject, one.problem.proof) for one in outbox.reported.values()}
            wanted = [
                one for one in wanted if not (one.is_unknown and (one.subject, one.proof) in open_)
            ]
        notices: list[Notice] = []
        if not outbox.has_first_risks:
            risks = [one for one in wanted if one.risk and not one.outage]
            wanted = [one for one in wanted if one.outage or not one.risk]
            notices += self._first_risks(status, risks, outbox, now_s)
        due = [notice for one in wanted if (notice := self._if_due(one, status, now_s))]
        due += self._recoveries(status, outbox, now_s)
        for notice in due:
            outbox.add(notice)
        return notices + due

    def _is_new(self, problem: Problem, outbox: Outbox) -> bool:
        """Return whether a problem has to be sent. Note that a sent one is milder, or accepted."""
        sent, level = outbox.reported.get(problem.key), max(problem.level, problem.near_level)
        if problem.accepted and problem.key not in self._present and level == problem.level:
            self._forget(problem.key, outbox)
        elif sent is not None and sent.problem.level >= problem.level:
            self._begun.pop(problem.key, None)
            if sent.problem.level > level:
                outbox.reported[problem.key] = replace(
                    sent, problem=replace(sent.problem, level=level)
                )
            return False
        return problem.is_alarm or problem.is_news

    def _forget(self, key: str, outbox: Outbox) -> None:
        """End a problem without a message. If it returns, it is new."""
        self._begun.pop(key, None)
        outbox.reported.pop(key, None)

    def _first_risks(
        self, status: Status, risks: Sequence[Problem], outbox: Outbox, now_s: float
    ) -> list[Notice]:
        """Report all risks in one notice, as soon as the slow reads have answered."""
        if not status.is_read:
            return []
        if self._read_since_s is None:
            self._read_since_s = now_s
        delay = Delay.SHORT if is_complete(status) else Delay.SLOW
        if now_s - self._read_since_s < delay * self._delay_s:
            return []
        summary = [Notice(problem=texts.summary(risks), since=status.at)] if risks else []
        each = [Notice(problem=texts.told(one), since=status.at) for one in risks]
        outbox.add_first_risks(summary, each)
        return summary

    def _if_due(self, problem: Problem, status: Status, now_s: float) -> Notice | None:
        if problem.key not in self._begun:
            self._begun[problem.key] = Notice(problem=texts.told(problem), since=status.at), now_s
        first, seen_s = self._begun[problem.key]
        since, wait = first.since, status.waits.get(problem.key)
        delay = problem.delay
        if _kind(problem) in self._parts:
            delay = max(delay, Delay.SLOW)
        elif wait is not None and wait.is_late:  # The time of its waiting is part of the delay.
            since = wait.since
            seen_s = min(seen_s, now_s - (status.at - wait.since).total_seconds())
        if now_s - seen_s < delay * self._delay_s:
            return None
        del self._begun[problem.key]
        return Notice(problem=texts.told(problem), since=since)

    def _recoveries(self, status: Status, outbox: Outbox, now_s: float) -> list[Notice]:
        """Return the reported problems whose end has been proven for long enough."""
        begun = {key: notice for key, (notice, _) in self._begun.items()}
        known: Mapping[str, Notice] = begun | outbox.reported
        evidence, ended = Evidence(status), []
        for key in [key for key in known if key not in self._present]:
            told = known[key].problem
            if evidence.is_void(key, told.subject, told.proof):
                self._forget(key, outbox)
            elif evidence.has_ended(key, told.subject, told.proof, known[key].since):
                self._begun.pop(key, None)
                ended.append(key)
        self._ended = {
            key: self._ended.get(key, (status.at, now_s))
            for key in ended
            if key in outbox.reported
        }
        return [
            replace(outbox.reported[key], ended_at=at)
            for key, (at, seen_s) in self._ended.items()
            if now_s - seen_s >= self._delay_s
        ]


def _kind(problem: Problem) -> tuple[str, str]:
    """Return what stays the same while a problem goes from one state to the next."""
    return (problem.code, problem.subject) if problem.proof is Proof.SURVIVE else (problem.key, "")
