"""Decide whether a commit has passed in this cluster: all changes are made, and nothing fails."""

from dataclasses import dataclass, field
from datetime import datetime, timedelta

from qlop.controller.git.commit_progress import is_settled
from qlop.model.local_time import utc_text
from qlop.model.outage import Cause, outages
from qlop.model.status import Status
from qlop.model.text import sentence
from qlop.model.verdict import held_in

PASSED_KEPT = 50
_OF_GUESTS = frozenset(
    {Cause.NOT_RUNNING, Cause.UNHEALTHY, Cause.NO_GUEST_ANSWERS, Cause.ROUTE_DOWN}
)
"""A commit may have caused these outages."""


@dataclass(slots=True, kw_only=True)
class Soak:
    """The commits that have passed, each with its revision."""

    duration: timedelta
    passed: dict[str, str] = field(default_factory=dict)
    _good_since: tuple[str, datetime] | None = None
    """A revision, and since when it works. Each pause moves this time forward."""
    _paused_at: datetime | None = None
    """The start of a pause. If pauses reset the time, regular backups could block a long soak."""

    def judge(self, status: Status) -> str:
        """Note the status of a cycle. Return why its commit has not passed, empty if it has."""
        if status.commit is None or status.revision is None:
            return "No commit is in force."
        commit, revision, down = status.commit.id, status.revision, outages(status)
        if down or status.stalled or (self._good_since and self._good_since[0] != revision):
            self._good_since = None
        if any(outage.cause in _OF_GUESTS for outage in down):
            self.passed = {one: of for one, of in self.passed.items() if of != revision}
        if commit in self.passed:
            return ""
        if reason := down[0].message if down else status.stalled or _unfinished(status):
            self._paused_at = self._paused_at or status.at
            return sentence(reason)
        if self._good_since and self._paused_at:
            self._good_since = (revision, self._good_since[1] + (status.at - self._paused_at))
        self._paused_at = None
        self._good_since = self._good_since or (revision, status.at)
        end = self._good_since[1] + self.duration
        if status.at < end and revision not in self.passed.values():
            return f"All changes are made. The commit passes at {utc_text(end)}."
        self.passed = dict([*self.passed.items(), (commit, revision)][-PASSED_KEPT:])
        return ""


def _unfinished(status: Status) -> str:
    """Return what does not match the manifests or is not healthy yet, empty if nothing."""
    guests = [guest for guest in status.subjects if not is_settled(guest)]
    first = next(iter(guests), None) or next((o for o in status.objects if not o.is_ready), None)
    if first is None:
        return ""
    held = held_in(first.verdict)
    state = f"is held ({held.reason.value})" if held is not None else "is not ready yet"
    return f"The changes are not complete: {first.name} {state}."
