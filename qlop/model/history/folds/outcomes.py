"""Count outcomes of actions: failures in a row, unsent requests, successes without effect."""

from datetime import datetime

from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.history.records import (
    REPETITION_GAP_MAX,
    AnyIntended,
    Failure,
    Finished,
    Intended,
    Outcome,
    Repetition,
)
from qlop.model.ids import ActionId, SubjectId

FAILS_BY_TARGET = frozenset({Verb.MIGRATE})
"""Verbs whose failure stays in the history while the action fails with other targets too."""


class Outcomes:
    """The failures and repetitions of ``History``, updated with each new record."""

    def __init__(self) -> None:
        self.failures: dict[ActionId, Failure] = {}
        self.unsent: dict[ActionId, Failure] = {}
        self._unsent_of: dict[SubjectId, set[ActionId]] = {}
        self.repetitions: dict[ActionId, Repetition] = {}
        self.tried: dict[ActionId, datetime] = {}
        self._failing: dict[tuple[SubjectId, Verb], set[ActionId]] = {}

    def end(self, intended: AnyIntended, record: Finished, written_at: datetime) -> None:
        """Count the result of an action. ``written_at`` is its time by the clock of orders."""
        self._count_unsent(intended, record)
        if record.outcome is Outcome.SUPERSEDED:
            return  # Nothing was sent, so the number of failures stays the same.
        self.tried[record.action] = written_at
        if isinstance(intended, Intended) and intended.approval:
            goes_on = record.outcome is Outcome.SUCCEEDED and expect.MORE_MOVES.is_in(intended)
            if record.doubt or not goes_on:
                self.tried[intended.approval] = written_at
        which, before = (intended.subject, intended.verb), self.failures.get(record.action)
        is_failure = record.outcome is Outcome.FAILED
        if not (is_failure and intended.verb in FAILS_BY_TARGET):
            for action in self._failing.pop(which, ()):
                self.failures.pop(action, None)
        revision = intended.fingerprint if isinstance(intended, Intended) else ""
        if is_failure:
            self._failing.setdefault(which, set()).add(record.action)
            self.failures[record.action] = _failure(intended, record, before, revision)
        if record.outcome is Outcome.SUCCEEDED:
            last = self.repetitions.get(record.action)
            is_repeated = last is not None and record.at - last.at <= REPETITION_GAP_MAX
            count = last.count + 1 if is_repeated and last is not None else 1
            self.repetitions[record.action] = Repetition(count=count, at=record.at)

    def _count_unsent(self, intended: AnyIntended, record: Finished) -> None:
        """Count each action by itself, so that two of them do not end each other's wait."""
        subject = intended.subject
        if record.outcome is Outcome.SUPERSEDED and record.error:
            self.unsent[record.action] = _failure(intended, record, self.unsent.get(record.action))
            self._unsent_of.setdefault(subject, set()).add(record.action)
        else:
            for action in self._unsent_of.pop(subject, ()):
                self.unsent.pop(action, None)


def _failure(
    intended: AnyIntended, record: Finished, before: Failure | None, revision: str = ""
) -> Failure:
    return Failure(
        count=before.count + 1 if before is not None else 1,
        at=record.at,
        error=record.error,
        message=record.message,
        without_effect=record.without_effect,
        has_shut_path=record.has_shut_path,
        revision=before.revision if before is not None else revision,
        order=expect.order_of(intended) if isinstance(intended, Intended) else None,
    )
